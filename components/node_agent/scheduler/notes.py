"""Interprets the notes and the claims in the state that the agent and the watcher share.

The watcher notes a limit before it writes it. So the change cannot be mistaken for the owner's, whichever process
dies in between. The agent claims a container's limits before it calls Podman, which may then write them at any
time.
"""

import math
from collections.abc import Mapping
from typing import Final

from components.node_agent.scheduler.plan import MEMORY, Note, State, WriteClaim
from components.node_agent.scheduler.writes import Change

VALUES_KEPT: Final = 32
"""The most values in one note. It has several only while Podman or systemd may still write an earlier one."""


def stored_note(shared: State, container_id: str, name: str) -> Note | None:
    """Return the last note of a limit, whether or not it is still valid."""
    notes = shared["notes"].get(container_id)
    return notes.get(name) if notes else None


def if_valid(note: Note | None, limit: int | None) -> Note | None:
    """Return the note, unless a restart or somebody else has replaced the watcher's value with this limit."""
    return note if note and limit in note["values"] else None


def note_of(change: Change, earlier: Note | None, now: float) -> Note:
    """Return the note that must be stored before a change is written. `earlier` is the valid note so far."""
    if earlier is None:
        return Note(values=[change.after], base=change.before, at=now, recorded=False)
    note = earlier.copy()
    note["values"] = [*earlier["values"], change.after][-VALUES_KEPT:]
    note["at"] = now
    note["recorded"] = False
    return note


def lasting_values(note: Note, limit: int) -> list[int]:
    """Return the values that a note keeps while this limit is in force, and no call is under way."""
    in_scope = note.get("in_scope", limit)
    may_come_back = in_scope != limit and in_scope in note["values"]
    return [in_scope, limit] if may_come_back else [limit]


def is_claimed(shared: State, container_id: str, now: float) -> bool:
    """Return whether a call to Podman or systemd may still write a container's limits."""
    return bool(_claims_of(shared["claims"], container_id, now))


def memory_in_call(claims: Mapping[str, WriteClaim], container_id: str, now: float) -> float | None:
    """Return the memory limit that a call is writing, or None if there is no call.

    The result is infinite if the call only repeats the limit in force.
    """
    limits = [claim["limits"].get(MEMORY, math.inf) for claim in _claims_of(claims, container_id, now)]
    return min(limits, default=None)


def _claims_of(claims: Mapping[str, WriteClaim], container_id: str, now: float) -> list[WriteClaim]:
    return [claim for claim in claims.values() if claim["container_id"] == container_id and now < claim["until"]]
