"""The limits that an agent has changed within its permit. They become desired, and never become a baseline."""

from typing import Final

from components.resource_manager.records import ActionRow, SyncEvent, WorkloadRecord, equal_part, replace
from components.resource_manager.store.unit_of_work import UnitOfWork
from schemas.limits import ROOMS, Limits, mismatches
from schemas.resources import ActualReport

SETTLES_S: Final = 0.5
"""Podman is told of instant changes only after this long without another one.

A peak takes several raises in a row. A call in between would write a limit that the container has just passed.
"""


def unrecorded_in(actual: Limits | None, instant: Limits | None) -> Limits | None:
    """The instant changes that an agent's report names, as far as the report shows them in force."""
    return equal_part(instant and instant.only(ROOMS), actual)


def unrecorded_after_update(record: WorkloadRecord, report: ActualReport) -> Limits | None:
    """An older ActionController drops `instant`, so a known change that is not desired yet stays unrecorded."""
    known = (record.unrecorded or Limits()).unlike(record.desired_limits)
    return unrecorded_in(report.actual, known.merged(report.instant or Limits()))


def why_overtaken(row: ActionRow, record: WorkloadRecord) -> str | None:
    """Why an instant change defeats an action; None: it does not. A raise is content with a higher limit."""
    for name, value in (record.unrecorded or Limits()).numbers.items():
        target, kind = row.target.number(name), ROOMS[name]
        if target and not kind.same(target, value) and not (row.rollback.number(name) or 0) <= target < value:
            return (
                f"the agent has meanwhile changed {name} of {record.name} to {kind.show(value)} within its permit"
            )
    return None


def as_owner_left(
    record: WorkloadRecord, actual: Limits, instant: Limits | None, created: Limits | None
) -> Limits:
    """The limits in force, with the values from before in place of the instant changes."""
    if instant is None:
        return actual
    known = {name: baseline.value for name, baseline in (record.baselines or {}).items()} | record.left_in_force
    return actual.merged((created or Limits()).merged(Limits.model_validate(known)).only(instant.by_name))


def values_before(record: WorkloadRecord) -> Limits | None:
    """What the limits with an unrecorded instant change were before it; None: there is no such change."""
    if record.unrecorded is None:
        return None
    before = as_owner_left(record, record.unrecorded, record.unrecorded, record.created_with)
    return before.merged(record.synchronized or Limits()).only(record.unrecorded.by_name)


def is_due(record: WorkloadRecord) -> bool:
    """Whether a workload has an instant change to record. Its owner may have disabled it since."""
    return record.unrecorded is not None and not (record.policy is not None and record.policy.untouchable)


def record_changes(work: UnitOfWork, record: WorkloadRecord) -> WorkloadRecord:
    """Make the unrecorded instant changes desired, under a new generation. A reconcile then tells Podman.

    They need no grant, because the permit was one. They are never rolled back, because that could kill.
    """
    if (changes := record.unrecorded) is None:
        return record
    desired_mib, is_new_run = record.desired_limits.memory_limit or 0, record.confirmed_start != record.start
    if is_new_run and (changes.memory_limit or desired_mib) < desired_mib:
        # A restart has lost the desired memory limit. The reconcile that restores it also covers this raise.
        changes = changes.only(changes.by_name.keys() - {"memory_limit"})
        if changes.empty:
            return record
    new = mismatches(changes, record.desired_limits)
    if not new and record.confirmed_generation < record.generation:
        return record
    settles_s = SETTLES_S if new else 0.0
    work.live.retry_at[record.key] = max(work.now.monotonic + settles_s, work.live.retry_at.get(record.key, 0.0))
    names = frozenset(changes.by_name)
    recorded = replace(
        record,
        desired=record.desired_limits.merged(changes),
        instant=(record.instant or Limits()).merged(changes),
        generation=work.ledger.next_generation(record),
        unlimited=record.unlimited - names,
        restoring=record.restoring - names,
        attempt=0,
    )
    return work.save(recorded, SyncEvent.RECORDED)
