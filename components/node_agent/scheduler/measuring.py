"""Brings one run's meters up to date, and says how much of a limit that run cannot do without."""

import math
from typing import Final

from components.node_agent.scheduler.look import Look
from components.node_agent.scheduler.meters.cpu_meter import Usage
from components.node_agent.scheduler.permit import WORTHWHILE_SHARE
from components.node_agent.scheduler.plan import MEMORY
from components.node_agent.scheduler.readings import Request, Source, UnreadableError
from components.node_agent.scheduler.rules import memory_rule
from components.node_agent.scheduler.run import Run

ENDED_RETRY_S: Final = 0.05
"""A container whose files are gone is tried again after this long, because a restart brings them back."""


def memory_requests(container_id: str) -> list[Request]:
    """Return the readings that `measure_memory` needs."""
    return [(MEMORY, container_id), (Source.MEMORY_TOTAL, container_id), (Source.MEMORY_USAGE, container_id)]


def measure_memory(look: Look, run: Run) -> None:
    """Add a reading of its memory usage to a run's meter. Raises UnreadableError."""
    readings = look.readings
    state = look.state
    readings.require(memory_requests(run.id))
    own_limit = look.planned_limits.get((run.id, MEMORY)) or readings.limit(run.id, MEMORY)
    limit = own_limit or run.member.memory.maximum or 0
    total = readings.memory_total(run.id)
    memory = readings.memory_usage(run.id)

    period_before_s = run.memory_period_s
    run.total_at_reading = total
    run.resident_at_reading = memory.resident
    if run.member.memory.proposes and limit > run.memory.limit:
        run.forecast.begin_anew()
    run.forecast.add(run.memory.used, run.memory.read_at, memory.resident + memory.swapped, look.now)
    growth = run.memory.add(memory, limit, look.now)
    if growth:
        state.growth[run.id] = growth
    state.unsettle_brake(run)

    used = math.floor(min(run.memory.used, limit))  # With swap, the usage can exceed the limit.
    highest = state.measurements.highest_memory
    highest[run.member.name] = max(highest.get(run.member.name, 0), used)

    period_s = run.memory_period_s
    if period_s != period_before_s and min(period_s, period_before_s) <= (state.shortest_period_s or 0):
        state.shortest_period_s = None


def memory_kept(look: Look, container_id: str, margin_share: float = 1.0) -> int | None:
    """Measure a container's memory, and return the lowest limit that is safe. None means that it gives nothing."""
    run = look.state.runs.get(container_id)
    if run is None or not (run.member.memory.maximum or run.member.memory.has_details):
        return None
    run.slept_until(look.state.looked_at)
    try:
        measure_memory(look, run)
    except UnreadableError:
        return None
    return memory_rule.lowest_safe_limit(run.memory, margin_share)


def cpu_usage(look: Look, container_id: str) -> Usage | None:
    """Return a container's CPU usage, or None if it is short of CPU or has not been measured."""
    run = look.state.runs.get(container_id)
    if run is None:
        return None
    run.slept_until(look.state.looked_at)
    return run.cpu.usage(look.now)


def cpu_kept(look: Look, container_id: str) -> int | None:
    """Return a container's CPU usage with a margin. None means that it gives nothing."""
    usage = cpu_usage(look, container_id)
    if usage is None:
        return None
    return max(1, math.ceil(max(usage.mean * (1 + WORTHWHILE_SHARE), usage.busiest)))


def lose_track(look: Look, run: Run, name: str) -> None:
    """Note that the files of a limit are gone."""
    if run.brake:
        look.writes.append(run.brake.release(look.now))
    if name == MEMORY:
        run.memory_due_at = look.now + ENDED_RETRY_S
    else:
        run.cpu_due_at = look.now + ENDED_RETRY_S
