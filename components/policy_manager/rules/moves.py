"""Finds the limits of a workload that must change now. Every action of PolicyManager comes from here.

For each limit of one workload, the first of these rules that applies counts:

1. A limit above what the workload may keep is lowered.
2. A limit below its floor, or below what an event or an announcement asks for, is raised. If the free capacity
   that ResourceManager has published does not cover that, the node is asked to make room, and proposes what fits.
   For a container that does not run, ResourceManager has published how much would fit.
3. Any other proposal of the node is carried out, as far as it lies within the range.
"""

from typing import Final

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, WEIGHT
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.measurement import tuning
from components.policy_manager.rules import lending, permit, weights
from components.policy_manager.rules.permit import RoomRequest
from components.policy_manager.rules.plan import Declined, Move, WorkloadPlan
from components.policy_manager.rules.ranges import (
    BORROWS,
    LimitChoice,
    announced_raise,
    cap,
    ceiling,
    ended_parts,
    floor,
)
from schemas.enums import CauseType, EventOutcome, Reason
from schemas.limits import CPU, KINDS, MEMORY, ROOMS, SCALED
from schemas.messages.instant import Proposal
from schemas.messages.labels import OwnPolicy
from schemas.messages.scaling import Cause
from schemas.proposals import NeedKind, Purpose

ANSWER_S: Final = 1.0
"""The node has this long to propose a raise. Then the action is sent as it is, and ResourceManager answers it."""


def plan_for(node: Node, workload: Workload, facts: Facts) -> WorkloadPlan:
    """Return the plan of one workload, with a move for each limit that must change."""
    plan = WorkloadPlan(workload, facts, dry_run=facts.policy.observe)
    proposals = node.proposals(workload)
    for name in SCALED:
        if name not in facts.limits:
            continue
        limit = facts.limits[name]
        may_rise, may_fall = _may_change(plan, name)
        proposal = proposals.get(name)
        if proposal and not KINDS[name].same(proposal.before, limit):
            proposal = None  # the node proposed it for a limit that has changed since
        move = _move(node, plan, name, proposal, may_rise=may_rise)
        if move is None:
            continue
        is_allowed = may_rise if move.limit > limit else may_fall
        if is_allowed and not KINDS[name].same(move.limit, limit):
            plan.moves[name] = move
    if plan.dry_run:
        # Even an observed workload really gives back its preallocation, and a loan or request that has ended.
        real_moves = {name: move for name, move in plan.moves.items() if _is_given_back(facts, name, move)}
        if real_moves:
            plan.moves = real_moves
            plan.dry_run = False
    return plan


def _move(node: Node, plan: WorkloadPlan, name: str, proposal: Proposal | None, *, may_rise: bool) -> Move | None:
    """Apply the three rules of this module to one limit."""
    facts = plan.facts
    # The target of somebody else's action is desired already, but it is not the baseline yet.
    is_settled = not (plan.workload.reported and plan.workload.reported.is_changing)
    if name == WEIGHT:
        return _as_move(facts, name, weights.weight(facts)) if is_settled or facts.need(name) else None
    upper = cap(facts, name) if is_settled else None
    if upper and (upper.cause is CauseType.MODE or not facts.need(name)):
        return _as_move(facts, name, upper) if _has_ended_for_good(plan, upper) else None
    if may_rise and (wanted := _wanted(facts, name, with_floor=is_settled)):
        return _raise(node, plan, name, wanted, proposal)
    return _proposed(node, plan, name, proposal) if proposal and not facts.policy.observe else None


def _has_ended_for_good(plan: WorkloadPlan, upper: LimitChoice) -> bool:
    """Return False for the loan of a job that has only just stopped, because the job may be restarting."""
    reported = plan.workload.reported
    is_recent = reported is not None and plan.facts.now - reported.at < tuning.SETTLED_S
    return not (upper.cause is CauseType.LEND and plan.facts.stopped and is_recent)


