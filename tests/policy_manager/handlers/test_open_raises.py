"""What becomes of a raise that does not simply complete."""

import pytest

from schemas.enums import ActionOutcome, Reason
from schemas.limits import Amount, Limits
from schemas.messages.performance import Indicator, PerfEffect
from schemas.messages.resources import NodeCapacity
from schemas.messages.scaling import ScalingAction
from tests.policy_manager.driver import PolicyDriver, degraded, final, recovered, state


def latency(value):
    return (Indicator(metric="latency_ms", value=value, threshold=300),)


@pytest.mark.parametrize(("in_force", "verdicts"), [(2000, [True]), (1000, [])])
def test_a_raise_that_took_effect_before_its_status_came_shares_the_verdict(tmp_path, in_force, verdicts):
    driver = PolicyDriver(tmp_path)
    driver.deliver(state())
    action = driver.action(degraded("slow", indicators=latency(900)))
    well = {"indicators": latency(50), "usage": Amount(cpu=1500), "limits": Limits(cpu_limit=in_force)}
    said = [*driver.deliver(recovered("well").model_copy(update=well)), *driver.deliver(final(action))]
    assert [one.helped for one in (*said, *driver.wait(2)) if isinstance(one, PerfEffect)] == verdicts


def test_an_unsupported_limit_does_not_make_the_other_limit_of_its_action_wait(tmp_path):
    driver = PolicyDriver(tmp_path)
    driver.deliver(state())
    driver.using, full = None, Indicator(metric="memory_percent", value=99, threshold=80)
    both = driver.action(degraded("slow", usage=Amount(cpu=1000, memory=510), indicators=(*latency(900), full)))
    assert len(both.target.by_name) == 2
    driver.deliver(final(both, ActionOutcome.FAILED, Reason.UNSUPPORTED))
    (alone,) = (one for one in driver.wait(0.1) if isinstance(one, ScalingAction))
    assert alone.target == Limits(cpu_limit=2000)


def test_raises_that_have_waited_for_the_same_free_capacity_get_it_one_after_the_other(tmp_path):
    def free(cpu, *counted):
        total = Amount(cpu=8000, memory=8000)
        amounts = {"total": total, "allocated": total.less(Amount(cpu=cpu)), "available": Amount(cpu=cpu)}
        reservations = tuple(f"{action.workload_id} {action.action_id}" for action in counted)
        return NodeCapacity(node="hpc-1", reserved=Amount(), reservations=reservations, **amounts)

    driver = PolicyDriver(tmp_path, {"workload": "*"})
    driver.deliver(free(2000))
    for name in ("nav", "radio", "camera"):
        driver.deliver(state(workload=name))
    first = driver.action(degraded("first"))
    assert driver.deliver(degraded("second", "radio")) + driver.deliver(degraded("third", "camera")) == []

    said = driver.deliver(free(1000, first)) + driver.tick()
    assert [action.workload_id for action in said] == ["radio"]
