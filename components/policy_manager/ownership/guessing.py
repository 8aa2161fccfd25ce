"""Guesses the baselines that ResourceManager does not know. Pure.

That is needed for stored limits without a baseline, and after the ledger was lost together with the retained
states. A guess can be wrong, because an owner may choose the very number that piriscale had set.
"""

from dataclasses import replace

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.headroom import Headroom, Peak
from components.policy_manager.inputs.record import CPU_LIMIT, WEIGHT, Account, Record
from components.policy_manager.inputs.reported import Reported
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.rules import preallocation
from schemas.allocation import WorkloadDemand
from schemas.enums import CauseType
from schemas.limits import KINDS, ROOMS, Amount, Limits, is_lowest_weight, rooms
from schemas.node import ContainerReport


def is_set_by_hand(reported: Reported, name: str) -> bool:
    """Whether a manual action has set a limit that has no account. Nobody else would have made it desired."""
    return name in reported.desired


def surviving_account(record: Record, reported: Reported, name: str, limit: int) -> Account | None:
    """The account of a limit that is `limit` now; None: somebody else has set it, and it is the new baseline.

    That is assumed if the limit differs from what piriscale set. It also holds after `piriscale release`, except
    for borrowed CPU and preallocation.
    """
    account, managed = record.accounts[name], name in reported.desired
    if limit and managed and reported.state.generation == record.generation:
        # PolicyManager's own action set this limit, even if a stale state showed another value meanwhile.
        return replace(account, given=limit)
    released = account.cause and not managed and not account.temporary
    return account if KINDS[name].same(account.given, limit) and not released else None


def restored(old: Account | None, limit: int) -> Account:
    """The account after `piriscale restore` has set a limit, as if PolicyManager had done so itself."""
    old = old or Account(baseline=limit, given=limit, need=limit)
    return Account(
        baseline=old.baseline,
        revision=old.revision,
        by_hand=old.by_hand,
        given=limit,
        need=max(old.baseline, min(old.need, limit)),
        cause=CauseType.RESTORE,
        preallocated=old.preallocated and limit > old.baseline,
    )


def with_open_actions(record: Record, previous_owner: Workload, report: ContainerReport) -> Record:
    """The record of a renamed container, with the limits that its open actions have already applied.

    The final status of those actions will be reported under the old name, so it would not reach this record.
    A limit that equals its baseline does not prove that an action was applied, because a restart also resets the
    limit. Such an action is ignored. If it was applied after all, the limit is correctly taken as the baseline.
    """
    for action in previous_owner.actions.values():
        for name, limit in action.target.numbers.items():
            account = record.accounts.get(name)
            if account and report.actual is not None and report.actual.number(name) == limit != account.baseline:
                record = record.with_accounts(**{name: replace(account, given=limit, cause=action.cause.type)})
    return record


def from_plan(retained: WorkloadDemand, at: float) -> Record:
    """The record that a retained plan implies, for a journal that was lost.

    A limit above its baseline later steps back as usual. A limit below its baseline is treated as lent, so it is
    restored at once.
    """
    baseline, given = retained.baseline.numbers, retained.given.numbers
    needed = given | (retained.without_request or Limits()).numbers
    preallocated = rooms(retained.preallocated or Amount())
    accounts = {
        name: Account(
            baseline=baseline[name],
            revision=(retained.baseline_revisions or {}).get(name, 0),
            given=given[name],
            need=max(baseline[name], needed[name] - preallocated.get(name, 0)),
            why="it was raised earlier",
            cause=CauseType.PERF if given[name] > baseline[name] else CauseType.LEND,
            lent_to=retained.workload_id if given[name] < baseline[name] and name in ROOMS else None,
            preallocated=bool(preallocated.get(name)),
        )
        for name in baseline.keys() & given.keys()
        if baseline[name] != given[name]
    }
    peaks = (Peak(at, retained.peak_need),) if retained.peak_need else ()
    headroom = Headroom(program="", baseline=retained.baseline.cpu_limit or 0, peaks=peaks) if peaks else None
    return Record(accounts=accounts, headroom=headroom, recovered_at=at, needed_baseline_at=at)


def with_leftovers(facts: Facts, reported: Reported, own: Limits, stored: Record) -> Record:
    """The record with an account for borrowed CPU or preallocation that every component has forgotten.

    That happens when `up --temporary` is killed. `own` has the limits that the container was created with. Only
    limits that an owner would hardly choose are recognized: the lowest weight on a background job, and exactly the
    target of preallocation. An observed workload gets no account, because a wrong guess would change its limits.
    An account that is not `stored` yet is replaced, since it takes such a limit for a raise that was needed.
    """
    if facts.policy.observe:
        return facts.record
    baselines = {WEIGHT: facts.default_weight, **own.numbers}
    known = {name for name, baseline in reported.baselines.items() if not baseline.assumed}
    yielded = facts.policy.background and is_lowest_weight(facts.limits.get(WEIGHT))
    yielded = yielded and not is_lowest_weight(baselines[WEIGHT])
    found = {}
    for name in (facts.limits.keys() & baselines.keys()) - known - stored.accounts.keys():
        baseline, limit = baselines[name], facts.limits[name]
        account = Account(baseline=baseline, given=limit, need=baseline)
        if yielded and (name == WEIGHT or (name == CPU_LIMIT and limit > baseline)):
            found[name] = replace(account, cause=CauseType.LEND)
        elif name in facts.preallocates and limit > baseline:
            baseline = account.baseline_under(facts.policy.baseline.number(name))
            before = replace(facts, record=Record(), unchanged={}, limits={**facts.limits, name: baseline})
            if KINDS[name].same(preallocation.target(before, name), limit):
                found[name] = replace(account, cause=CauseType.RESTORE, preallocated=True)
    return facts.record.with_accounts(**found) if found else facts.record
