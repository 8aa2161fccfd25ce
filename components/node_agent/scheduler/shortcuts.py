"""Saves the watcher calls of `decide`, which would come to the same results. Most looks end here."""

from collections.abc import Mapping, Sequence
from typing import Any

from components.node_agent.scheduler.readings import UNREADABLE, Request, Source
from components.node_agent.scheduler.run import Run
from components.node_agent.scheduler.state import SchedulerState
from components.node_agent.scheduler.steps.looking import READ_TOGETHER, counters_due, next_look_at


def skip_idle_look(state: SchedulerState, now: float) -> bool:
    """End a look in which no container has run, if nothing else is due. Return whether that was possible."""
    period_s = _period_unless_due(state, now)
    if period_s is None:
        return False
    state.looked_at = now
    state.next_look_at = now + period_s
    return True


def first_readings(state: SchedulerState, awake: Sequence[str], now: float) -> list[Request]:
    """Return what `decide` would first ask for. That is nothing if the containers need several batches."""
    if len(awake) > READ_TOGETHER:
        return []
    return counters_due([state.runs[container_id] for container_id in awake if container_id in state.runs], now)


def skip_calm_look(state: SchedulerState, awake: Sequence[str], values: Mapping[Request, Any], now: float) -> bool:
    """End a look whose `first_readings` show only memory that is unchanged. Return whether that was possible."""
    period_s = _period_unless_due(state, now)
    if period_s is None:
        return False
    runs = []
    for container_id in awake:
        run = state.runs.get(container_id)
        if run is None or not _is_calm(run, values.get((Source.MEMORY_TOTAL, container_id), UNREADABLE), now):
            return False
        runs.append(run)

    for run in runs:
        run.slept_until(state.looked_at)
        run.looked_at = now
        if now >= run.memory_due_at:
            run.memory.unchanged(now)
            run.memory_due_at = now + run.memory_period_s
    state.looked_at = now
    state.next_look_at = next_look_at(runs, period_s, now)
    return True


def _period_unless_due(state: SchedulerState, now: float) -> float | None:
    """Return the shortest period of all runs, or None if more than the awake containers must be checked."""
    if state.unsettled or state.unread or now >= state.next_review_at:
        return None
    return state.shortest_period_s


def _is_calm(run: Run, total: float | str, now: float) -> bool:
    if now >= run.cpu_due_at and run.follows_cpu:
        return False
    if now < run.memory_due_at:
        return True
    if isinstance(total, str) or run.is_outdated:
        return False
    return run.has_calm_memory and not run.memory.may_have_grown(total)
