"""The memory limits of a pod's members fit the pod, so that one member cannot get another killed."""

import pytest

from schemas.limits import Amount, Limits
from schemas.metrics import Strain
from schemas.node import ContainerReport, NodeSnapshot, Parent
from tests.cli.fleet import capacity
from tests.policy_manager.driver import PolicyDriver, degraded, state

CREATED = Limits(cpu_limit=1000, memory_limit=512)


def killed_in_pod(tmp_path, pod_mib):
    driver, pod = PolicyDriver(tmp_path), Parent(id="/pod", limits=Limits(memory_limit=pod_mib))
    members = [
        ContainerReport(
            workload_id=name, runtime_id=f"{name}1", running=True, parents=[pod], usage=Amount(memory=92)
        )
        for name in ("nav", "store")
    ]
    for message in (capacity("hpc-1"), state(actual=CREATED), state(workload="store", actual=CREATED)):
        driver.deliver(message)
    driver.deliver(NodeSnapshot(node="hpc-1", boot_id=1, seq=1, trigger="PERIODIC", containers=members))
    return driver, degraded("e", usage=Amount(cpu=10, memory=500), limits=CREATED, strain=Strain(oom_kills=1))


@pytest.mark.parametrize(("pod_mib", "raised_to"), [(4096, 1024), (1280, 768), (1000, 904)])
def test_a_raise_gets_what_the_others_leave_by_their_limits_or_in_an_overcommitted_pod_by_their_usage(
    tmp_path, pod_mib, raised_to
):
    driver, event = killed_in_pod(tmp_path, pod_mib)
    assert driver.action(event).target.memory_limit == raised_to


def test_a_full_pod_is_named_as_the_cause(tmp_path):
    driver, event = killed_in_pod(tmp_path, 1024)
    outcome = driver.outcome(event)
    assert (outcome.reason, outcome.diagnoses[0].bottleneck) == ("PARENT_LIMIT", "PARENT_LIMIT")
    assert "shares the limit of its pod with store" in outcome.message
