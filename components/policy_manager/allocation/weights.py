"""Which services have the CPU weight of their priority before they need it. Pure.

A weight takes a call to Podman. In the middle of a peak, it comes too late, and takes CPU that the services need.
So a service gets its weight after its start, if another priority may compete with it.
"""

from collections.abc import Iterator

from components.policy_manager.inputs.node import Node, has_raised_weight, runs_on
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.measurement.tuning import STARTUP_WORK_S
from schemas.room import overlap


def rivals(node: Node, now: float) -> dict[Workload, str]:
    """Each service that shares a processor with another priority, and the name of a workload that has that."""
    kinds: dict[tuple[int, frozenset[int]], Workload] = {}
    for one in sorted(_competitors(node), key=lambda one: (one.priority, one.name)):
        kinds.setdefault((one.priority, runs_on(one)), one)
    found = {}
    for service in (one for one in node.workloads.values() if one.is_service and one.runs):
        others = (
            one
            for (priority, cpus), one in kinds.items()
            if priority != service.priority and overlap(cpus, runs_on(service))
        )
        if (rival := next(others, None)) is None:
            continue
        is_outweighed = rival.priority < service.priority and has_raised_weight(rival)
        if (
            is_outweighed
            or has_raised_weight(service)
            or not (is_starting(service, now) or is_starting(rival, now))
        ):
            found[service] = rival.name
    return found


def is_starting(workload: Workload, now: float) -> bool:
    """Whether a service has only just started. Its memory grows fastest then, and a call may overwrite a raise."""
    return workload.is_service and now - workload.running_since < STARTUP_WORK_S


def _competitors(node: Node) -> Iterator[Workload]:
    """The workloads to which piriscale may give more CPU at once, or has given more weight."""
    return (one for one in node.workloads.values() if one.runs and (_may_be_raised(one) or has_raised_weight(one)))


def _may_be_raised(workload: Workload) -> bool:
    is_protected = workload.labels is not None and workload.labels.untouchable
    return workload.is_service and not (workload.policy.observe or is_protected)
