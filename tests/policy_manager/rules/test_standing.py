"""What the permit says about a service's own metric."""

from components.policy_manager.inputs.effect import Result
from components.policy_manager.inputs.record import PolicyRecord
from components.policy_manager.rules.doubted_raise import OVERLOADED_OR_HUNG
from components.policy_manager.rules.standing import standing_of
from schemas.proposals import Standing
from tests.policy_manager.rules.given import (
    FAST,
    SLOW,
    THROTTLED,
    case,
    degraded,
    episode,
    latency,
    table,
    workload,
)

LATE = episode(symptom="latency_ms is 450, above 300")
OVERRULED = THROTTLED.model_copy(update={"in_time": True})
DOUBTED = Result(episode_id="episode", steps=(), after=latency(450), better=True, doubt=OVERLOADED_OR_HUNG)


@table(
    case("without an episode it is in time", Standing.IN_TIME),
    case("without a threshold it has none", None, has_metric=False),
    case("a miss makes it late", Standing.LATE, episode=LATE, event=degraded(SLOW)),
    case("throttling alone does not", Standing.IN_TIME, episode=episode(), event=degraded(OVERRULED, FAST)),
    case("without samples it has none", None, episode=episode(), event=degraded(THROTTLED)),
    case("the dependency of a late service has none", None, episode=episode(caller="web")),
    case("a restart keeps it late", Standing.LATE, episode=LATE),
    case("a restart keeps a poller in time", Standing.IN_TIME, episode=episode()),
    case("a doubt about its raise comes first", Standing.IN_DOUBT, episode=episode(judged=DOUBTED)),
)
def test_the_standing_of_a_service(given, expected):
    record = PolicyRecord(episode=given.pop("episode", None))
    assert standing_of(workload(record=record, **{"has_metric": True} | given)) is expected
