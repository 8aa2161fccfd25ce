"""What Prometheus sees of decisions: which workloads stand at the maximum of their policy."""

from pathlib import Path

from components.common.settings import PolicySettings
from schemas.codec import Cleared
from schemas.enums import Reason
from schemas.limits import Limits
from schemas.resources import ResourceState
from tests.policy_manager.driver import IDLE, LIMITS, PolicyDriver, degraded, recovered, state

CAPPED = PolicySettings(workload="nav", max=Limits(cpu_limit=LIMITS.cpu_limit), cooldown_s=0)


def at_maximum(driver) -> set[tuple[str, ...]]:
    """Node and workload of each."""
    samples = [sample for family in driver.component.samples() for sample in family.samples]
    found = [sample for sample in samples if sample.name == "piriscale_workload_at_maximum"]
    assert {sample.value for sample in found} <= {1}
    return {tuple(sample.labels.values()) for sample in found}


def held_at_maximum(folder: Path) -> PolicyDriver:
    """One workload is degraded, busy, and may have no more."""
    driver = PolicyDriver(folder, CAPPED)
    driver.deliver(state())
    assert at_maximum(driver) == set()
    driver.deliver(degraded("e-1"))
    assert at_maximum(driver) == {("hpc-1", "nav")}
    return driver


def test_a_workload_at_its_maximum_is_shown_until_it_recovers(tmp_path: Path):
    driver = held_at_maximum(tmp_path)
    driver.deliver(degraded("e-2"))
    assert at_maximum(driver) == {("hpc-1", "nav")}
    driver.deliver(recovered("e-3"))
    assert at_maximum(driver) == set()


def test_a_workload_that_is_degraded_for_another_reason_is_not_at_its_maximum(tmp_path: Path):
    driver = held_at_maximum(tmp_path)
    driver.deliver(degraded("e-2", usage=IDLE))
    assert at_maximum(driver) == set()


def test_a_workload_that_may_grow_again_is_not_at_its_maximum(tmp_path: Path):
    driver = held_at_maximum(tmp_path)
    lowered = LIMITS.model_copy(update={"cpu_limit": 500})
    driver.deliver(state(8, lowered))
    assert driver.action(degraded("e-2", limits=lowered)).target.cpu_limit == LIMITS.cpu_limit
    assert at_maximum(driver) == set()


def test_a_removed_workload_leaves_no_series(tmp_path: Path):
    driver = held_at_maximum(tmp_path)
    driver.deliver(Cleared(ResourceState, {"node": "hpc-1", "workload_id": "nav"}))
    assert at_maximum(driver) == set()


def test_every_kind_of_decision_is_shown_before_there_is_one(tmp_path: Path):
    driver = held_at_maximum(tmp_path)
    samples = [sample for family in driver.component.samples() for sample in family.samples]
    decided = {s.labels["decision"]: s.value for s in samples if s.name == "piriscale_policy_decisions_total"}
    assert decided.keys() == {
        "SCALE",
        "NONE",
        "PART",
        "REST",
        "UNDO",
        "RESTORE",
        "LEND",
        "RETURN",
        "MODE",
        "STARTUP_BOOST",
        "PREALLOCATE",
        *Reason,
    }
    assert {kind for kind, count in decided.items() if count} == {"AT_MAXIMUM"}
