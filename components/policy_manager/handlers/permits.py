"""Asks ResourceManager for each node's permit, and learns from the agent what that permit covers."""

from collections.abc import Iterator, Sequence
from typing import Final

from components.policy_manager.allocation import displacement
from components.policy_manager.allocation.claims import comes_second
from components.policy_manager.allocation.plan import Plan
from components.policy_manager.inputs.node import Node, runs_on
from components.policy_manager.inputs.record import LONG_AGO, MEMORY_LIMIT
from components.policy_manager.inputs.workload import Permitted, Workload
from components.policy_manager.rules import instant, refusals
from components.policy_manager.rules.demand import baseline_in_mode
from components.policy_manager.state import State, Work
from schemas.capacity import usable
from schemas.enums import CauseType
from schemas.instant import (
    PERMITTED_MAX,
    InstantBounds,
    NodePause,
    PermitRequest,
    PermitStatus,
    Protection,
    StartTerms,
)
from schemas.limits import ROOMS, Amount, Limits

REPEAT_S: Final = (1.0, 15.0)
"""The first and the longest time until a request is repeated. It doubles, because a new request may get lost."""
RENEW_S: Final = 2.0
"""How often the bounds of a workload with a plan are computed again, even without a new input."""
WAITING_PERCENT: Final = 25.0
"""Lower priorities give when a service waits for this much of the time. A calm one can wait a little."""


def on_status(state: State, status: PermitStatus, work: Work) -> None:
    """Record which limits the agent raises by itself.

    Each workload that was just refused memory asks the chain for it: a peak cannot wait for the next event.
    """
    node = state.node(status.node)
    known = (node and node.permit and node.permit.refusals) or ()
    if node:
        node.permit = status
        node.follow_permit()
        state.changed.add(node.name)
    for refusal in status.refusals or ():
        workload = state.known(status.node, refusal.workload_id)
        if workload and refusal.limit == MEMORY_LIMIT and refusal not in known:
            facts = state.facts(workload, work.at)
            if (record := refusals.answer(facts)) is not facts.record:
                work.edit(workload, record)


def update(state: State, node: Node, plans: Sequence[Plan], at: float, now: float) -> Iterator[PermitRequest]:
    """The node's request if it has changed. `at` is on the journal's clock, and `now` is monotonic."""
    watched = (one for one in node.workloads.values() if one.watched or one.serves)
    early = displacement.return_times(node.workloads.values(), plans, at)
    planned, room = {plan.workload for plan in plans}, usable(node.capacity) if node.capacity else None
    causes = (action.cause for one in node.workloads.values() for action in one.actions.values())
    gainers = {cause.for_workload for cause in causes if cause.type is not CauseType.PERF}
    found = (
        (one, displacement.returning_after(bounds, early.get(one)))
        for one in watched
        if (bounds := _bounds(state, one, room, at, is_planned=one in planned, awaits_room=one.name in gainers))
    )
    ranked = sorted(((-one.priority, one.name, bounds) for one, bounds in found), key=lambda row: row[:2])
    workloads = tuple(bounds for _, _, bounds in ranked[:PERMITTED_MAX])
    owed = (_owed(node, plans, at) if workloads else None) or None
    starts = _start_terms(state, node, workloads)
    protection = _protection(node, [one for one in workloads if one.least_cpu])
    pinned = node.passes() or None
    request = PermitRequest(
        node=node.name, workloads=workloads, owed=owed, starts=starts, protection=protection, pinned=pinned
    )
    if request != node.permit_request:
        node.permit_request = request
        node.repeat_permit_at, node.repeat_permit_s = LONG_AGO, 0.0
    return repeat(state, node, now)


def _protection(node: Node, donors: Sequence[InstantBounds]) -> Protection | None:
    if node.capacity is None:
        return None
    services = (one for one in node.workloads.values() if one.is_service and one.runs)
    ranked = sorted((-one.priority, one.name) for one in services)
    priorities = {name: -priority for priority, name in ranked[:PERMITTED_MAX]}
    if not (donors and priorities):
        return None
    return Protection(
        priorities=priorities, usable_cpu=usable(node.capacity).cpu, pressure_percent=WAITING_PERCENT
    )


