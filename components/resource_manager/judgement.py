"""Applied → judged: compares the update result that ActionController reports with the desired state.

After a target was recorded, the outcome of an action is the verdict given here.
"""

from typing import Final

from components.common.component import Refusal
from components.resource_manager.drift import note_correction, repeat, try_later
from components.resource_manager.ending import close, confirm, end_reconcile, free, let_go, roll_back
from components.resource_manager.records import (
    ActionRow,
    Ended,
    ReconcileRecord,
    Stage,
    Stamp,
    WorkloadRecord,
    replace,
)
from components.resource_manager.turn import Turn
from schemas.enums import Reason, SyncState, UpdateResult, Verdict
from schemas.limits import Limits, difference, mismatches
from schemas.resources import ActualReply, ActualReport, credible

RETRYABLE: Final = frozenset(
    {
        Reason.RUNTIME_ERROR,
        Reason.RUNTIME_TIMEOUT,
        Reason.VERIFY_FAILED,
        Reason.PARTIAL,
        Reason.NODE_UNAVAILABLE,
        Reason.QUERY_FAILED,
        Reason.STORAGE_ERROR,
        Reason.OVERLOADED,
        Reason.EXPIRED,
    }
)
"""Failures that may pass by themselves. Refusals are not among them: the same question gets the same answer."""

LOST_AFTER_S: Final = 5.0
"""An attempt that is this late is sent again: ActionController lost it while it waited to retry."""


def report(turn: Turn, told: ActualReport) -> None:
    """Judge a report and answer with the verdict; RETRY, if this attempt failed and another may not."""
    record = turn.ledger.workloads.get((told.node, told.workload_id))
    if record is not None:
        record = _observe(turn, record, told)
    row = turn.ledger.row(told.action_id)
    if record is not None and record.reconcile and record.reconcile.action_id == told.action_id:
        judged = _judge_reconcile(turn, told, record, record.reconcile)
    elif row is not None:
        judged = _judge_action(turn, told, row)
    else:
        text = "this action is not in the ledger; what it did is judged by the next snapshot"
        unknown = ActionRow(told.action_id, told.node, told.workload_id, Stage.CLOSED, told.attempt)
        judged = close(turn, unknown, Ended(Verdict.FAILED, Reason.EXPIRED, text))
    record = turn.ledger.workloads.get((told.node, told.workload_id))
    turn.say(
        ActualReply(
            in_reply_to=told.id,
            wire=told.wire,
            sync_state=record.sync_state if record else SyncState.UNKNOWN,
            generation=record.generation if record else 0,
            desired=record.desired if record else None,
            **{"verdict": Verdict.RETRY, **vars(judged)},
        )
    )


def _observe(turn: Turn, record: WorkloadRecord, told: ActualReport) -> WorkloadRecord:
    """Take over what a report says is in force, if it is newer than what is known."""
    seen, stamp, fence = record, (told.boot_id, told.seq), turn.credible(told.fence)
    if told.actual is not None and turn.newer(record, stamp):
        seen = replace(seen, actual=told.actual, actual_known=True, stamp=stamp)
    if fence is not None and (record.fence is None or fence.key > record.fence.key):
        seen = replace(seen, fence=fence)
    if told.generation == record.generation and told.attempt > record.attempt:
        seen = replace(seen, attempt=told.attempt)
    if told.generation > record.generation and credible(told.generation, turn.now.epoch_ms):
        # This ledger is an old copy. The newer ledger that recorded this generation may have left no other trace.
        turn.ledger.doubt(record.key, told.generation)
    return record if seen is record else turn.keep(seen)


