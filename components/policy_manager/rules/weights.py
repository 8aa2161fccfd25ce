"""Decides on the CPU weight of a workload, which follows its priority.

A weight takes a call to Podman. In the middle of a peak, it comes too late, and takes CPU that the services need.
So a service gets its weight in advance, after its start, if another priority may compete with it.

Nothing shows yet that it needs that weight. So it gets none in advance that is no higher than the default weight,
and none that passes a protected container, unless a lower priority has been raised and would outweigh it.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from components.capacity.room import overlap
from components.capacity.steps import STARTUP_WORK_S
from components.capacity.unused_time import is_count_due
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.node import Node, has_raised_weight, runs_on
from components.policy_manager.inputs.record import CPU_LIMIT, WEIGHT, PolicyRecord, Unused
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.measurement.tuning import HEADROOM_S, SETTLED_S
from components.policy_manager.rules.bottlenecks import is_crowded_out
from components.policy_manager.rules.ranges import LimitChoice, cap, ceiling, floor
from schemas.enums import CauseType, WorkloadClass
from schemas.limits import CPU, CPU_SHARES_MIN, KERNEL_CPU_SHARES

RETURNS_AFTER_S: Final = 60.0
"""A raised weight returns after this long even if `restore_after_s` is "never". No neighbour takes a weight."""


def weight(facts: Facts) -> LimitChoice:
    """Return the weight that a workload should have."""
    limit = facts.limits[WEIGHT]
    mark = facts.mark(WEIGHT)
    guaranteed = floor(facts, WEIGHT)
    if facts.yields:
        return LimitChoice(CPU_SHARES_MIN, CauseType.LEND, "background work yields to everybody")
    if (
        mark.is_loan and limit < guaranteed.limit
    ):  # the job gets its own weight only after it has stopped borrowing
        return guaranteed._replace(limit=limit) if facts.has_loan else guaranteed
    if facts.paused is not None:
        return guaranteed._replace(limit=limit)
    maximum = ceiling(facts, WEIGHT).limit
    if why := _why_it_would_wait(facts) or (mark.why if facts.need(WEIGHT) else ""):
        return LimitChoice(maximum, CauseType.PERF, why)
    if upper := cap(facts, WEIGHT):
        return upper
    if why := _why_advance_ends(facts):
        return guaranteed._replace(why=why)
    healthy_s = _counted_s(facts) + _uncounted_s(facts)
    if limit > guaranteed.limit and (facts.record.episode or healthy_s < _kept_s(facts)):
        return LimitChoice(limit, CauseType.PERF, mark.why)
    return (
        guaranteed._replace(why=f"it was healthy for {_kept_s(facts):g} s")
        if facts.is_raised(WEIGHT)
        else guaranteed
    )


def _why_it_would_wait(facts: Facts) -> str:
    """Return who would take the processors from a service with its own weight, or an empty text."""
    if facts.rival is not None:
        return f"it shares its processors with {facts.rival}, which has another priority"
    if not (facts.service and facts.was_raised) or facts.episode.given_up:
        return ""
    if facts.usage.cpu.use > facts.baseline(CPU_LIMIT) and (peer := facts.peer_needing_weight()):
        return f"it must not weigh less than {peer}, whose peak overlaps its own"
    was_short = facts.now - facts.record.searched_at < SETTLED_S
    limit = facts.limits[CPU_LIMIT]
    if was_short and facts.node_moves_cpu and is_crowded_out(facts, limit):
        return f"containers without a CPU limit leave it less than its {CPU.show(limit)} CPU"
    return ""


def _why_advance_ends(facts: Facts) -> str:
    """Return why a weight that a service has got only in advance must return at once, or an empty text."""
    has_shown_need = facts.mark(WEIGHT).urgent or facts.was_raised or facts.record.episode
    if has_shown_need or not (facts.service and facts.is_raised(WEIGHT)):
        return ""
    if not _gives_advantage(facts.policy.max_shares, facts.default_weight):
        return f"it has not waited, and its max_shares is {facts.policy.max_shares}"
    protected = facts.protected_peer()
    return f"it has not waited, and {protected} is protected" if protected else ""


def _gives_advantage(max_shares: int, default_weight: int) -> bool:
    """Return whether a raised weight would be higher than that of an ordinary container."""
    return max_shares > max(KERNEL_CPU_SHARES, default_weight)


def count_healthy_time(facts: Facts) -> PolicyRecord:
    """Return the record with the time for which a raised weight has not been needed. It adds up across runs."""
    if WEIGHT not in facts.record.marks or WEIGHT not in facts.limits:
        return facts.record
    mark = facts.mark(WEIGHT)
    unused = facts.unused(WEIGHT)
    uncounted_s = _uncounted_s(facts)
    waits_to_return = facts.is_raised(WEIGHT) and facts.sampled and facts.rival is None
    if facts.record.episode or facts.now - facts.record.searched_at < SETTLED_S:
        unused = None
    elif waits_to_return and is_count_due(facts.now - facts.running_since, uncounted_s):
        seconds = round(_counted_s(facts) + uncounted_s)
        unused = Unused(limit=facts.limits[WEIGHT], seconds=seconds, running_s=facts.running_s)
    return (
        facts.record if unused == mark.unused else facts.record.with_marks(cpu_shares=replace(mark, unused=unused))
    )


def _counted_s(facts: Facts) -> int:
    unused = facts.unused(WEIGHT)
    return unused.seconds if unused else 0


def _uncounted_s(facts: Facts) -> float:
    """Return for how long the present run has been healthy since that was last counted."""
    run_s = facts.now - facts.running_since
    if unused := facts.unused(WEIGHT):
        return min(run_s, facts.running_s - unused.running_s)
    return min(run_s, facts.now - max(facts.record.recovered_at, facts.record.raised_at))


def _kept_s(facts: Facts) -> float:
    """Return for how long a healthy workload keeps a raised weight."""
    if facts.policy.workload_class is WorkloadClass.SERVICE:
        # If its weight returned after a minute, a service beside busy neighbours would be late once a minute.
        return min(facts.headroom_s, HEADROOM_S)
    return facts.policy.restore_after_s or RETURNS_AFTER_S


def rivals(node: Node, now: float) -> dict[Workload, str]:
    """Return each service that has its weight in advance, with the name of a neighbour of another priority."""
    # One workload stands for all that are alike in priority, processors and weight.
    groups: dict[tuple[int, frozenset[int], int], Workload] = {}
    for competitor in sorted(_competitors(node), key=lambda workload: (workload.priority, workload.name)):
        groups.setdefault((competitor.priority, runs_on(competitor), _raised_weight(competitor)), competitor)
    default_weight = node.default_weight
    rival_names = {}
    for service in node.workloads.values():
        if not (
            service.is_service and service.runs and _gives_advantage(service.policy.max_shares, default_weight)
        ):
            continue
        others = [
            competitor
            for (priority, cpus, _weight), competitor in groups.items()
            if priority != service.priority and overlap(cpus, runs_on(service))
        ]
        if rival := _rival_among(others, node, service, now):
            rival_names[service] = rival.name
    return rival_names


def _rival_among(others: Sequence[Workload], node: Node, service: Workload, now: float) -> Workload | None:
    """Return the neighbour for which a service has its weight now. The lowest priority comes first in `others`."""
    for other in others:
        if other.priority < service.priority and _raised_weight(other) > service.baseline(WEIGHT):
            return other
    if not others or node.protected_peer(service):
        return None
    either_is_starting = is_starting(service, now) or is_starting(others[0], now)
    return others[0] if has_raised_weight(service) or not either_is_starting else None


def _raised_weight(workload: Workload) -> int:
    """Return the weight to which a workload has been raised, or is being raised. It is 0 without a raise."""
    if not has_raised_weight(workload):
        return 0
    return max(workload.record.marks[WEIGHT].limit, workload.raises(WEIGHT))


def is_starting(workload: Workload, now: float) -> bool:
    """Return whether a service has only just started.

    Its weight waits then, because its memory grows fastest, and the call to Podman may overwrite a memory raise.
    """
    return workload.is_service and now - workload.running_since < STARTUP_WORK_S


def _competitors(node: Node) -> Iterator[Workload]:
    """Return the workloads to which piriscale may give more CPU at once, or has given more weight."""
    return (
        workload
        for workload in node.workloads.values()
        if workload.runs and (_may_be_raised(workload) or has_raised_weight(workload))
    )


def _may_be_raised(workload: Workload) -> bool:
    return workload.is_service and not (workload.policy.observe or workload.is_protected)
