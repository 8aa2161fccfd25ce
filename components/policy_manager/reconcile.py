"""The difference between what a node's workloads have and what they should have: the only source of actions."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

from components.policy_manager import tuning
from components.policy_manager.allocate import Claim, allocate
from components.policy_manager.claims import claim, is_idle_lender
from components.policy_manager.demand import Demand, baseline_in_mode, ceiling, demand
from components.policy_manager.facts import Facts
from components.policy_manager.fleet import Node, Workload
from components.policy_manager.record import CPU_LIMIT
from schemas.enums import CauseType
from schemas.labels import OwnPolicy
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
    """Whether the move is a raise that falls have yet to pay for."""


@dataclass(eq=False)
class Plan:
    """What one workload should have."""

    workload: Workload
    facts: Facts
    demands: dict[str, Demand]
    moves: dict[str, Move] = field(default_factory=dict)
    lacks: dict[str, str] = field(default_factory=dict)
    """Why a limit stays below its demand."""
    holders: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """Who holds the capacity that it lacks."""


def reconcile(node: Node, involved: Mapping[Workload, Facts], now: float) -> list[Plan]:
    """The plan for each involved workload of a node."""
    plans = [
        Plan(one, facts, {name: _demand(facts, name) for name in facts.limits}) for one, facts in involved.items()
    ]
    for name in SCALED:
        free, sharing = node.free(name, now), {}
        for plan in plans:
            if (wanted := _attainable_demand(plan, name, now)) is None:
                continue
            if free is None or node.in_full_pod(plan.workload, name):
                _move(plan, name, wanted)  # it takes no capacity, or none that is known
            else:
                sharing[plan] = wanted
        real = {plan: wanted for plan, wanted in sharing.items() if not plan.facts.policy.observe}
        if free is not None and real != sharing:  # what the observed would get changes nothing for the others
            stand_ins = {
                replace(plan, moves={}, lacks={}, holders={}) if plan in real else plan: it
                for plan, it in sharing.items()
            }
            _share(node, name, free, stand_ins, now)
        if free is not None and real:
            _share(node, name, free, real, now)
    return plans


def _demand(facts: Facts, name: str) -> Demand:
    """A pause holds every limit, but a lender still gets its own back."""
    found = demand(facts, name)
    if facts.paused is None:
        return found
    return found._replace(
        limit=baseline_in_mode(facts, name) if facts.account(name).lent_to else facts.limits[name]
    )


def _attainable_demand(plan: Plan, name: str, now: float) -> int | None:
    """The part of a demand that can be asked for now; None: this limit cannot be changed at all."""
    workload, labels = plan.workload, plan.workload.labels or OwnPolicy()
    if (
        name not in plan.demands
        or not workload.reported
        or workload.foreign
        or labels.untouchable
        or name in labels.held
    ):
        return None
    state, refused, limit = workload.reported.state, workload.refusals.get(name), plan.facts.limits[name]
    # For an event a raise is tried anyway: ResourceManager knows best why it cannot be done.
    rises = state.actual is not None or state.oom_killed or plan.facts.record.pending_event_id is not None
    if refused is not None and now < refused.retry_at:
        if (refused.action.target.number(name) or 0) < limit:
            return None
        rises = False
    if not rises and state.actual is None and not (workload.stopped and name in workload.reported.desired):
        return None
    return plan.demands[name].limit if rises else min(limit, plan.demands[name].limit)


def _share(node: Node, name: str, free: int, wanted: Mapping[Plan, int], now: float) -> None:
    """Share one resource, and turn the shares into moves."""
    limits = {plan: plan.facts.limits[name] for plan in wanted}
    differs = (plan for plan in wanted if plan.workload.actions or plan.workload.stopped)
    has = limits | {plan: plan.workload.holds(name, now) for plan in differs}
    waiting = sorted(node.waiting(name, now))
    capacity = free + sum(has.values())
    claims = dict(zip(wanted, _claims(name, capacity, wanted, now), strict=True))
    searcher = _searcher(claims, capacity) if name == CPU_LIMIT else None
    giving_way = [plan for plan in claims if searcher and _gives_way(claims[plan], claims[searcher])]
    claims |= {plan: replace(claims[plan], need=0, spare=0) for plan in giving_way}
    by_name = _attainable_shares(name, capacity, claims, [amount for _, amount in waiting])
    shares = {plan: by_name[plan.facts.name] for plan in wanted}

    gaining = [plan for plan in wanted if shares[plan] > limits[plan]]
    if name == CPU_LIMIT and any(one.margin for one in claims.values()):
        jobs = [plan for plan, one in claims.items() if not one.urgent and shares[plan] < one.need]
        shares |= {plan: _in_whole_steps(claims[plan], shares[plan], limits[plan]) for plan in jobs}

    rising = [
        plan for plan in wanted if shares[plan] > limits[plan] and _outside_deadband(plan, name, shares[plan])
    ]
    rising.sort(key=lambda plan: (not plan.facts.account(name).lent_to, -plan.facts.policy.priority))
    for plan in rising:
        free -= max(0, shares[plan] - has[plan])
        _move(plan, name, shares[plan], waits=free < 0)
    pays = (rising and free < 0) or any(amount > free for _, amount in waiting)
    gainer = [
        *(plan.facts.name for plan in (*rising, searcher, *gaining) if plan),
        *(who for who, _ in waiting),
        node.newest,
    ][0]
    for_lender = any(plan.facts.account(name).lent_to for plan in rising)
    for plan, share in shares.items():
        called_for = (
            pays or wanted[plan] < limits[plan] or ((free < 0 or gaining) and _outside_deadband(plan, name, share))
        )
        if share < limits[plan] and (called_for or plan in giving_way):
            _move(plan, name, share, gainer=gainer, for_lender=for_lender)
        if share < min(wanted[plan], max(plan.facts.account(name).need, claims[plan].baseline, claims[plan].need)):
            _note_lack(node, plan, name, by_name, now)


def _attainable_shares(
    name: str, capacity: int, claims: Mapping[Plan, Claim], waiting: list[int]
) -> dict[str, int]:
    """The allocation without falls that are too small to be made. A raise would wait for them in vain."""
    shares = allocate(capacity, claims.values(), waiting)
    stay = {
        plan: replace(one, floor=limit)
        for plan, one in claims.items()
        if shares[one.name] < (limit := plan.facts.limits[name]) and KINDS[name].same(shares[one.name], limit)
    }
    return _attainable_shares(name, capacity, {**claims, **stay}, waiting) if stay else shares


def _searcher(claims: Mapping[Plan, Claim], capacity: int) -> Plan | None:
    """The most important application that searches for its need, if its next step would find the node full."""
    searching = [plan for plan, one in claims.items() if one.urgent and _searches(plan.facts)]
    asked = {plan: max(one.floor, one.baseline, one.need) for plan, one in claims.items()}
    for plan in searching:
        next_step = max(asked[plan], plan.facts.limits[CPU_LIMIT]) * plan.facts.policy.factor
        asked[plan] = min(round(next_step), ceiling(plan.facts, CPU_LIMIT).limit)
    fits = sum(asked.values()) <= capacity
    return None if fits else max(searching, key=lambda plan: claims[plan].priority, default=None)


def _searches(facts: Facts) -> bool:
    """Whether a search has just taken a step, or its queue is still being worked off."""
    drains = facts.record.episode is not None and facts.cpu_short
    return facts.now - facts.record.searched_at < (tuning.DRAIN_S if drains else tuning.CALM_S)


def _gives_way(job: Claim, searcher: Claim) -> bool:
    """A job that is only busy drops to its baseline at once, so that no step of the search waits for a fall."""
    return not job.urgent and job.priority <= searcher.priority


def _claims(name: str, capacity: int, wanted: Mapping[Plan, int], now: float) -> Iterator[Claim]:
    baseline = {plan: baseline_in_mode(plan.facts, name) for plan in wanted}
    owed = sum(
        max(0, min(baseline[it], wanted[it]) - it.facts.limits[name])
        for it in wanted
        if not is_idle_lender(it.facts)
    )
    # On an overcommitted node nobody lends: ResourceManager could not give it back.
    returnable = sum(baseline.values()) <= capacity
    for plan in wanted:
        report, fresh = plan.workload.report, now - plan.workload.peak_at < PEAK_FRESH_S
        peak = report.peak if report is not None and fresh and returnable else None
        found = claim(plan.facts, name, wanted[plan], peak=peak, owed=owed)
        yield (
            replace(found, need=0, margin=0)
            if plan.workload.stopped and wanted[plan] <= plan.facts.limits[name]
            else found
        )


def _outside_deadband(plan: Plan, name: str, share: int) -> bool:
    limit = plan.facts.limits[name]
    called_for = share in (plan.demands[name].limit, baseline_in_mode(plan.facts, name))
    return called_for or abs(share - limit) >= tuning.DEADBAND * limit


def _in_whole_steps(job: Claim, share: int, limit: int) -> int:
    """A job's share beside applications that follow their use. Else each of their small moves would cost two."""
    stepped = max(job.floor, job.baseline, job.kept, share - share % tuning.JOB_STEP)
    return min(share, stepped) if share < limit else max(limit, min(share, stepped))


