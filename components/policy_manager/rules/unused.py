"""Stores for how long each raise of CPU or memory has been unused, so that this time adds up across runs.

The watcher measures it, and decides when a raise steps back. The permit gives the time to the next run.
"""

from dataclasses import replace

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import PolicyRecord, Unused
from schemas.limits import KINDS, ROOMS


def remember(facts: Facts) -> PolicyRecord:
    """Return the record with the times that the agent has last stated."""
    marks = {}
    for name, mark in facts.record.marks.items():
        if name in ROOMS and name in facts.limits and (unused := _unused(facts, name)) != mark.unused:
            marks[name] = replace(mark, unused=unused)
    return facts.record.with_marks(**marks) if marks else facts.record


def _unused(facts: Facts, name: str) -> Unused | None:
    # Without a sample, the status may be an old one that the broker has kept over a power cut.
    status = facts.limit_status(name) if facts.sampled else None
    if status is None or status.unused_s is None or not KINDS[name].same(facts.limits[name], status.in_force):
        return facts.unused(name)
    return Unused(limit=status.in_force, seconds=status.unused_s) if status.unused_s else None
