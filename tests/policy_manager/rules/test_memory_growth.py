"""Which memory raises are on trial, and when the trial takes one back."""

from components.policy_manager.inputs.record import MEMORY_LIMIT
from components.policy_manager.rules.memory_growth import end_trial, on_trial
from schemas.metrics import Strain
from tests.policy_manager.rules.given import FILLS, NOW, case, degraded, facts, memory_at, table, using


@table(
    case("usage near the limit proves nothing", 100),
    case("a kill proves the need", None, strain=Strain(oom_kills=1)),
    case("reaching the limit proves the need", None, strain=Strain(memory_limit_hits=1)),
    case("files that are read again prove the need", None, strain=Strain(memory_refaults=64)),
    case("an explicit memory_percent needs no proof", None, high_memory_is_short=True),
    case("growth after a needless raise proves the need", None, memory=memory_at(100, steady_usage_mib=85)),
    case("the same usage as at a needless raise proves nothing", 100, memory=memory_at(100, steady_usage_mib=89)),
)
def test_the_limit_from_which_a_raise_is_on_trial(given, expected):
    event = degraded(FILLS, memory=90, strain=given.pop("strain", None))
    before = facts(**{"memory": memory_at(100)} | given)
    assert on_trial(before, before.record, event).accounts[MEMORY_LIMIT].on_trial_from == expected


TAKEN_BACK, STAYS = (100, None, 85), (200, 100, None)


@table(
    case("steady usage below the earlier limit takes it back", TAKEN_BACK),
    case("it stays within five seconds of the raise", STAYS, ended_at=NOW - 4),
    case("it stays within five seconds of growth", STAYS, usage=using(memory=85, seconds=4)),
    case("it stays without recent samples", STAYS, usage=using(memory=85, until=NOW - 6)),
    case("it stays after a peak above the earlier limit", STAYS, memory_peak=110),
    case("it stays while the peak is unknown", STAYS, memory_peak=None),
    case("it stays until it is in force", STAYS, memory=memory_at(100, need=200, on_trial_from=100)),
    case("a proven raise stays", (200, None, None), memory=memory_at(200)),
)
def test_the_end_of_a_trial(given, expected):
    scene = {"memory": memory_at(200, on_trial_from=100), "usage": using(memory=85), "memory_peak": 85}
    account = end_trial(facts(**scene | given)).accounts[MEMORY_LIMIT]
    assert (account.need, account.on_trial_from, account.steady_usage_mib) == expected