def _judge_action(turn: Turn, told: ActualReport, row: ActionRow) -> Ended | Refusal:
    """The result of an attempt. `Refusal` means RETRY; `Ended` carries the final verdict."""
    if row.ended is not None:
        return row.ended
    if told.attempt <= row.failed_attempt and row.reason is not None:
        return Refusal(row.reason, row.message)
    record = turn.ledger.workloads.get(row.key)
    if row.stage is not Stage.RECORDED or record is None:
        text = "its reservation has ended before anything was recorded"
        return close(turn, row, Ended(Verdict.FAILED, Reason.EXPIRED, text))
    if told.generation != row.generation:
        text = f"reported generation {told.generation}, recorded was {row.generation}"
        return Refusal(Reason.EXPIRED, text)
    failure = _failure_of(told, record.wished)
    if failure is None:
        confirm(turn, record, (told.boot_id, told.seq))
        return Ended(Verdict.SYNCHRONIZED)
    # Commands went to no other boot, which might have carried out what this one refused.
    one_boot = told.boot_id == row.boot_id == turn.node(row.node).boot_id
    row = replace(row, untouched=row.untouched and one_boot and told.written is False)
    remain = row.failures < turn.settings.action_controller.retries
    if failure.reason in RETRYABLE and remain and record.running and record.runtime_id == row.runtime_id:
        again = replace(row, failures=row.failures + 1, failed_attempt=told.attempt)
        turn.ledger.keep_row(replace(again, reason=failure.reason, message=failure.message))
        turn.lease(row.action_id)
        turn.keep(replace(record, reason=failure.reason, message=failure.message))
        return failure
    record = roll_back(turn, record, row, failure.reason, failure.message)
    if row.untouched:
        _forgo(turn, record, turn.ledger.row(row.action_id) or row, (told.boot_id, told.seq))
    return Ended(Verdict.FAILED, failure.reason, failure.message)


def _forgo(turn: Turn, record: WorkloadRecord, row: ActionRow, stamp: Stamp) -> None:
    """Skip the rollback of an update refused before any write. The agent's fence or boot_id stops late copies.

    Limits that nobody had asked for before are left to whoever set them. Other desired limits are sent as usual if
    they are not confirmed yet or not in force.
    """
    record = let_go(turn, record, row.added)
    if record.desired is None:
        free(turn, row)
    elif row.settled and record.stamp == stamp and not record.wrong:
        confirm(turn, record, stamp)


def _failure_of(told: ActualReport, desired: Limits) -> Refusal | None:
    """What is wrong with a reported result; None: the kernel shows the desired state."""
    if told.result is not UpdateResult.SUCCESS:
        fallback = Reason.PARTIAL if told.result is UpdateResult.PARTIAL else Reason.RUNTIME_ERROR
        return Refusal(told.reason or fallback, told.message or told.result.lower())
    if told.actual is None:
        return Refusal(Reason.QUERY_FAILED, "what is in force could not be read")
    wrong = mismatches(desired, told.actual)
    return Refusal(Reason.VERIFY_FAILED, difference(desired, told.actual, wrong)) if wrong else None


def _judge_reconcile(
    turn: Turn, told: ActualReport, record: WorkloadRecord, under_way: ReconcileRecord
) -> Ended | Refusal:
    if record.desired is None or told.generation != record.generation:
        superseded = Ended(Verdict.FAILED, Reason.SUPERSEDED, "another state is desired by now")
        end_reconcile(turn, record, superseded)
        return superseded
    failure = _failure_of(told, record.desired)
    if failure is None:
        note_correction(turn, record, under_way.corrects)
        record = end_reconcile(turn, record, Ended(Verdict.SYNCHRONIZED))
        confirm(turn, record, (told.boot_id, told.seq))
        return Ended(Verdict.SYNCHRONIZED)
    if told.attempt < under_way.attempt:
        return failure
    remain = under_way.failures < turn.settings.action_controller.retries
    ends_it = failure.reason is Reason.EXPIRED or failure.reason not in RETRYABLE
    if remain and not ends_it and record.runtime_id == under_way.runtime_id:
        again = replace(under_way, failures=under_way.failures + 1, attempt=told.attempt + 1)
        settings = turn.settings.action_controller
        patience = settings.retry_interval_s + settings.deadline_ms / 1000 + LOST_AFTER_S
        repeat(turn, turn.keep(replace(record, reconcile=again)), first_s=patience)
        return failure
    ended = Ended(Verdict.FAILED, failure.reason, failure.message)
    try_later(turn, end_reconcile(turn, record, ended), failure)
    return ended
