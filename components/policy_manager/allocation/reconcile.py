"""The difference between what a node's workloads have and what they should have: the only source of actions."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from components.policy_manager.allocation import background, pinning, pods, preallocation
from components.policy_manager.allocation.allocate import Claim, allocate
from components.policy_manager.allocation.claims import claim, comes_second, is_idle_lender
from components.policy_manager.allocation.moves import attainable_demand, note_move
from components.policy_manager.allocation.plan import Declined, Plan
from components.policy_manager.allocation.unmet_demand import note_lacks, note_pinned_lacks
from components.policy_manager.allocation.watched_cpu import Watch, awaits_watcher, waits_for_calm, watches
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, WEIGHT
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.measurement import tuning
from components.policy_manager.rules.demand import Demand, baseline_in_mode, demand
from components.policy_manager.rules.instant import memory_floor
from components.policy_manager.rules.next_raise import next_raises
from schemas.limits import KINDS, ROOMS, SCALED

PEAK_FRESH_S: Final = 2.0
"""A lender is lowered only on a report of its peak need that is younger than this."""
_UNTIL_CALM: Final = Declined("it gets its CPU back when the services have been calm for some seconds")


class _Shortfall(NamedTuple):
    """The reasons for which limits of one resource must be lowered."""

    awaited: bool
    """Whether an increase or a manual action waits for capacity."""
    overdrawn: bool
    """Whether the limits, with the planned increases, exceed the node."""
    gainer: str | None
    """The workload that gets the freed capacity."""
    for_lender: bool
    """Whether a lender needs its baseline back."""
    is_left_to_watcher: bool
    """Whether the watcher is about to make all the increases that wait."""


def reconcile(node: Node, involved: Mapping[Workload, Facts], now: float, *, informed: bool = True) -> list[Plan]:
    """The plan for each involved workload of a node. `informed`: all retained messages have arrived."""
    plans = [
        Plan(one, facts, {name: _demand(facts, name) for name in facts.limits}, dry_run=facts.policy.observe)
        for one, facts in involved.items()
    ]
    for name in SCALED:
        _plan_limit(node, name, plans, preallocation.levels(node, name, plans, informed=informed), now)
    for plan in plans:
        if plan.dry_run:
            _return_temporary_limits(plan, now)
    _lend_idle_cpu(node, plans, now)
    return plans


def _plan_limit(node: Node, name: str, plans: Sequence[Plan], levels: Mapping[Plan, int], now: float) -> None:
    """Find the moves of one kind of limit. `levels` has the limits that preallocation allows."""
    asked = {
        plan: limit
        for plan in plans
        if not (name == CPU_LIMIT and plan.facts.borrows)
        and (limit := attainable_demand(plan, name, now)) is not None
    }
    asked = pods.within_parents(node, asked, now) if name == MEMORY_LIMIT else asked
    # The published yields are for automatic raises of running workloads. Room for anybody else is made without.
    yielded, sharing = node.yielded(name, now), {}
    next_starts = (plan.workload.stopped and limit > plan.facts.limits[name] for plan, limit in asked.items())
    if yielded and (any(next_starts) or any(node.waiting(name, now))):
        yielded = {}
    is_shared = node.capacity is not None and name in ROOMS
    for plan, wanted in asked.items():
        if is_shared and plan.workload not in yielded and not node.in_full_pod(plan.workload, name):
            sharing[plan] = wanted
        else:  # it competes with nobody, so it gets its demand, and keeps the preallocation that it has
            note_move(plan, name, max(wanted, min(levels.get(plan, 0), plan.facts.limits[name])))
    real = {plan: wanted for plan, wanted in sharing.items() if not plan.dry_run}
    if real != sharing:
        # Observed workloads are planned against copies of the others, so that a proposal moves no real limit.
        stand_ins = {
            Plan(plan.workload, plan.facts, plan.demands) if plan in real else plan: it
            for plan, it in sharing.items()
        }
        _share(node, name, stand_ins, {}, yielded, now)
    of_real = {plan: level for plan, level in levels.items() if plan in real}
    if real:
        _share(node, name, real, of_real, yielded, now)


def _return_temporary_limits(plan: Plan, now: float) -> None:
    """Even an observed workload really gives back its preallocation, and a loan or request that has ended."""
    facts = plan.facts
    ended = [
        name
        for name, account in facts.record.accounts.items()
        if name in facts.limits
        if account.preallocated or name in facts.requested or (account.borrowing and not facts.yields)
    ]
    proposed, plan.moves = plan.moves, {}
    for name in ended:
        if (wanted := attainable_demand(plan, name, now)) is not None:
            note_move(plan, name, wanted if name == WEIGHT else min(wanted, facts.limits[name]))
    plan.moves, plan.dry_run = plan.moves or proposed, not plan.moves


def _lend_idle_cpu(node: Node, plans: Sequence[Plan], now: float) -> None:
    """Set the CPU limits of borrowing jobs. Borrowed CPU is not allocated, so it is planned apart from the shares.

    Such a move waits until the job has no other move and no unanswered event.
    """
    for plan, loan in background.loans(node, plans, now).items():
        plan.demands[CPU_LIMIT] = loan
        busy = plan.moves or plan.facts.record.pending_event_id
        if not busy and (limit := attainable_demand(plan, CPU_LIMIT, now)) is not None:
            note_move(plan, CPU_LIMIT, limit)
    for plan in plans:
        if plan.facts.has_loan and not plan.facts.yields:
            plan.moves.pop(WEIGHT, None)  # the job gets its own weight only after it has stopped borrowing


def _demand(facts: Facts, name: str) -> Demand:
    """The demand for a limit, which during a pause is the present limit.

    A pause must not harm anybody, though. So a lender still gets its baseline back, a job that may no longer
    borrow gets its own CPU limit and weight, unused preallocation still yields to others, and a request ends.
    """
    found, account = demand(facts, name), facts.account(name)
    if facts.paused is None:
        return found
    if account.preallocated or name in facts.requested:
        return found._replace(limit=min(max(found.limit, account.baseline), facts.limits[name]))
    returns = account.lent_to or (facts.has_loan if name == CPU_LIMIT else account.borrowing and not facts.yields)
    return found._replace(limit=baseline_in_mode(facts, name) if returns else facts.limits[name])


def _share(
    node: Node,
    name: str,
    wanted: Mapping[Plan, int],
    levels: Mapping[Plan, int],
    yielded: Mapping[Workload, int],
    now: float,
) -> None:
    """Share one resource, and turn the shares into moves. What the holds have `yielded` counts as free."""
    free = node.unallocated(name, now, yielded)
    held = free - node.unallocated(name, now) if yielded else 0
    has = {plan: _allocated(plan, name, now) for plan in wanted}
    waiting, capacity = sorted(node.waiting(name, now)), free + sum(has.values())
    claims = dict(zip(wanted, _claims(node, name, capacity, wanted, now), strict=True))
    for turn, (plan, level) in enumerate(levels.items()):
        claims[plan] = replace(claims[plan], preallocation=level, turn=turn)
    if name == CPU_LIMIT and (cut := pinning.within_cpusets(node, claims)):
        note_pinned_lacks({plan: claims[plan] for plan in cut}, cut)
        claims, wanted = claims | cut, {**wanted, **{plan: min(wanted[plan], cut[plan].highest) for plan in cut}}
    amounts = [amount for _, amount in waiting]
    unused_margin = _unused_margin(node, name, capacity, claims.values(), amounts)
    capacity, free = capacity - unused_margin, free - unused_margin
    unallocated = free - held
    coming = _next_raises(node, wanted, now) if levels and name == MEMORY_LIMIT else {}
    shares = _attainable_shares(name, capacity, claims, amounts, max(coming.values(), default=0))
    needed = {one.name: min(shares[one.name], one.without_preallocation) for one in claims.values()}
    rising = _rising(node, name, claims, needed)
    for plan in rising:
        free -= max(0, needed[plan.facts.name] - has[plan])
        note_move(plan, name, needed[plan.facts.name], waits=free < held)
    shortfall = _shortfall(node, name, free, rising, waiting, now)
    for plan in wanted:
        share, plan.claims[name] = shares[plan.facts.name], claims[plan]
        if share < claims[plan].highest:
            plan.unmet[name] = claims[plan].highest
        if _decreases(plan, name, share, wanted[plan], shortfall):
            short = shortfall.awaited or shortfall.overdrawn or plan not in levels
            gainer = shortfall.gainer if short else max(coming, key=coming.__getitem__, default=None)
            if name == CPU_LIMIT and plan.pinned_with and name not in plan.unmet:
                gainer = plan.pinned_with[0]
            note_move(plan, name, share, gainer=gainer, for_lender=shortfall.for_lender)
    left = 0 if waiting else free - held
    preallocation.hand_out(node, name, {plan: shares[plan.facts.name] for plan in levels}, left)
    note_lacks(node, name, wanted, needed, capacity, now, yielded=yielded)
    gainers = {plan: (needed if plan in rising else shares)[plan.facts.name] for plan in (*rising, *levels)}
    if held and sum(max(0, share - has[plan]) for plan, share in gainers.items()) > unallocated:
        _note_unmet(name, gainers, rising)


def _note_unmet(name: str, shares: Mapping[Plan, int], rising: Collection[Plan]) -> None:
    """Report the shares that need held capacity, unless an action is yet to ask ResourceManager for them."""
    for plan, share in shares.items():
        was_denied = plan.workload.waits_for(name) or name in plan.workload.refusals
        if share > plan.facts.limits[name] and (was_denied or plan not in rising):
            plan.unmet.setdefault(name, share)


def _next_raises(node: Node, plans: Collection[Plan], now: float) -> dict[str, int]:
    demands = {plan.workload: plan.demands[MEMORY_LIMIT].limit for plan in plans}
    return next_raises(node, {plan.workload: plan.facts for plan in plans}, demands, now)


def _unused_margin(node: Node, name: str, capacity: int, claims: Collection[Claim], waiting: Sequence[int]) -> int:
    """The capacity above the node's ceiling that stays free.

    The node is filled only to its ceiling, which does not follow each change in the usage of containers without a
    limit. Claims that cannot wait may take more. But what the host needs goes only to what the user has asked for:
    baselines and manual actions.
    """
    urgent = sum(waiting) + sum(one.urgent(can_wait=KINDS[name].falls_freely) for one in claims)
    unowed = capacity - sum(max(one.floor, one.baseline, one.kept) for one in claims)
    for amount in waiting:
        unowed -= amount if amount <= unowed else 0
    return max(0, min(node.margin(name), capacity - urgent), min(node.kept_for_host(name), unowed))


def _allocated(plan: Plan, name: str, now: float) -> int:
    workload, facts = plan.workload, plan.facts
    differs = workload.actions or workload.stopped or facts.may_borrow or facts.has_loan
    return workload.allocated(name, now) if differs or facts.is_preallocated(name) else facts.limits[name]


def _rising(node: Node, name: str, claims: Mapping[Plan, Claim], shares: Mapping[str, int]) -> list[Plan]:
    """The workloads whose increase is worth an action: lenders first, then by priority.

    While a service searches, nobody is raised for headroom alone. The next step of the search would otherwise have
    to wait for those actions.
    """
    searching = any(
        one.search and it.facts.now - it.facts.record.searched_at < tuning.SETTLED_S for it, one in claims.items()
    )
    rising = []
    for plan, one in claims.items():
        limit, share = plan.facts.limits[name], shares[one.name]
        if plan.workload.waits_for(name):
            worth = True
        elif name == CPU_LIMIT and share > limit and not one.service and waits_for_calm(node, plan.facts):
            worth, plan.declined[name] = False, _UNTIL_CALM
        elif one.peak and limit >= max(one.idle, one.use, one.search):
            worth = not searching and (share == one.peak or share - limit > tuning.DEADBAND * one.peak)
        else:
            worth = _outside_deadband(plan, name, share)
        rising += [plan] if worth and share > limit else []
    return sorted(rising, key=lambda plan: (not plan.facts.account(name).lent_to, -plan.facts.policy.priority))


def _shortfall(
    node: Node, name: str, free: int, rising: Sequence[Plan], waiting: Sequence[tuple[str, int]], now: float
) -> _Shortfall:
    newest = node.workloads.get(node.newest or "")
    # If no container has just started, the capacity goes to the containers without a limit.
    by_usage = node.margin(name) and not (newest and now - newest.started_at < tuning.CALM_S)
    overtaken = 0
    if name == CPU_LIMIT and node.instant:
        # An action that the watcher has overtaken stays allocated for a while, although no limit has that CPU.
        has = {it: it.reported.state.actual for it in node.workloads.values() if it.actions and it.reported}
        taken = (it.limits(now)[name] - own.cpu_limit for it, own in has.items() if own and own.cpu_limit)
        overtaken = sum(max(0, cpu) for cpu in (node.unexplained.get(name, 0), *taken))
    return _Shortfall(
        awaited=bool(rising and free < 0) or any(amount > free for _, amount in waiting),
        overdrawn=free + overtaken < 0 and not node.follows_instant_change(name, now),
        gainer=rising[0].facts.name if rising else waiting[0][0] if waiting else None if by_usage else node.newest,
        for_lender=any(plan.facts.account(name).lent_to for plan in rising),
        is_left_to_watcher=bool(rising)
        and not waiting
        and all(awaits_watcher(node, plan.facts) for plan in rising),
    )


def _decreases(plan: Plan, name: str, share: int, wanted: int, shortfall: _Shortfall) -> bool:
    """Whether a limit goes down to its share: by its own demand, or because others need the capacity."""
    limit = plan.facts.limits[name]
    if plan.facts.is_left_to_node(name) and wanted >= limit and share >= memory_floor(plan.facts):
        return False  # the permit names the capacity that others are owed, and the agent makes room for it
    if plan.claims[name].watched and wanted >= limit and shortfall.is_left_to_watcher:
        return False
    return share < limit and (
        wanted < limit or shortfall.awaited or (shortfall.overdrawn and _outside_deadband(plan, name, share))
    )


def _attainable_shares(
    name: str, capacity: int, claims: Mapping[Plan, Claim], waiting: list[int], keep_free: int
) -> dict[str, int]:
    """The allocation without decreases that the kernel's rounding would swallow, such as 500m to 495m.

    An increase that counted on such a decrease would wait for it in vain.
    """
    shares = allocate(capacity, claims.values(), waiting, keep_free)
    stay = {
        plan: replace(one, floor=limit)
        for plan, one in claims.items()
        if shares[one.name] < (limit := plan.facts.limits[name])
        and KINDS[name].same(min(shares[one.name], one.without_preallocation), limit)
    }
    return _attainable_shares(name, capacity, {**claims, **stay}, waiting, keep_free) if stay else shares


def _claims(node: Node, name: str, capacity: int, wanted: Mapping[Plan, int], now: float) -> Iterator[Claim]:
    baseline = {plan: baseline_in_mode(plan.facts, name) for plan in wanted}
    owed = sum(
        max(0, min(baseline[it], wanted[it]) - it.facts.limits[name])
        for it in wanted
        if not is_idle_lender(it.facts)
    )
    # If the baselines alone exceed the node, nobody lends: ResourceManager would refuse to return the capacity.
    returnable = sum(baseline.values()) <= capacity
    watched = watches(node, now) if name == CPU_LIMIT else {}
    for plan in wanted:
        report, fresh = plan.workload.report, now - plan.workload.peak_at < PEAK_FRESH_S
        peak = report.peak if report is not None and fresh and returnable else None
        second, watch = comes_second(plan.workload), watched.get(plan.workload, Watch.NONE)
        found = claim(plan.facts, name, wanted[plan], peak=peak, owed=owed, second=second, watch=watch)
        found = replace(found, kept=max(found.kept, plan.workload.waits_for(name)))
        yield (
            replace(found, use=0, search=0, need=0, peak=0)
            if plan.workload.stopped and wanted[plan] <= plan.facts.limits[name]
            else found
        )


def _outside_deadband(plan: Plan, name: str, share: int) -> bool:
    """Whether a change is large enough for an action, or reaches the demand or the baseline exactly."""
    limit = plan.facts.limits[name]
    called_for = share in (plan.demands[name].limit, baseline_in_mode(plan.facts, name))
    may_prevent_kill = name == MEMORY_LIMIT and share > limit and plan.facts.record.pending_event_id is not None
    return called_for or may_prevent_kill or abs(share - limit) >= tuning.DEADBAND * limit
