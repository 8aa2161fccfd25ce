"""Asks ResourceManager for each node's permit, and learns from the agent what that permit covers."""

from collections.abc import Iterator, Sequence
from functools import reduce
from typing import Final

from components.capacity.arithmetic import usable
from components.policy_manager.inputs.node import Node, runs_on
from components.policy_manager.inputs.record import LONG_AGO, MEMORY_LIMIT
from components.policy_manager.inputs.workload import CachedBounds, Workload
from components.policy_manager.rules import permit
from components.policy_manager.rules.permit import comes_second
from components.policy_manager.rules.plan import WorkloadPlan
from components.policy_manager.rules.standing import standing_of
from components.policy_manager.state import PolicyState, Work
from schemas.enums import CauseType
from schemas.limits import ROOMS, Amount, Limits
from schemas.messages.instant import (
    PERMITTED_MAX,
    InstantBounds,
    NodeLimits,
    NodePause,
    PermitRequest,
    PermitStatus,
    Protection,
    StartTerms,
)
from schemas.messages.scaling import ScalingAction

REPEAT_S: Final = (1.0, 15.0)
"""The first and the longest delay before a request is repeated, in case it got lost. The delay doubles."""
RENEW_S: Final = 2.0
"""How often the bounds of a workload with a plan are computed again, even without a new input."""
WAITING_PERCENT: Final = 25.0
"""Lower priorities give up CPU when a service waits for this much of the time. Even a calm one waits a little."""


def on_status(state: PolicyState, status: PermitStatus, _work: Work) -> None:
    """Record which limits the agent raises by itself, and what it proposes and refuses."""
    if node := state.node(status.node):
        node.permit = status
        node.follow_permit()
        state.changed.add(node.name)


def on_limits(state: PolicyState, message: NodeLimits, _work: Work) -> None:
    """Record what the agent has decided about each limit."""
    if node := state.node(message.node):
        node.limit_statuses = message.by_workload()
        node.limits_boot_id = message.boot_id
        state.changed.add(node.name)


def update(
    state: PolicyState, node: Node, plans: Sequence[WorkloadPlan], at: float, now: float
) -> Iterator[PermitRequest]:
    """Return the node's request if it has changed or is due.

    `at` is the time on the journal's clock, and `now` is the monotonic time.
    """
    plan_of = {plan.workload: plan for plan in plans}
    room = usable(node.capacity) if node.capacity else None
    ranked = []
    for workload in node.workloads.values():
        if not (workload.watched or workload.serves or workload in plan_of):
            continue
        if bounds := _bounds(state, workload, room, at, plan_of.get(workload)):
            ranked.append((-workload.priority, workload.name, bounds))
    ranked.sort(key=lambda row: row[:2])
    workloads = tuple(bounds for _, _, bounds in ranked[:PERMITTED_MAX])
    pending = _pending_raises(node, plans) if workloads else {}
    starts = _start_terms(state, node, workloads)
    protection = _protection(node, [bounds for bounds in workloads if bounds.least_cpu])
    pinned = node.passes() or None
    request = PermitRequest(
        node=node.name,
        workloads=workloads,
        owed=pending or None,
        starts=starts,
        protection=protection,
        pinned=pinned,
    )
    if request != node.permit_request:
        node.permit_request = request
        node.repeat_permit_at = LONG_AGO
        node.repeat_permit_s = 0.0
    return repeat(state, node, now)


def _protection(node: Node, donors: Sequence[InstantBounds]) -> Protection | None:
    """Return the terms on which the watcher takes CPU from `donors` for a service that waits for a processor."""
    if node.capacity is None:
        return None
    services = (workload for workload in node.workloads.values() if workload.is_service and workload.runs)
    ranked = sorted((-workload.priority, workload.name) for workload in services)
    priorities = {name: -priority for priority, name in ranked[:PERMITTED_MAX]}
    has_borrower = any(bounds.cpu and bounds.cpu.most_borrowed for bounds in donors)
    if not ((donors and priorities) or has_borrower):
        return None
    return Protection(
        priorities=priorities, usable_cpu=usable(node.capacity).cpu, pressure_percent=WAITING_PERCENT
    )


def _start_terms(state: PolicyState, node: Node, granted: Sequence[InstantBounds]) -> StartTerms | None:
    """Return what the agent may do for a container that PolicyManager does not know yet, or None if nothing."""
    with_memory = {bounds.workload_id for bounds in granted if bounds.most.memory_limit and not bounds.proposes}
    pauses = [
        NodePause(paused=pause.paused, workload=pause.workload)
        for pause in state.pauses
        if pause.node in (None, node.name)
    ]
    excluded = sorted(
        workload.name
        for workload in node.workloads.values()
        if workload.name not in with_memory and (workload.watches_memory or node.moves_memory(workload))
        if workload.report and workload.report.actual and workload.reported and workload.reported.state.actual
    )
    if state.settings.policy_manager.observe or max(len(pauses), len(excluded)) > PERMITTED_MAX:
        return None
    return StartTerms(
        policy_checksum=state.policy_checksum,
        mode=state.settings.mode,
        pauses=tuple(pauses),
        excluded=tuple(excluded),
    )


