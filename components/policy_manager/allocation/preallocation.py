"""The allocator's last tier: in which order the workloads of a node get preallocation, and when it moves. Pure."""

import math
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from components.policy_manager.allocation.plan import Move, Plan
from components.policy_manager.allocation.pods import demanded, parents_of
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import CPU_LIMIT
from components.policy_manager.measurement import tuning
from components.policy_manager.rules.preallocation import target, why_denied
from schemas.enums import CauseType
from schemas.limits import KINDS
from schemas.scaling import Cause

RAISES_AT_ONCE: Final = 4
"""The most raises for preallocation that run on a node at once. An urgent raise must not queue behind fifty."""
_RAISE: Final = Cause(type=CauseType.RESTORE, preallocation=True, message="free capacity is preallocated to it")


def levels(node: Node, name: str, plans: Sequence[Plan], *, informed: bool) -> dict[Plan, int]:
    """The limit that each workload may have through preallocation, in the order in which they are served.

    Until PolicyManager is `informed` of all retained messages, each workload keeps what it has.
    """
    holders = sorted((plan for plan in plans if plan.facts.has_preallocation(name)), key=_rank)
    in_parents = any(parents_of(plan.workload, name) for plan in holders)
    found, capacity = {}, demanded(node, name, plans) if in_parents else None
    for plan in holders:
        level, note = _level(node, plan, name, informed=informed)
        if capacity and parents_of(plan.workload, name):
            who, demand = plan.facts.name, plan.demands[name].limit
            # It stays below the parent's limit, or it would look like a member without a limit of its own.
            rooms = (one.limit - 1 for one in capacity.in_parents(who)) if who in capacity.holdings else (0,)
            if (most := max(demand, min(rooms))) < level:
                level, note = most, "the limit of its pod, unit or slice leaves no room"
            capacity = capacity.having({who: level}) if level > demand else capacity
        found[plan], plan.not_preallocated[name] = level, note
    return found


def _rank(plan: Plan) -> tuple[bool, bool, int, str]:
    """A paused workload is lowered last, and a stopped one first. Otherwise priority and then name decide."""
    return plan.workload.stopped, plan.facts.paused is None, -plan.facts.policy.priority, plan.facts.name


def _level(node: Node, plan: Plan, name: str, *, informed: bool) -> tuple[int, str]:
    """The most that a workload may have now, and why it would have less than its target."""
    facts, workload, limit = plan.facts, plan.workload, plan.facts.limits[name]
    if not informed:
        return limit, "PolicyManager has only just started"
    if facts.paused is not None and not facts.policy.observe:
        return limit, f"automatic scaling is paused {facts.paused}"
    if why := why_denied(facts, name):
        return 0, why
    aim, refused = target(facts, name), workload.refusals.get(name)
    if workload.reported is None or workload.reported.state.actual is None:
        return min(limit, aim), "it does not run"
    if refused is not None and facts.now < refused.retry_at:
        return min(limit, aim), f"its last action was refused: {refused.text}"
    is_new = facts.now - workload.started_at < tuning.CALM_S
    if not (is_new or node.is_calm(name, facts.now)):
        return min(limit, aim), f"limits on {node.name} have changed within the last {tuning.CALM_S:g} s"
    return aim, f"{node.name} has no free {KINDS[name].noun} left"


def hand_out(node: Node, name: str, shares: Mapping[Plan, int], free: int) -> None:
    """Raise limits to their shares, as far as capacity is free already. These raises never wait, or reserve."""
    running = sum(
        bool(action.cause.preallocation) for it in node.workloads.values() for action in it.actions.values()
    )
    for plan, share in shares.items():
        facts, gain = plan.facts, share - plan.facts.limits[name]
        if running >= RAISES_AT_ONCE:
            return
        if not 0 < gain <= free or name in plan.moves or plan.workload.actions or facts.record.pending_event_id:
            continue
        worth = share == target(facts, name) or gain >= tuning.DEADBAND * facts.limits[name]
        if worth and share > plan.demands[name].limit and KINDS[name].exceeds(share, facts.limits[name]):
            plan.moves[name] = Move(share, _RAISE)
            free, running = free - gain, running + 1


def take_back(plan: Plan, name: str, share: int, keeps: int, gainer: str | None) -> None:
    """Lower a preallocated limit to its share. `keeps` is the part of the limit that is not preallocated."""
    facts, kind, limit = plan.facts, KINDS[name], plan.facts.limits[name]
    gainer = gainer if gainer != facts.name else None
    if why := why_denied(facts, name):
        gainer = None
    elif share >= target(facts, name):
        gainer, why = None, f"at most {kind.show(share)} {kind.noun} is preallocated to it"
    else:
        # The kernel's rounding would swallow a tiny step. Half the deadband is too little to be handed out again.
        share = max(keeps, min(share, limit - math.ceil(tuning.DEADBAND / 2 * limit) - kind.rounding(limit)))
        why = f"{gainer} needs the capacity" if gainer else "another workload needs the capacity, or comes first"
    if not kind.same(share, limit):
        cause = Cause(type=CauseType.RESTORE, preallocation=True, for_workload=gainer, message=why)
        plan.moves[name] = Move(share, cause)


def is_contended(node: Node, name: str, plans: Iterable[Plan], now: float) -> bool:
    """Whether somebody is taking more of a resource. What is free now may then be needed in a moment."""
    for plan in plans:
        if name == CPU_LIMIT and plan.facts.record.search is not None and not plan.facts.policy.observe:
            return True
        if (move := plan.moves.get(name)) and move.cause.type is not CauseType.LEND:
            rises = move.limit > plan.facts.limits[name]
            if move.cause.for_workload if move.cause.preallocation else rises and not plan.dry_run:
                return True
    return any(node.waiting(name, now))
