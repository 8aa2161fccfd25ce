"""Keeps a workload's accounts in step with the baselines that ResourceManager publishes. Pure.

An account is valid as long as its revision is the baseline's. When the revision changes, the owner has set the
limit again, and the account ends even if all numbers are the same as before.
"""

from dataclasses import replace
from functools import partial

from components.policy_manager.inputs.record import CPU_LIMIT, WEIGHT, Account, Record
from components.policy_manager.inputs.reported import Reported
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.ownership import guessing
from components.policy_manager.rules import instant
from schemas.enums import CauseType, SyncState
from schemas.limits import KINDS, ROOMS, is_lowest_weight
from schemas.resources import Baseline


def valid_record(workload: Workload, now: float) -> Record:
    """The record without the accounts that the owner has ended, and with one for each limit that piriscale set.

    The stored record is not changed here, because the reported state may be stale.
    """
    record, reported = workload.record, workload.reported
    if not record.container and workload.report is not None:
        record = replace(record, container=workload.report.runtime_id)
    if reported is None or workload.record_prevails(now) or 0 < reported.state.generation < record.generation:
        return record
    if not (limits := workload.limits(now)):
        return record
    kept = {name: _surviving_account(workload, reported, name, limits.get(name, 0)) for name in record.accounts}
    record = record.without({name for name, account in kept.items() if account is None})
    accounts = {name: account for name, account in kept.items() if account is not None}
    missing = reported.off_baseline - accounts.keys()
    if _is_changing(workload, reported):
        missing &= reported.instant.keys()
    accounts |= {name: _rebuilt(workload, reported, name) for name in missing}
    if accounts.keys() - record.accounts.keys():  # the first step back waits as it does after a raise
        record = replace(record, stepped_at=max(record.stepped_at, reported.at))
    accounts = {name: _with_policy_baseline(workload, name, account) for name, account in accounts.items()}
    record = record if accounts == record.accounts else replace(record, accounts=accounts)
    in_force = {name: limit for name, limit in reported.instant.items() if limits.get(name) == limit}
    return instant.follow(record, in_force, reported.at, may_borrow=reported.state.cpu_baseline is not None)


def must_store(workload: Workload, valid: Record) -> bool:
    """Whether the valid record has a new account, instant change or request, or a stored account is outdated."""
    stored, baselines = workload.record.accounts, workload.reported.baselines if workload.reported else {}
    known = ((name, baseline) for name, baseline in baselines.items() if name in stored and not baseline.assumed)
    is_new = any(
        name not in stored or stored[name].instant_at != one.instant_at for name, one in valid.accounts.items()
    )
    requested = (
        stored.keys() & valid.accounts.keys() & (workload.reported.requested if workload.reported else set())
    )
    is_new = is_new or any(stored[name].given != valid.accounts[name].given for name in requested)
    return is_new or any(stored[name].revision != baseline.revision for name, baseline in known)


def unchanged_accounts(workload: Workload, now: float) -> dict[str, Account]:
    """For each limit, the account that it has as long as piriscale has not changed it."""
    if (reported := workload.reported) is None:
        return {}
    accounts = {}
    for name, limit in workload.limits(now).items():
        baseline = reported.baselines.get(name)
        account_of = partial(Account, baseline=limit, given=limit, need=limit)
        if baseline is not None and KINDS[name].same(baseline.value, limit):
            account = account_of(revision=baseline.revision, by_hand=bool(baseline.manual))
        elif baseline is not None and baseline.value < limit and name not in reported.desired:
            # While an action is open, ResourceManager does not say yet whether this is an instant raise.
            account = account_of(baseline=baseline.value, revision=baseline.revision)
        else:
            account = account_of(by_hand=guessing.is_set_by_hand(reported, name))
        accounts[name] = _with_policy_baseline(workload, name, account)
    return accounts


def _is_changing(workload: Workload, reported: Reported) -> bool:
    """Whether an action is open. Its target is desired already, but a manual one is not the baseline yet."""
    return bool(workload.actions) or reported.state.sync_state in (SyncState.PENDING, SyncState.APPLYING)


def _surviving_account(workload: Workload, reported: Reported, name: str, limit: int) -> Account | None:
    """The stored account of a limit that is `limit` now; None: it has ended."""
    account, baseline = workload.record.accounts[name], reported.baselines.get(name)
    if baseline is None and name in reported.instant:
        return account
    if baseline is None or not _follows(workload, name, account, baseline):
        is_unknown = baseline is None or baseline.assumed
        return guessing.surviving_account(workload.record, reported, name, limit) if is_unknown else None
    account = replace(account, revision=baseline.revision, by_hand=bool(baseline.manual))
    if KINDS[name].same(account.given, limit) or name in reported.instant or _is_changing(workload, reported):
        return account
    if name not in reported.off_baseline:
        return None
    if name in reported.requested:  # an earlier need stays, and the limit returns to that
        return replace(account, given=limit, cause=CauseType.RESTORE, lent_to=None, instant_at=None)
    # An action that is not PolicyManager's has moved the limit, but has set no baseline.
    rebuilt = _rebuilt(workload, reported, name)
    return replace(rebuilt, need=max(rebuilt.need, account.need)) if limit > account.given else rebuilt


def _follows(workload: Workload, name: str, account: Account, baseline: Baseline) -> bool:
    """Whether an account belongs to this baseline. Where either is a guess, only the numbers can be compared."""
    if account.revision and not baseline.assumed:
        return account.revision == baseline.revision
    of_policy = None if baseline.manual else workload.policy.baseline.number(name)
    agrees = KINDS[name].same(baseline.value, account.baseline) or account.baseline == of_policy
    return account.revision == baseline.revision or agrees


def _rebuilt(workload: Workload, reported: Reported, name: str) -> Account:
    """The account of a limit that piriscale has set, but that PolicyManager has no record of.

    A limit above its baseline later steps back as usual, or returns when its request ends. A limit below its
    baseline is treated as lent, so it is restored at once.
    """
    baseline, limit = reported.baselines[name], reported.limits[name]
    value, by_hand = baseline.value, bool(baseline.manual)
    account = Account(baseline=value, revision=baseline.revision, by_hand=by_hand, given=limit, need=value)
    of_policy = account.baseline_under(workload.policy.baseline.number(name))
    if name in reported.instant:  # `instant.follow` takes it from the baseline to the limit
        return replace(account, baseline=of_policy, need=of_policy, given=value)
    if limit < min(value, of_policy):
        return replace(account, cause=CauseType.LEND, lent_to=workload.name if name in ROOMS else None)
    if name in reported.requested:
        return replace(account, cause=CauseType.RESTORE)
    if baseline.temporary and name == CPU_LIMIT and is_lowest_weight(reported.limits.get(WEIGHT)):
        return replace(account, cause=CauseType.LEND)
    account = replace(account, baseline=of_policy, need=of_policy)
    if baseline.temporary and name in ROOMS:
        return replace(account, cause=CauseType.RESTORE, preallocated=limit > of_policy)
    return replace(account, cause=CauseType.PERF, need=max(of_policy, limit), why="it was raised earlier")


def _with_policy_baseline(workload: Workload, name: str, account: Account) -> Account:
    """Preallocation is a raise, so it brings the policy's `baseline` into force as a raise for a need does."""
    baseline = account.baseline_under(workload.policy.baseline.number(name))
    if baseline == account.baseline or workload.policy.observe or name not in workload.preallocates:
        return account
    need = baseline if account.need == account.baseline else max(account.need, baseline)
    return replace(account, baseline=baseline, need=need)
