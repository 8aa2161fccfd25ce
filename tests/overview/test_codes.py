"""The tools go by codes, whatever the sentence says. Only for an older sender do they read the sentence."""

from contextlib import closing

import pytest

from components.tools.overview.codes import detail_of, overcommit_of, refusal_in
from schemas.diagnosis import IN_HEADROOM, PEAKS_DO_NOT_FIT, STARVED_JOB, Diagnosis
from schemas.performance import PerfOutcome, PerfState
from schemas.scaling import ScalingStatus
from tests.integration.queues import QueueVehicle

ABOUT = {"node": "hpc-1", "workload_id": "web"}
REWORDED = "in ganz anderen Worten"


@pytest.mark.parametrize(
    ("bottleneck", "sentence", "detail"),
    [
        ("NEIGHBOURS", f"indexer {STARVED_JOB}: xz left it almost no CPU", "starved_job"),
        ("NODE_FULL", f"needs 200m more CPU. {IN_HEADROOM}", "in_headroom"),
        ("NODE_FULL", f"{PEAKS_DO_NOT_FIT} on hpc-1", "peaks_do_not_fit"),
        ("MAXIMUM", "it is a background job on a busy node", "borrowing_stopped"),
        ("PARENT_LIMIT", "the containers of web.service use nearly all", "unit"),
        ("PARENT_LIMIT", "the containers of user@1000.service use nearly all", "pod_or_slice"),
        ("NODE_FULL", "needs 200m more CPU", None),
    ],
)
def test_a_detail_comes_from_its_code_or_else_from_a_released_sentence(bottleneck, sentence, detail):
    assert detail_of(Diagnosis(bottleneck=bottleneck, evidence=sentence)) == detail
    assert detail_of(Diagnosis(bottleneck=bottleneck, evidence=REWORDED, detail=detail)) == detail
    assert detail_of(Diagnosis(bottleneck=bottleneck, evidence=sentence, detail="newer")) == "newer"


def test_the_overcommit_comes_from_its_number_or_else_from_the_last_one_in_the_sentence():
    sentence = f"overcommit = {{ cpu = 2.0 }}; {PEAKS_DO_NOT_FIT}: overcommit = {{ cpu = 1.5 }}"
    assert overcommit_of(Diagnosis(bottleneck="NODE_FULL", evidence=sentence)) == 1.5
    assert overcommit_of(Diagnosis(bottleneck="NODE_FULL", detail="peaks_do_not_fit", overcommit=3)) == 3


@pytest.mark.parametrize(
    ("reason", "sentence", "codes", "root_reason"),
    [
        ("COOLDOWN", "tried again in 1 s: needs 64Mi more memory", {"shortage": "INSUFFICIENT_MEMORY"}, None),
        ("PAUSED", "would raise CPU 0.2 → 0.4", {"observed": True}, "PAUSED"),
        ("PAUSED", "web is only observed", {"observed": True}, "PAUSED"),
        ("PAUSED", "automatic scaling is paused everywhere", {}, "PAUSED"),
    ],
)
def test_an_outcome_and_the_state_of_its_episode_mean_the_same_in_both_forms(reason, sentence, codes, root_reason):
    outcome = {"event_id": "e", "outcome": "NOT_REQUIRED", "reason": reason, **ABOUT}
    state, older = {"episode_id": "p", "since": 1, **ABOUT}, PerfOutcome(**outcome, message=sentence)
    forms = [
        older,
        PerfState(**state, message=PerfState.message_of((), older)),
        PerfOutcome(**outcome, message=REWORDED, **codes),
        PerfState(**state, message=REWORDED, reason=reason, outcome_message=REWORDED, **codes),
    ]
    assert {(one.reason, one.root_reason, one.observed) for one in map(refusal_in, forms)} == {
        (reason, root_reason or codes["shortage"], "observed" in codes)
    }


@pytest.mark.parametrize("more", [{"message": "needs 200m more CPU"}, {"shortage": "INSUFFICIENT_CPU"}])
def test_an_action_that_waited_in_vain_is_shown_with_the_shortage(more):
    final = ScalingStatus(action_id="a", state="FAILED", phase="done", reason="EXPIRED", **ABOUT, **more)
    assert refusal_in(final).root_reason == "INSUFFICIENT_CPU"


def test_the_components_send_the_codes_of_an_observed_workload():
    with closing(QueueVehicle()) as vehicle:
        vehicle.serve("web", load=0.8, labels={"observe": "true"})
        vehicle.wait(4)
        outcome, state = vehicle.all(PerfOutcome)[-1], vehicle.all(PerfState)[-1]
    assert (outcome.observed, state.observed, state.reason) == (True, True, "PAUSED")
    assert state.outcome_message == outcome.message
