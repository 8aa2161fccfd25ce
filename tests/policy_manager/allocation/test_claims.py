"""How much of its neighbours' use a late and saturated service may take."""

import pytest

from components.common.measurement.signs import DEFAULT_SIGNS
from components.policy_manager.allocation.claims import claim
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, Account, Episode, Record
from components.policy_manager.measurement.usage import Usage
from schemas.limits import Amount, Limits
from schemas.metrics import ContainerUse


@pytest.mark.parametrize(
    ("limits", "claimed"),
    [([200] * 12, 400), ([400] * 9 + [800] * 3, 800), ([800] * 4, 800), ([800] * 12, 1000)],
    ids=["its first step", "nothing just after a raise", "nothing for a moment", "a quarter more after a second"],
)
def test_a_claim_grows_with_a_whole_mean(limits, claimed):
    usage = Usage()
    for number, limit in enumerate(limits):
        spent = {"usage": Amount(cpu=limit), "limits": Limits(cpu_limit=limit), "cpu_throttled_percent": 100}
        usage.add(ContainerUse(workload_id="app", **spent), number / 10, DEFAULT_SIGNS)
    record = Record(
        accounts={CPU_LIMIT: Account(baseline=200, given=limits[-1], need=2000)},
        episode=Episode(episode_id="e", last_event_at=0, about_cpu=True),
    )
    facts = Facts(
        name="app", now=len(limits) / 10, serves=True, limits={CPU_LIMIT: limits[-1]}, record=record, usage=usage
    )
    assert claim(facts, CPU_LIMIT, 2000, peak=None, owed=0).use == claimed


def test_a_busy_service_claims_twice_its_usage_against_an_equal():
    usage, sample = Usage(), ContainerUse(workload_id="app", usage=Amount(cpu=400), limits=Limits(cpu_limit=1000))
    for second in range(3):
        usage.add(sample, second, DEFAULT_SIGNS)
    facts = Facts(name="app", now=2, serves=True, limits={CPU_LIMIT: 1000}, usage=usage)
    assert claim(facts, CPU_LIMIT, 1000, peak=None, owed=0).busy == 800
