"""Checks one container's CPU. Its limit may hold it back, or it may wait for processors."""

import math

from components.node_agent.scheduler import measuring
from components.node_agent.scheduler.look import Look
from components.node_agent.scheduler.meters.cpu_meter import CPU_PERIOD_S, PEAK_S
from components.node_agent.scheduler.meters.pressure import PRESSURE_PERIOD_S
from components.node_agent.scheduler.plan import CPU
from components.node_agent.scheduler.readings import CpuCounters, UnreadableError
from components.node_agent.scheduler.rules import cpu_rule
from components.node_agent.scheduler.run import Run
from components.node_agent.scheduler.steps import cpu_waiting
from components.node_agent.scheduler.steps.cpu_raise import raise_cpu
from components.node_agent.scheduler.writes import Shortage
from schemas.limit_status import Rule


def check_cpu(look: Look, run: Run) -> None:
    """Read a container's CPU counters, and plan to help it if it is held back."""
    try:
        _read_counters(look, run)
    except UnreadableError:
        measuring.lose_track(look, run, CPU)

    if run.member.cpu.maximum or run.member.borrows:
        peak = round(run.cpu.recent_usage(look.now, PEAK_S))
        if peak:
            look.state.measurements.cpu_peaks[run.id] = peak


def _read_counters(look: Look, run: Run) -> None:
    readings = look.readings
    now = look.now
    meter = run.cpu
    floor = run.member.cpu.floor or math.inf

    # The readings come first, because the meter must get them only once.
    counters = readings.cpu_counters(run.id)
    meter.forget_if_restarted(counters, now)
    limit = readings.limit(run.id, CPU) if meter.needs_limit(counters, now) else None
    was_raised_by_others = limit is not None and limit > meter.limit
    has_real_time = was_raised_by_others and readings.has_real_time_threads(run.id)

    is_suspect = meter.add(counters, limit, now, has_real_time=has_real_time)
    ends_window = meter.is_window_over(now)
    if ends_window:
        meter.end_window(floor, now)
    run.cpu_due_at = now + (CPU_PERIOD_S if run.member.moves_cpu else PRESSURE_PERIOD_S)

    # Its waiting is costly to read on some kernels. It matters if others could give for it. It also counts as
    # usage if the container may have to give, or may be guessed to need more.
    is_guarded = now - meter.pressure.read_at >= PRESSURE_PERIOD_S and cpu_waiting.has_donor(look, run)
    if is_guarded or (ends_window and limit and (limit > floor or meter.nearly_uses(limit))):
        look.then(_read_waiting, run, counters)
    may_be_short = limit and limit < (run.member.cpu.maximum or 0) and (is_suspect or ends_window)
    if limit and may_be_short:
        look.then(_find_shortage, run, limit, is_suspect)
    if may_be_short or is_guarded or meter.catches_up(now):
        look.then(cpu_waiting.relieve, run, is_guarded)


def _read_waiting(look: Look, run: Run, counters: CpuCounters) -> None:
    try:
        run.cpu.pressure.add(look.readings.waited_us(run.id), counters, look.now)
    except UnreadableError:
        measuring.lose_track(look, run, CPU)


def _find_shortage(look: Look, run: Run, limit: int, is_suspect: bool) -> None:
    meter = run.cpu
    run.cpu_due_at = look.now + meter.period_s
    shortage = meter.confirm_shortage(limit) if is_suspect else meter.guess_shortage(limit, look.now)
    if shortage:
        look.then(_answer_shortage, run, shortage)


def _answer_shortage(look: Look, run: Run, shortage: Shortage) -> None:
    # Real-time threads use up any quota, so beside them a full limit is no reason for a guess.
    if shortage.is_guess and look.readings.has_real_time_threads(run.id):
        return
    wanted = max(run.member.cpu.first_raise, cpu_rule.wanted_limit(shortage, run.member.factor))
    raise_cpu(look, run, shortage, wanted, Rule.CPU_SHORTAGE)