def _start_terms(state: State, node: Node, granted: Sequence[InstantBounds]) -> StartTerms | None:
    """What the agent may do for a run that is not known here yet; None: nothing."""
    with_memory = {one.workload_id for one in granted if one.memory}
    pauses = [
        NodePause(paused=one.paused, workload=one.workload)
        for one in state.pauses
        if one.node in (None, node.name)
    ]
    excluded = sorted(
        one.name
        for one in node.workloads.values()
        if one.name not in with_memory and (one.watches_memory or node.moves_memory(one))
        if one.report and one.report.actual and one.reported and one.reported.state.actual
    )
    if state.settings.policy_manager.observe or max(len(pauses), len(excluded)) > PERMITTED_MAX:
        return None
    return StartTerms(
        policy_checksum=state.policy_checksum,
        mode=state.settings.mode,
        pauses=tuple(pauses),
        excluded=tuple(excluded),
    )


def _coming_floor(plan: Plan, name: str) -> int:
    """The part of a planned limit that is the workload's baseline, or the minimum of a mode."""
    move = None if plan.dry_run else plan.moves.get(name)
    return min(move.limit, baseline_in_mode(plan.facts, name)) if move else 0


def _owed(node: Node, plans: Sequence[Plan], at: float) -> dict[str, Limits]:
    """The floors that are on their way, and the targets of the actions that wait for capacity.

    An action that cannot get it must not stop instant raises.
    """
    owed: dict[str, dict[str, int]] = {}
    for name in ROOMS:
        for plan in plans:
            target = max(plan.workload.waits_for(name), _coming_floor(plan, name))
            if target > plan.facts.limits.get(name, target):
                owed.setdefault(plan.facts.name, {})[name] = target
        if not (waiting := sorted(node.waiting(name, at))):
            continue
        claims = ((plan.facts.limits[name], plan.claims[name]) for plan in plans if name in plan.claims)
        room = node.unallocated(name, at) + sum(
            limit - max(one.floor, one.baseline, one.kept) for limit, one in claims
        )
        for workload, lacks in waiting:
            if lacks <= room:
                owed.setdefault(workload, {})[name] = node.workloads[workload].allocated(name, at) + lacks
                room -= lacks
    return {name: Limits.model_validate(owed[name]) for name in sorted(owed)[:PERMITTED_MAX]}


def repeat(state: State, node: Node, now: float) -> Iterator[PermitRequest]:
    """The node's request if it is due.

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
        node.repeat_permit_at, node.permit_asked = now + node.repeat_permit_s, is_wanted
        yield request


def _bounds(
    state: State, workload: Workload, room: Amount | None, at: float, *, is_planned: bool, awaits_room: bool
) -> InstantBounds | None:
    """A workload's bounds. Most workloads are at rest, so they are computed again only for a new input.

    Those of a workload that has a plan also depend on time, so its own reports and `RENEW_S` renew them.
    """
    reported, report, labels = workload.reported, workload.report, workload.labels
    if reported is None or report is None or not report.running or (labels is not None and labels.untouchable):
        return None
    node, second, known = state.nodes[workload.node], comes_second(workload), workload.permitted
    rereads = workload.usage.cache_need if workload.usage and MEMORY_LIMIT in workload.record.accounts else 0
    renewal = (report, at // RENEW_S) if is_planned else None
    present = (reported, report.runtime_id, workload.record, rereads, renewal, room, runs_on(workload))
    terms = (
        workload.policy,
        workload.priority,
        workload.serves,
        workload.raised_on_throttling,
        workload.watches_memory,
        node.policy_at_risk,
        state.pauses,
        second,
        awaits_room,
    )
    if known is not None and (present, terms) == (known.state, known.terms):
        return known.bounds
    facts = state.facts(workload, at)
    if known is not None and reported.off_baseline - facts.record.accounts.keys() and known.terms == terms:
        return known.bounds  # a change is under way, so its new limit would be taken for the baseline
    bounds = instant.bounds(
        facts,
        report.runtime_id,
        by_throttling=workload.raised_on_throttling,
        by_growth=workload.watches_memory,
        second=second,
        awaits_room=awaits_room,
    )
    workload.permitted = Permitted(present, terms, bounds)
    return bounds