def _wanted(facts: Facts, name: str, *, with_floor: bool) -> list[LimitChoice]:
    """Return the raises that a limit should get, the highest first."""
    candidates = []
    if facts.need(name) and facts.paused is None:
        need = min(facts.need(name), ceiling(facts, name).limit)
        candidates.append(LimitChoice(need, CauseType.PERF, facts.mark(name).why))
    # In a pause, only a lender is raised to its floor.
    if with_floor and (facts.paused is None or facts.mark(name).lent_to):
        candidates.append(floor(facts, name)._replace(limit=lending.guaranteed(facts, name)))
    raises = [part for part in candidates if KINDS[name].exceeds(part.limit, facts.limits[name])]
    if raises or facts.record.pending_event_id or not with_floor:
        return sorted(raises, key=lambda part: -part.limit)
    # An announcement comes last, because it has no evidence and must not stand in for a raise that has.
    announced = announced_raise(facts, name)
    return [announced] if announced else []


def _raise(
    node: Node, plan: WorkloadPlan, name: str, wanted: list[LimitChoice], proposal: Proposal | None
) -> Move | None:
    """Return the move for a raise. If it may not fit, add it to `plan.asks`, which asks the node for room."""
    facts = plan.facts
    workload = plan.workload
    limit = plan.facts.limits[name]
    refused = workload.refusals.get(name)
    was_short = refused is not None and refused.shortage is not None
    fits = node.has_free(workload, name, wanted[0].limit - limit) and not (was_short or facts.refusal(name))
    if name == CPU_LIMIT and facts.borrows:  # its floor is a part of its loan, and takes no capacity
        return _as_move(facts, name, wanted[0]._replace(cause=CauseType.LEND))
    if fits:
        return _as_move(facts, name, wanted[0])
    if not _is_on_node(workload) and (room := node.room_for_start(workload, name)) is not None:
        return _raise_for_start(node, plan, name, wanted[0], room)
    # A floor is asked for first, even if an event needs more.
    part = next((part for part in wanted if part.cause is not CauseType.PERF), wanted[0])
    plan.asks[name] = RoomRequest(part.limit, _need_kind(facts, name, part.cause))
    if proposal and proposal.purpose in (Purpose.NEED, Purpose.SHORTAGE):
        if KINDS[name].exceeds(part.limit, proposal.after):
            plan.denied.add(name)
        return _as_move(facts, name, part._replace(limit=min(part.limit, proposal.after)))._replace(waits=True)
    is_silent = workload.asked_at is not None and facts.now - workload.asked_at >= ANSWER_S
    is_watcher_broken = node.permit and node.permit.problem
    return _as_move(facts, name, part) if is_silent or is_watcher_broken else None


def _need_kind(facts: Facts, name: str, cause: CauseType) -> NeedKind | None:
    """Return the kind of need that the node is told, or None for an ordinary one."""
    if cause is CauseType.STARTUP_BOOST:
        return NeedKind.BOOST if facts.saturated else None
    if cause is CauseType.ANNOUNCEMENT:
        return NeedKind.ANNOUNCED
    if cause is not CauseType.PERF:
        return NeedKind.FLOOR
    # Where the watcher raises a limit by itself, it has better evidence of a queue than the event.
    is_followed = facts.node_moves_cpu and facts.service
    is_saturated = facts.saturated or facts.episode.is_saturated
    return NeedKind.QUEUE if name == CPU_LIMIT and facts.late and is_saturated and not is_followed else None


def _raise_for_start(node: Node, plan: WorkloadPlan, name: str, wanted: LimitChoice, room: int) -> Move | None:
    """Return the raise of a container that does not run. The permit's field `owed` makes room for it."""
    limit = plan.facts.limits[name]
    kind = ROOMS[name]
    attainable = min(wanted.limit, limit + room)
    if kind.exceeds(attainable, limit):
        return _as_move(plan.facts, name, wanted._replace(limit=attainable))._replace(waits=True)
    text = f"needs {kind.show(wanted.limit - limit)} {kind.lack}, node {node.name} is full"
    plan.declined[name] = Declined(text, kind.shortage or Reason.OVERLOADED, EventOutcome.REJECTED)
    return None


def _is_on_node(workload: Workload) -> bool:
    """Return whether the workload's container runs, so that a permit can name it."""
    is_running = workload.report is not None and workload.report.running
    return is_running and workload.reported is not None and workload.reported.state.actual is not None


