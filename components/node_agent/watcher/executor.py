"""Makes the writes that the scheduler has decided. Nothing else in the watcher changes a limit or a brake."""

from collections.abc import Iterable, Mapping
from contextlib import suppress

from components.node_agent.scheduler import notes
from components.node_agent.scheduler.plan import Note, State
from components.node_agent.scheduler.rules.memory_rule import lowest_safe_limit_now
from components.node_agent.scheduler.writes import (
    BrakeResult,
    Change,
    LimitResult,
    MoveBrake,
    NoteBusy,
    NoteGrowth,
    ReleaseBrake,
    SetLimit,
    Write,
    WriteResult,
)
from components.node_agent.watcher.pool import Pool
from components.node_agent.watcher.ports import Lever


def execute(
    writes: Iterable[Write], pool: Pool, levers: Mapping[str, Lever], shared: State | None, now: float
) -> list[WriteResult]:
    """Make the writes in their order, and return their results. `shared` is None unless the caller has the lock.

    Raises OSError if the shared files cannot be used, or if the kernel refuses a raise.
    """
    results: list[WriteResult] = []
    for write in writes:
        match write:
            case SetLimit():
                assert shared is not None  # noqa: S101 - only a step that has the lock moves limits
                result = LimitResult(write, _set_limit(write, pool, shared, now))
                results.append(result)
                if not result.is_as_planned:
                    break  # The later writes may count on capacity that this one has not freed.
            case MoveBrake():
                results.append(_move_brake(write, levers[write.container_id]))
            case ReleaseBrake():
                _release_brake(write, levers[write.container_id])
            case NoteGrowth():
                with pool.locked() as state:
                    state["growth"][write.container_id] = write.growth
                    pool.store.save(state)
            case NoteBusy():
                with pool.locked() as state:
                    state["busy_at"] = write.at
                    pool.store.save(state)
    return results


def _set_limit(write: SetLimit, pool: Pool, shared: State, now: float) -> int | None:
    """Return the limit that was written, or None if the old one stays."""
    change = write.change
    if write.assumed:
        # An earlier write may have taken a while, and a limit below the usage would kill the container.
        try:
            memory = pool.cgroups[change.container_id].memory()
        except OSError, ValueError:
            return None
        change = change._replace(after=max(change.after, lowest_safe_limit_now(write.assumed, memory)))
        if change.after >= change.before:
            return None
    return change.after if _note_and_write(change, pool, shared, now) else None


def _note_and_write(change: Change, pool: Pool, shared: State, now: float) -> bool:
    """Return False if the container has ended, or if the kernel refuses a decrease."""
    container_id, name, before, after = change
    # The note is stored first. If the watcher dies after the write, the agent still knows whose change it was.
    earlier = pool.note(shared, container_id, name)
    note = notes.note_of(change, earlier, now)
    own_notes = shared["notes"].setdefault(container_id, {})
    own_notes[name] = note
    shared["changed_at"] = now
    pool.store.save(shared)

    try:
        pool.cgroups[container_id].set_limit(name, after)
    except OSError:
        limit = pool.limit(container_id, name)
        if limit != after:
            own_notes[name] = earlier or Note(values=[before], base=before, at=now, recorded=True)
            pool.store.save(shared)
            if after > before and limit is not None:
                raise
            return False

    # The other values are needed only while a call to Podman may write one of them again.
    lasting = notes.lasting_values(note, after)
    if note["values"] != lasting and not notes.is_claimed(shared, container_id, now):
        note["values"] = lasting
        pool.store.save(shared)
    return True


def _move_brake(write: MoveBrake, lever: Lever) -> BrakeResult:
    try:
        level = write.after if lever.set(write.after) else None
        if level == write.before:
            return BrakeResult(write, level)
        result = BrakeResult(write, level, lever.trips(), lever.stalled_s())
        if write.thaws:
            lever.thaw()
    except OSError, ValueError:
        return BrakeResult(write, None, has_failed=True)
    return result


def _release_brake(write: ReleaseBrake, lever: Lever) -> None:
    if write.is_set:
        with suppress(OSError, ValueError):
            may_sleep = write.thaws or lever.trips() != write.trips
            lever.set(None)
            if may_sleep:
                lever.thaw()
    lever.close()