def _move(
    plan: Plan, name: str, share: int, *, waits: bool = False, gainer: str | None = None, for_lender: bool = False
) -> None:
    """Note a change, and name its cause."""
    facts, wanted = plan.facts, plan.demands[name]
    if KINDS[name].same(share, facts.limits[name]):
        return
    caller = facts.account(name).caller if wanted.cause is CauseType.PERF else None
    cause = Cause(type=wanted.cause, for_workload=caller, message=wanted.why)
    if share > facts.limits[name] and facts.account(name).lent_to:
        why = "there is free capacity again" if is_idle_lender(facts) else "it needs what it lent"
        cause = Cause(type=CauseType.RETURN, message=why)
    elif share < min(facts.limits[name], wanted.limit):
        gainer = gainer if gainer != facts.name else None
        kind = CauseType.LEND if share < baseline_in_mode(facts, name) else CauseType.RESTORE
        why = f"{gainer} needs the capacity" if gainer else "the node is overcommitted"
        cause = Cause(
            type=CauseType.RETURN if for_lender and kind is CauseType.RESTORE else kind,
            for_workload=gainer,
            message=why,
        )
    plan.moves[name] = Move(share, cause, waits)


def _note_lack(node: Node, plan: Plan, name: str, shares: Mapping[str, int], now: float) -> None:
    """Note why a workload gets less than its demand. The first words are those of ResourceManager's refusals."""
    kind, lacking = ROOMS[name], plan.facts.name
    held = {one.name: shares.get(one.name) or one.holds(name, now) for one in node.workloads.values()}
    holders = sorted(((-amount, who) for who, amount in held.items() if amount and who != lacking))[:HOLDERS_NAMED]
    text = f"needs {kind.show(plan.demands[name].limit - shares[lacking])} {kind.lack}, node {node.name} is full"
    if holders:
        text += f". Held by {', '.join(f'{who} {kind.show(-amount)}' for amount, who in holders)}"
    if node.capacity is not None and sum(held.values()) > kind.room(node.capacity.grantable):
        text += ". Their limits exceed the node; allow that with [resource_manager] "
        text += f"overcommit = {{ {kind.part} = 2.0 }}"
    plan.lacks[name], plan.holders[name] = text, tuple(who for _, who in holders)


def next_moves(plan: Plan) -> dict[str, Move]:
    """The moves of a workload's next action, falls first. One that may well be refused goes alone and last."""
    limits, moves = plan.facts.limits, plan.moves
    risky = {name for name in moves if moves[name].limit < limits[name] and not KINDS[name].falls_freely}
    risky |= plan.workload.refusals.keys()
    first = min(moves, key=lambda name: (name in risky, moves[name].limit > limits[name]), default="")
    alike = {name for name in moves.keys() - risky if moves[name].cause.type is moves[first].cause.type}
    return {name: moves[name] for name in moves if name == first or name in alike}
