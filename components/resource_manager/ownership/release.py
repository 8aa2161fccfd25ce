"""Ends piriscale's management of a container when its owner asks for that, by `piriscale release` or a label."""

from components.resource_manager import floors
from components.resource_manager.baselines import set_by_owner
from components.resource_manager.completion import cancel_open_work, free_reservation, release
from components.resource_manager.records import Key, Stage, WorkloadRecord, replace
from components.resource_manager.store.unit_of_work import UnitOfWork
from components.resource_manager.store.volatile import StatusQuery
from schemas.enums import SyncState
from schemas.limits import ROOMS, SCALED
from schemas.messages.node import Deployment


def release_on_request(work: UnitOfWork, key: Key) -> None:
    """Release a workload whose retained state was deleted, if that is possible now. Publish its state again."""
    record = work.ledger.workloads.get(key)
    if record is None or record.dormant:
        return
    if record.managed and key not in work.live.cleared and _may_release(work, record):
        for row in work.ledger.active_rows(key):
            free_reservation(work, row)
        text = f"it keeps its limits, but the desired ones ({record.desired}) are no longer enforced"
        work.notice(*key, f"released by `piriscale release` or another MQTT client: {text}")
        record = release(work, _leave_to_owner(record, work.now.epoch_ms))
    work.publish(record if key in work.live.cleared else replace(record, removed=None))


def _may_release(work: UnitOfWork, record: WorkloadRecord) -> bool:
    """Return whether nothing is under way. An open correction may still be written, so it keeps its capacity.

    Rows that wait for a refused rollback do not count, because they could wait for ever.
    """
    is_retried = record.key in work.live.retry_at
    # A restart forgets the retries. The agent's next report of a container that is not busy takes their place.
    awaits_report = record.busy or (StatusQuery.ALL, record.node) in work.live.requests
    is_judged_again = is_retried or (awaits_report and record.sync_state is not SyncState.SYNCHRONIZED)
    if record.reconcile is not None or (is_judged_again and _may_have_been_written(work, record)):
        return False
    rows = work.ledger.active_rows(record.key)
    return not rows or (is_retried and all(row.stage is Stage.ROLLING_BACK for row in rows))


def _may_have_been_written(work: UnitOfWork, record: WorkloadRecord) -> bool:
    """Return whether a correction has ended without the agent's result, which the next one will bring.

    The limits in force may then be higher than the last known ones, which are all that counts after a release.
    """
    is_answered = record.fence is not None and record.fence.key >= (record.generation, record.attempt)
    can_be_asked = record.running and work.agent(record.node).reachable
    return record.attempt > 0 and can_be_asked and (record.busy or not is_answered)


def _leave_to_owner(record: WorkloadRecord, now_ms: int) -> WorkloadRecord:
    """Make the limits in force the baselines, except preallocation and what a request or a loan has given."""
    known = record.baselines or {}
    desired = record.desired_limits.only(SCALED).numbers
    temporary = {}
    for name, value in desired.items():
        if name not in known or name in record.mismatched:
            continue
        is_temporary = known[name].temporary or name in record.floors
        if is_temporary and (name not in ROOMS or value > known[name].value):
            temporary[name] = value
    released = desired.keys() - temporary.keys()
    record = set_by_owner(record, record.in_force.only(released & known.keys()), now_ms)
    record = set_by_owner(record, record.in_force.only(released - known.keys()), now_ms, assumed=True)
    return replace(floors.ended(record, temporary), left_in_force=record.left_in_force | temporary)


def release_if_barred(work: UnitOfWork, record: WorkloadRecord, deployment: Deployment | None) -> WorkloadRecord:
    """Drop the desired limits of a container whose label forbids a change, or of a pod's infra container.

    The agent refuses every update of an infra container, even a rollback.
    """
    if record.managed and record.policy is not None and record.policy.untouchable:
        why = record.policy.refusal(record.name)
    elif record.managed and deployment is not None and deployment.tool == "pause":
        why = f"{record.name} is the infra container of a pod; scale the containers in it"
    else:
        return record
    text = f"{why}; the desired limits ({record.desired}) were dropped"
    work.notice(*record.key, text)
    record = cancel_open_work(work, record, text)
    record = release(work, record)
    return work.save(replace(record, message=text))
