"""What the chain may take from the services whose CPU the watcher moves. Pure.

These services do not compete here. One is lowered for another only when a degradation has led to an action, and
then it gives only unused CPU, as it would to a manual action.
"""

import math
from dataclasses import replace
from enum import Enum, auto

from components.policy_manager.allocation.shares import Claim
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import CPU_LIMIT, Record
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.measurement import tuning
from components.policy_manager.rules.demand import baseline_in_mode
from components.policy_manager.rules.refusals import in_force
from schemas.enums import CauseType


class Watch(Enum):
    """Whether the watcher divides the CPU for a service."""

    NONE = auto()
    MOVING = auto()
    """It does, and some service of the node is short, or was moved within the last seconds."""
    REFUSING = auto()
    """It has just refused a raise, so it has taken all that these services can give to each other."""
    CALM = auto()


def watches(node: Node, now: float) -> dict[Workload, Watch]:
    """The services that the watcher raises, unless one would need CPU that only the chain can take."""
    raised = {one for one in node.workloads.values() if node.moves_cpu(one)}
    holders = (one for one in node.workloads.values() if _only_chain_lowers(node, one))
    lowest = min((one.priority for one in holders), default=math.inf)
    is_moving = any(one.record.search or _has_just_moved(one.record, now) for one in raised)
    is_refusing = any(one.record.search and in_force(node, one, now, CPU_LIMIT) for one in raised)
    watch = Watch.REFUSING if is_refusing else Watch.MOVING if is_moving else Watch.CALM
    return {one: watch for one in raised if one.record.search is None or one.priority < lowest}


def _only_chain_lowers(node: Node, workload: Workload) -> bool:
    account, bounds = workload.record.accounts.get(CPU_LIMIT), node.confirmed(workload)
    has_extra = account is not None and account.given > account.baseline and workload.runs
    return has_extra and workload.is_service and workload.policy.reclaim and not (bounds and bounds.cpu)


def awaits_watcher(node: Node, facts: Facts) -> bool:
    """Whether the watcher is about to make a service's first raise, and to take what that needs from the others.

    The gate opens with the event, and the permit then arrives sooner than an action could lower a neighbour.
    Beside a lender, the event first waits for the lender's report. A raise in that time would get no verdict.
    """
    record, has_lender = facts.record, any(one.policy.lend and one.reported for one in node.workloads.values())
    is_first = record.search is not None and facts.limits.get(CPU_LIMIT) == record.search.from_limit
    is_new = facts.now - record.searched_at < tuning.MEAN_S
    is_followed = facts.saturated and facts.now - facts.running_since >= tuning.STARTUP_WORK_S
    is_permitted = facts.service and facts.policy.instant and not facts.waits_for_metric
    return is_first and is_new and is_followed and is_permitted and not has_lender


def waits_for_calm(node: Node, job: Facts) -> bool:
    """Whether a job that has given CPU gets none back yet. The services would only take it again."""
    account = job.account(CPU_LIMIT)
    if account.cause is not CauseType.RESTORE or job.limits[CPU_LIMIT] < baseline_in_mode(job, CPU_LIMIT):
        return False
    # Its own decrease can be reported before the raise that it has paid for.
    return _has_just_moved(job.record, job.now) or not node.services_are_calm(job.now)


def left_to_watcher(facts: Facts, claim: Claim, watch: Watch) -> Claim:
    """The watcher divides the CPU that services use. So this one asks only for what nobody needs at present.

    While its limit moves, it gives unused CPU only to baselines, manual actions and first raises. Jobs get its
    spare when all services are calm, and if that is worth a scaling.
    """
    limit, newest = claim.spare, facts.cpu_use(tuning.SATURATED_S)
    used = limit if newest is None or facts.saturated else max(newest.used, facts.usage.cpu.use)
    is_moving = facts.record.search is not None or _has_just_moved(facts.record, facts.now)
    has_spare = watch is Watch.CALM and claim.peak * tuning.MARGIN <= limit
    return replace(
        claim,
        watched=True,
        use=limit if facts.cpu_short or watch is Watch.REFUSING else min(limit, round(used * tuning.MARGIN)),
        bare_use=limit if watch is Watch.REFUSING else math.ceil(used),
        busy=round(used * tuning.BUSY_MARGIN),
        search=claim.search if claim.search > facts.limits[CPU_LIMIT] else 0,
        need=limit if is_moving else claim.need,
        peak=claim.peak if has_spare else max(claim.peak, limit),
    )


def _has_just_moved(record: Record, now: float) -> bool:
    account = record.accounts.get(CPU_LIMIT)
    return account is not None and account.instant_at is not None and now - account.instant_at < tuning.CALM_S
