"""Background jobs first get the lowest weight, and then a CPU limit as high as the others leave idle. Pure.

This slow loop only keeps the `reserved` share of the node free on average. The lowest weight protects the
services. Where that is not enough, the watcher lowers the job's limit, and also gives it back. ResourceManager
checks that the weight really counts against the services. Until it agrees, the job is treated as an ordinary one.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace

from components.policy_manager.allocation.allocate import Claim, allocate
from components.policy_manager.allocation.plan import Plan
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import CPU_LIMIT, WEIGHT, Record
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.measurement import tuning
from components.policy_manager.measurement.usage import MovingMean, Usage
from components.policy_manager.rules.demand import BORROWS, Demand, ceiling, demand
from schemas.enums import CauseType, Reason
from schemas.limits import is_lowest_weight


def why_not_yielding(job: Workload, facts: Facts) -> str | None:
    """Why a workload of the class background keeps its weight; None: it gets the lowest."""
    if job.serves is not None:
        return f"the service {job.serves.name} depends on it"
    if job.labels is not None and job.labels.untouchable:
        return job.labels.refusal(job.name)
    if WEIGHT not in facts.limits:
        return "its CPU weight is not known"
    if (starvation := facts.record.starvation) is not None and starvation.lasts:
        remedy = "Give each busy container a CPU limit" if starvation.by else "Reduce that load"
        return f"{starvation}, so it keeps its own weight until the node has room. {remedy}"
    if is_lowest_weight(facts.limits[WEIGHT]):
        return None
    if facts.policy.observe or facts.paused:
        return f"automatic scaling is paused {facts.paused}" if facts.paused else "it is only observed"
    if (weight := facts.account(WEIGHT)).by_hand and not is_lowest_weight(weight.baseline):
        return f"its weight was set by hand; run `piriscale release {job.name}`"
    refused = job.refusals.get(WEIGHT)
    lasts = refused and refused.reason is Reason.UNSUPPORTED and facts.now < refused.retry_at
    return refused.text.removeprefix(f"{refused.reason}: ") if refused and lasts else None


def why_not_borrowing(job: Workload, facts: Facts) -> str | None:
    """Why a running workload of the class background is an ordinary job; None: it is not."""
    if not facts.policy.background or job.reported is None or job.reported.state.actual is None:
        return None
    unanswered = "ResourceManager has not agreed; it must run, and be allowed to read scaling/demand"
    refusal = None if facts.may_borrow else job.reported.state.not_borrowing or unanswered
    return why_not_yielding(job, facts) or refusal


def drop_need(facts: Facts) -> Record:
    """The record in which a borrowing job needs only its baseline. Its earlier extra now counts as borrowed."""
    if not facts.has_loan or (account := facts.record.accounts.get(CPU_LIMIT)) is None:
        return facts.record
    cause = CauseType.LEND if account.given > account.baseline else account.cause
    account = replace(account, need=account.baseline, with_spare=0, why="", cause=cause, preallocated=False)
    return replace(facts.record.with_accounts(cpu_limit=account), search=None)


def use_of_others(
    node: Node, involved: Mapping[Workload, Facts], now: float
) -> dict[frozenset[int] | None, MovingMean]:
    """The mean millicores that all but the borrowers use in each part of the node; empty: nobody borrows."""
    if not (borrowers := {one for one, facts in involved.items() if facts.borrows}):
        return {}
    means = {}
    for part, (_, members) in node.parts().items():
        used = sum(_use(one) for one in members if one not in borrowers)
        earlier = node.use_of_others.get(part) or MovingMean(now, now, used)
        means[part] = earlier.with_value(used, now, tuning.IDLE_MEAN_S)
    return means


def loans(node: Node, plans: Iterable[Plan], now: float) -> dict[Plan, Demand]:
    """The CPU limit of each job that borrows. The jobs share the idle CPU of their processors by priority."""
    claims = {plan: _claim(plan) for plan in plans if plan.facts.borrows}
    if not node.use_of_others:
        return {plan: Demand(plan.facts.limits[CPU_LIMIT], CauseType.LEND, BORROWS) for plan in claims}
    shares, steps = dict[str, int](), dict[Plan, float]()
    for part, (size, members) in node.parts().items():
        inside = [plan for plan in claims if plan.workload in members]
        shares |= allocate(size - round(node.use_of_others[part].value), [claims[plan] for plan in inside])
        for plan in inside:
            claims[plan] = claims[plan].at_most(shares[plan.facts.name])
            steps.setdefault(plan, tuning.LOAN_DEADBAND * size / len(inside))
    period_s = tuning.LOAN_PERIOD_S if node.services_are_calm(now) else tuning.BUSY_LOAN_PERIOD_S
    return {
        plan: Demand(
            _limit(plan, shares[plan.facts.name], steps[plan], period_s),
            CauseType.LEND,
            "it does not run" if plan.workload.stopped else BORROWS,
        )
        for plan in claims
    }


def _use(workload: Workload) -> int:
    """A short sample of a burst can exceed the limit. As the first value of the mean, it would count for long."""
    if not (workload.sample and workload.reported) or workload.stopped:
        return 0
    used = workload.sample.usage.cpu
    return min(used, workload.sample.limits.cpu_limit or used)


def _bounds(facts: Facts) -> tuple[int, int]:
    """A job's lowest and highest limit. Its threads are no bound: borrowed CPU that stays unused costs nothing."""
    facts = replace(facts, usage=Usage())
    return demand(facts, CPU_LIMIT).limit, ceiling(facts, CPU_LIMIT).limit


def _claim(plan: Plan) -> Claim:
    """A job that its limit holds back asks for as much as it may have. Any other job asks for its usage."""
    facts, sample, used = plan.facts, plan.workload.sample, _use(plan.workload)
    least, most = _bounds(facts)
    is_short = used and sample and (used == sample.limits.cpu_limit or facts.signs.cpu_in(sample).throttled)
    wanted = most if is_short else round(used * tuning.MARGIN)
    return Claim(name=facts.name, priority=facts.policy.priority, floor=min(least, wanted), need=min(most, wanted))


def _limit(plan: Plan, share: int, step: float, period_s: float) -> int:
    """The job's next limit. It follows the share only if that would change the job's usage by `step` or more."""
    facts, job, limit = plan.facts, plan.workload, plan.facts.limits[CPU_LIMIT]
    least, most = _bounds(facts)
    if facts.paused or facts.policy.observe:
        return min(limit, most) if facts.policy_at_risk else limit
    if job.stopped and job.reported:  # its next run starts with its own weight, so it must not borrow
        return least if facts.now - job.reported.at >= tuning.SETTLED_S else limit
    may_change = limit <= least or facts.now - facts.record.borrowed_at >= period_s
    if (moved_at := facts.account(CPU_LIMIT).instant_at) and moved_at > facts.record.ended_at:
        may_change = facts.now - moved_at >= tuning.BUSY_LOAN_PERIOD_S  # the watcher may not be done with it
    matters = share >= min(most, limit + step) or share <= min(limit, _use(job)) - step
    return min(most, max(least, share if may_change and matters else limit))
