"""The difference between what a node's workloads have and what they should have: the only source of actions."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from components.policy_manager.allocate import allocate
from components.policy_manager.claims import claim, is_idle_lender
from components.policy_manager.demand import Demand, baseline, demand
from components.policy_manager.facts import Facts
from components.policy_manager.fleet import Node, Workload
from components.policy_manager.need import WORTHWHILE
from schemas.enums import CauseType
from schemas.limits import KINDS, ROOMS, SCALED
from schemas.scaling import Cause

PEAK_FRESH_S: Final = 2.0
"""A lender is lowered only on a report of its peak need that is younger than this."""
HOLDERS_NAMED: Final = 4


class Move(NamedTuple):
    """A change of one limit."""

    limit: int
    cause: Cause
    waits: bool = False
    """Whether it is a raise that falls have yet to pay for."""


@dataclass
class Plan:
    """What one workload should have."""

    workload: Workload
    facts: Facts
    demands: dict[str, Demand]
    moves: dict[str, Move] = field(default_factory=dict)
    lacks: dict[str, str] = field(default_factory=dict)
    """Why a limit stays below its demand."""


def reconcile(node: Node, involved: Mapping[Workload, Facts], now: float) -> list[Plan]:
    """The plan for each involved workload of a node."""
    plans = [
        Plan(one, facts, {name: _demand(facts, name) for name in facts.limits}) for one, facts in involved.items()
    ]
    for name in SCALED:
        free, sharing = node.free(name, now), []
        for plan in (one for one in plans if name in one.demands and _within_reach(one, name, now)):
            if free is None or plan.facts.policy.observe or node.in_full_pod(plan.workload, name):
                _move(plan, name, plan.demands[name].limit)  # it takes no capacity, or none that is known
            else:
                sharing.append(plan)
        if free is not None and sharing:
            _share(node, name, free, sharing, now)
    return plans


def _demand(facts: Facts, name: str) -> Demand:
    """A pause holds every limit, but a lender still gets its own back."""
    found = demand(facts, name)
    if facts.paused is None:
        return found
    return found._replace(limit=baseline(facts, name) if facts.account(name).lent_to else facts.limits[name])


def _within_reach(plan: Plan, name: str, now: float) -> bool:
    workload, refused = plan.workload, plan.workload.refusals.get(name)
    state = workload.reported.state if workload.reported else None
    if state is None or workload.foreign or (refused is not None and now < refused.retry_at):
        return False
    if state.policy is not None and (state.policy.untouchable or name in state.policy.held):
        return False
    # For an event it is tried anyway: ResourceManager knows best why it cannot be done.
    tried = state.oom_killed or plan.facts.record.asks is not None
    return state.actual is not None or (tried and plan.demands[name].limit > plan.facts.limits[name])


def _share(node: Node, name: str, free: int, plans: Sequence[Plan], now: float) -> None:
    """Share one resource, and turn the shares into moves."""
    has = {
        plan.facts.name: plan.workload.holds(name, now) if plan.workload.actions else plan.facts.limits[name]
        for plan in plans
    }
    lenders = [plan for plan in plans if plan.facts.account(name).lent_to and not is_idle_lender(plan.facts)]
    owed = sum(max(0, baseline(plan.facts, name) - plan.facts.limits[name]) for plan in lenders)
    capacity, claims = free + sum(has.values()), []
    # On an overcommitted node nobody lends: ResourceManager could not give it back.
    returnable = sum(baseline(plan.facts, name) for plan in plans) <= capacity
    for plan in plans:
        report, fresh = plan.workload.report, now - plan.workload.peak_at < PEAK_FRESH_S
        peak = report.peak if report is not None and fresh and returnable else None
        claims.append(claim(plan.facts, name, plan.demands[name].limit, peak=peak, owed=owed))
    waiting = sorted(node.waiting(name, now))
    shares = allocate(capacity, claims, [amount for _, amount in waiting])

    rising = [plan for plan in plans if shares[plan.facts.name] > plan.facts.limits[name]]
    rising = [plan for plan in rising if _worthwhile(plan, name, shares[plan.facts.name])]
    rising.sort(key=lambda plan: (plan not in lenders, -plan.facts.policy.priority, plan.facts.name))
    for plan in rising:
        free -= max(0, shares[plan.facts.name] - has[plan.facts.name])
        _move(plan, name, shares[plan.facts.name], waits=free < 0)
    pays = (rising and free < 0) or any(amount > free for _, amount in waiting)
    gainer = [*(plan.facts.name for plan in rising), *(who for who, _ in waiting), node.newest][0]
    for plan in plans:
        share = shares[plan.facts.name]
        called_for = plan.demands[name].limit < plan.facts.limits[name] or (
            free < 0 and _worthwhile(plan, name, share)
        )
        if share < plan.facts.limits[name] and (pays or called_for):
            _move(plan, name, share, gainer=gainer, for_lender=bool(rising) and rising[0] in lenders)
        if share < plan.demands[name].limit:
            plan.lacks[name] = _lack(node, plan, name, shares, now)


def _worthwhile(plan: Plan, name: str, share: int) -> bool:
    limit = plan.facts.limits[name]
    return abs(share - limit) >= WORTHWHILE * limit or share in (
        plan.demands[name].limit,
        baseline(plan.facts, name),
    )


def _move(
    plan: Plan, name: str, share: int, *, waits: bool = False, gainer: str | None = None, for_lender: bool = False
) -> None:
    """Note a change, and name its cause."""
    facts, wanted = plan.facts, plan.demands[name]
    if KINDS[name].same(share, facts.limits[name]):
        return
    cause = Cause(type=wanted.cause, message=wanted.why)
    if share > facts.limits[name] and facts.account(name).lent_to:
        why = "there is free capacity again" if is_idle_lender(facts) else "it needs what it lent"
        cause = Cause(type=CauseType.RETURN, message=why)
    elif share < min(facts.limits[name], wanted.limit):
        gainer = gainer if gainer != facts.name else None
        kind = CauseType.LEND if share < baseline(facts, name) else CauseType.RESTORE
        why = f"{gainer} needs the capacity" if gainer else "the node is overcommitted"
        cause = Cause(
            type=CauseType.RETURN if for_lender and kind is CauseType.RESTORE else kind,
            for_workload=gainer,
            message=why,
        )
    plan.moves[name] = Move(share, cause, waits)


def _lack(node: Node, plan: Plan, name: str, shares: Mapping[str, int], now: float) -> str:
    """Why a workload gets less than its demand. The first words are those of ResourceManager's refusals."""
    kind, own = ROOMS[name], plan.facts.name
    held = {one.name: shares.get(one.name) or one.holds(name, now) for one in node.workloads.values()}
    holders = sorted(((-amount, who) for who, amount in held.items() if amount and who != own))[:HOLDERS_NAMED]
    text = f"needs {kind.show(plan.demands[name].limit - shares[own])} {kind.lack}, node {node.name} is full"
    if holders:
        text += f". Held by {', '.join(f'{who} {kind.show(-amount)}' for amount, who in holders)}"
    if node.capacity is not None and sum(held.values()) > kind.room(node.capacity.grantable):
        text += ". Their limits exceed the node; allow that with [resource_manager] "
        text += f"overcommit = {{ {kind.part} = 2.0 }}"
    return text


def next_moves(plan: Plan) -> dict[str, Move]:
    """The moves of a workload's next action, falls first. One that may well be refused goes alone and last."""
    limits, moves = plan.facts.limits, plan.moves
    risky = {name for name in moves if moves[name].limit < limits[name] and not KINDS[name].falls_freely}
    risky |= plan.workload.refusals.keys()
    first = min(moves, key=lambda name: (name in risky, moves[name].limit > limits[name]), default="")
    alike = {name for name in moves.keys() - risky if moves[name].cause.type is moves[first].cause.type}
    return {name: moves[name] for name in moves if name == first or name in alike}