def _as_move(facts: Facts, name: str, part: LimitChoice) -> Move:
    caller = facts.mark(name).caller if part.cause is CauseType.PERF else None
    is_preallocated = (
        part.cause is CauseType.RESTORE and facts.is_preallocated(name) and part.limit < facts.limits[name]
    )
    preallocation = (is_preallocated and name not in facts.episode.given_up) or None
    return Move(
        part.limit, Cause(type=part.cause, for_workload=caller, message=part.why, preallocation=preallocation)
    )


def _proposed(node: Node, plan: WorkloadPlan, name: str, proposal: Proposal) -> Move | None:
    """Check a proposal against the present range, because the node may have made it under an earlier permit."""
    facts = plan.facts
    limit = plan.facts.limits[name]
    after = proposal.after
    if after < limit:
        return _proposed_decrease(facts, name, proposal)
    after = min(after, ceiling(facts, name).limit)
    if after <= limit or facts.paused is not None:
        return None
    if name == MEMORY_LIMIT and proposal.purpose is Purpose.SHORTAGE:
        why = f"its memory grew so fast that it could have filled {MEMORY.show(limit)} within two seconds"
        return Move(after, Cause(type=CauseType.PERF, message=why), waits=True)
    if name in facts.episode.given_up:
        return None
    if proposal.purpose is Purpose.LOAN:
        return Move(after, Cause(type=CauseType.LEND, message=BORROWS)) if facts.borrows else None
    is_asked = proposal.purpose is Purpose.NEED and name == CPU_LIMIT and name in facts.episode.short
    if (proposal.purpose is Purpose.SHORTAGE or is_asked) and node.moves_cpu(plan.workload) and not facts.has_loan:
        why = "; ".join(filter(None, (facts.episode.symptom, f"it is throttled at {CPU.show(limit)} CPU")))
        return _as_move(facts, name, LimitChoice(after, CauseType.PERF, why))._replace(waits=True)
    if proposal.purpose is Purpose.REST:
        return _proposed_from_free_capacity(node, plan, name, after)
    return None


def _proposed_from_free_capacity(node: Node, plan: WorkloadPlan, name: str, proposed: int) -> Move | None:
    """Return the move that takes a limit towards its resting target."""
    facts = plan.facts
    capacity = node.capacity
    kind = ROOMS[name]
    target = permit.resting_target(plan.workload, facts, name)
    if target is None:
        return None
    # The node counts the capacity that is held for absent containers as free. But a raise that needs it must wait
    # until ResourceManager has ended those holds.
    if capacity and capacity.held_for_absent and kind.room(capacity.held_for_absent):
        needs_held_capacity = proposed - facts.limits[name] > kind.room(capacity.available)
        if needs_held_capacity:
            return None
    return Move(min(proposed, target), _cause_of_resting_target(facts, name))


def _cause_of_resting_target(facts: Facts, name: str) -> Cause:
    if name in facts.preallocates:
        return Cause(type=CauseType.RESTORE, preallocation=True, message="free capacity is preallocated to it")
    if facts.limits[name] < floor(facts, name).limit:
        return Cause(type=CauseType.RETURN, message="there is free capacity again")
    return Cause(type=CauseType.PERF, message=f"its peaks need {CPU.show(facts.peak_need)} CPU")


