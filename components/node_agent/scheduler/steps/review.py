"""The review applies the rules that follow from the permit or from time, and not from a container's counters."""

from collections.abc import Sequence
from typing import Final

from components.node_agent.scheduler.look import Look
from components.node_agent.scheduler.plan import CPU, MEMORY
from components.node_agent.scheduler.rules import room
from components.node_agent.scheduler.run import Run
from components.node_agent.scheduler.steps import (
    borrowing,
    by_action,
    cpu_waiting,
    drift,
    making_room,
    memory_check,
    needs,
    statuses,
)
from components.node_agent.scheduler.writes import NoteBusy

REVIEW_S: Final = 0.5
"""How often all containers are reviewed, including the sleeping ones."""
READING_EACH_S: Final = 0.005
"""Checking whether all limits fit reads each of them. So it waits this long for each, or for a new permit."""
BUSY_SHARE: Final = 0.5
"""The node is busy while its services use more than this share of its CPU. A call to Podman takes a processor."""


def review(look: Look) -> None:
    """Plan the steps of a review."""
    statuses.review(look)
    _note_if_busy(look)
    look.then(cpu_waiting.review_processors)
    look.then(borrowing.return_borrowed_cpu)
    look.then(_reread_unguarded)
    look.then(memory_check.review_raises)
    look.then(_review_ranges)


def _note_if_busy(look: Look) -> None:
    used = sum(run.cpu.recent_usage(look.now) for run in look.state.runs.values() if run.member.cpu.maximum)
    if used > BUSY_SHARE * look.permit.cpu_ceiling:
        look.writes.append(NoteBusy(look.now))


def _reread_unguarded(look: Look) -> None:
    """A brake may be due, or may have been erased, although its container sleeps."""
    state = look.state
    if not state.sets_brakes or state.unread:
        return
    state.unread = [run for run in state.runs.values() if run.brake and not run.brake.guards]
    for run in state.unread:
        run.is_outdated = True
        run.memory_due_at = 0.0


def _review_ranges(look: Look) -> None:
    """Plan the steps for needs, room, targets and loans, the most urgent first."""
    look.expire_proposals()
    runs = [run for run in look.state.runs.values() if run.member.has_details]
    runs.sort(key=lambda run: room.turn(run.member))
    for name in (MEMORY, CPU):
        needy = [run for run in runs if run.member.range(name).need]
        needy.sort(key=lambda run: not room.is_below_floor(run.member, name))
        for run in needy:
            look.then(needs.serve_need, run, name)
    look.then(_review_all_limits, runs)
    look.then(drift.return_unused_cpu, runs)
    look.then(borrowing.lend_idle_cpu)


def _review_all_limits(look: Look, runs: Sequence[Run]) -> None:
    if look.now - look.state.all_limits_read_at < READING_EACH_S * len(look.permit.members):
        return
    look.state.all_limits_read_at = look.now
    for name in (MEMORY, CPU):
        look.then(making_room.make_room, name)
        look.then(drift.fill_targets, [run for run in runs if run.member.range(name).target], name)
    look.then(by_action.return_obstacles)