def _pending_raises(node: Node, plans: Sequence[WorkloadPlan]) -> dict[str, Limits]:
    """Return, by workload, the limits for which the node must keep room. They become the permit's `owed`."""
    is_asked = any(plan.asks for plan in plans)
    pending = {}
    for workload in node.workloads.values():
        if not workload.reported:
            continue
        targets = _pending_targets(workload, is_asked=is_asked)
        target = reduce(Limits.merged, targets, Limits()).only(ROOMS)
        if not target.empty:
            pending[workload.name] = target
    return {name: pending[name] for name in sorted(pending)[:PERMITTED_MAX]}


def _pending_targets(workload: Workload, *, is_asked: bool) -> list[Limits]:
    """Return the targets of a workload's raises that wait for capacity, or are about to come."""
    targets = [action.waits_for for action in workload.foreign.values() if action.waits_for]
    if workload.reported and workload.reported.withheld:
        # Its desired limits no longer fit. No room is made for a loan or for preallocation.
        optional = {name for name, mark in workload.record.marks.items() if mark.is_loan or mark.preallocated}
        lasting = [name for name in ROOMS if name not in optional]
        targets.append(Limits.model_validate(workload.reported.desired).only(lasting))
    if any(_needs_room(workload, action, is_asked=is_asked) for action in workload.actions.values()):
        targets.append(
            Limits.model_validate({name: target for name in ROOMS if (target := workload.raises(name))})
        )
    return targets


def _needs_room(workload: Workload, action: ScalingAction, *, is_asked: bool) -> bool:
    """Return whether the node must keep room for an open action.

    `is_asked` says that some workload asks the node for room. The node must then know of the raises under way.
    """
    if not workload.runs or action.cause.type in (CauseType.MODE, CauseType.RETURN):
        return True
    # The node takes even CPU that is in use for a pending raise. So a need counts only once it has been agreed.
    is_agreed = action.keeps_room or action.action_id == workload.granted
    return is_asked and (is_agreed or action.cause.type is CauseType.RESTORE)


def repeat(state: PolicyState, node: Node, now: float) -> Iterator[PermitRequest]:
    """Yield the node's request if it is due.

    A node without workloads needs a permit too, because its first container can outgrow its limit at once. Where
    instant raises are off, a request is sent only to an agent that has, or has lost, a permit.
    """
    request = node.permit_request
    if request is None or now < node.repeat_permit_at:
        return
    status = node.permit
    has_permit = status and (status.workloads or status.covers_starts or status.expired)
    is_wanted = bool(request.workloads or (request.starts and state.settings.policy_manager.instant))
    if is_wanted or node.permit_asked or has_permit:
        node.repeat_permit_s = min(REPEAT_S[1], max(REPEAT_S[0], 2 * node.repeat_permit_s))
        node.repeat_permit_at = now + node.repeat_permit_s
        node.permit_asked = is_wanted
        yield request


def _bounds(
    state: PolicyState, workload: Workload, room: Amount | None, at: float, plan: WorkloadPlan | None
) -> InstantBounds | None:
    """Return a workload's bounds. Most workloads are at rest, so the bounds are cached until an input changes."""
    reported = workload.reported
    report = workload.report
    if reported is None or report is None or not report.running or workload.is_protected:
        return None
    node = state.nodes[workload.node]
    cached = workload.permitted
    asks = plan.asks if plan else {}
    status = node.answer
    may_write = node.moves_memory(workload) or status is None or workload.name not in status.unwatched
    rereads = workload.usage.cache_need if workload.usage and MEMORY_LIMIT in workload.record.marks else 0
    # The bounds of a workload that has a plan also depend on time, so its reports and `RENEW_S` renew them.
    renewal = (report, at // RENEW_S, bool(workload.refusals)) if plan else None
    present = (reported, report.runtime_id, workload.record, rereads, renewal, room, runs_on(workload))
    terms = (
        workload.policy,
        workload.priority,
        workload.serves,
        workload.throttling_is_enough,
        workload.watches_memory,
        node.policy_at_risk,
        state.pauses,
        comes_second(workload),
        standing_of(workload),
        may_write,
        workload.awaits_room,
        asks,
    )
    # While a manual action is open, its target is not the baseline yet, and would be mistaken for a raise.
    if cached is not None and cached.terms == terms and (present == cached.state or workload.foreign):
        return cached.bounds
    bounds = permit.bounds(workload, state.facts(workload, at), asks, may_write=may_write)
    workload.permitted = CachedBounds(present, terms, bounds)
    return bounds