def _proposed_decrease(facts: Facts, name: str, proposal: Proposal) -> Move | None:
    """Return the move for a proposed decrease, but not below what the workload is guaranteed or safely needs."""
    limit = facts.limits[name]
    gainer = proposal.for_workload
    makes_room = proposal.purpose is Purpose.ROOM
    floor_limit = floor(facts, name, with_boost=not makes_room).limit
    lent_down_to = lending.lowest(facts, name) if makes_room else None
    after = max(proposal.after, lent_down_to or floor_limit)
    if name == MEMORY_LIMIT:
        safe = facts.safe_memory(min(after, facts.baseline(name)), this_run=True)
        after = max(after, safe or limit)
    if after >= limit or (facts.paused is not None and not makes_room):
        return None
    if name == CPU_LIMIT and facts.borrows:
        return Move(after, Cause(type=CauseType.LEND, message=BORROWS))
    if proposal.purpose is Purpose.RETURN:
        waited_s = permit.returns_after_s(facts, name)
        if not waited_s:
            return None
        if gainer:
            why = f"it did not use it, and a peak of {gainer} could not wait for it"
            return Move(after, Cause(type=CauseType.RESTORE, message=why))
        state = "did not use it" if facts.record.episode else "was healthy"
        return Move(after, Cause(type=CauseType.RESTORE, message=f"it {state} for {waited_s:g} s"))
    cause = Cause(
        type=CauseType.LEND if after < floor_limit else CauseType.RESTORE,
        for_workload=gainer,
        message=f"{gainer} needs the capacity" if gainer else "the node is full",
        preallocation=facts.is_preallocated(name) or None,
    )
    return Move(after, cause)


def _is_given_back(facts: Facts, name: str, move: Move) -> bool:
    """Return whether a move ends something that the workload had only for a while."""
    if name == WEIGHT:
        return facts.mark(name).is_loan and not facts.yields
    return (
        move.limit < facts.limits[name] and move.cause.type is CauseType.RESTORE and any(ended_parts(facts, name))
    )


def _may_change(plan: WorkloadPlan, name: str) -> tuple[bool, bool]:
    """Return whether an action may raise a limit now, and whether one may lower it.

    Where a raise must wait, the reason is added to `plan.declined`.
    """
    workload = plan.workload
    facts = plan.facts
    labels = plan.workload.labels or OwnPolicy()
    if not workload.reported or labels.untouchable or workload.actions:
        return False, False
    if name in labels.frozen_limits:
        plan.declined[name] = Declined(f"a label is unreadable: {labels.unreadable}", Reason.UNSUPPORTED)
        return False, False
    if workload.foreign:
        plan.declined[name] = Declined("somebody else's action has not ended yet")
        return False, False
    state = workload.reported.state
    refused = workload.refusals.get(name)
    limit = facts.limits[name]
    # To answer an event, an increase is tried even if it looks hopeless: ResourceManager gives the exact reason.
    may_rise = state.actual is not None or bool(state.oom_killed) or facts.record.pending_event_id is not None
    if refused is not None and facts.now < refused.retry_at:
        text = f"its last action is tried again in {refused.retry_at - facts.now:.1f} s: {refused.text}"
        plan.declined[name] = Declined(text, shortage=refused.shortage)
        # A failed raise is no failed decrease, even if the agent has since raised the limit beyond its target.
        failed_target = refused.action.target.number(name) or 0
        if failed_target < min(limit, refused.action.replaced.number(name) or limit):
            return False, False
        may_rise = may_rise and bool(refused.action.cause.preallocation)  # a refused preallocation delays no need
    frees_capacity = workload.stopped and name in workload.reported.desired and name in ROOMS
    return may_rise, may_rise or state.actual is not None or frees_capacity


def next_moves(plan: WorkloadPlan) -> dict[str, Move]:
    """Return the moves of a workload's next action. Moves with the same cause share it, and decreases go first.

    A move that is likely to be refused goes alone and late, so that it cannot make the others fail. Increases for
    preallocation go last, because nobody waits for them.
    """
    limits = plan.facts.limits
    moves = plan.moves
    risky = {name for name in moves if moves[name].limit < limits[name] and not KINDS[name].falls_freely}
    risky |= plan.workload.refusals.keys()
    rises = {name: moves[name].limit > limits[name] for name in moves}
    optional = {name for name in moves if rises[name] and moves[name].cause.preallocation}
    # False sorts before True, so a safe decrease comes first and a raise for preallocation last.
    first = min(moves, key=lambda name: (name in optional, name in risky, rises[name]), default="")
    kinds = {name: (move.cause.type, move.cause.preallocation, name in optional) for name, move in moves.items()}
    alike = {name for name in moves.keys() - risky if kinds[name] == kinds[first]}
    return {name: moves[name] for name in moves if name == first or name in alike}
