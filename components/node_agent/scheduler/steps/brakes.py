"""Gives the containers their brakes, and moves those as `rules/brake.py` says."""

import math
from collections.abc import Mapping

from components.node_agent.scheduler import measuring, notes
from components.node_agent.scheduler.look import Look
from components.node_agent.scheduler.meters.memory_meter import SHORTEST_PERIOD_S
from components.node_agent.scheduler.plan import MEMORY, WriteClaim
from components.node_agent.scheduler.readings import Source, UnreadableError
from components.node_agent.scheduler.rules.brake import Brake
from components.node_agent.scheduler.run import Run
from components.node_agent.scheduler.writes import BrakeResult


def give_brakes(look: Look) -> None:
    """Give a brake to each container whose memory is raised instantly, if its cgroup supports one."""
    lacking = [run for run in look.state.runs.values() if run.member.raises_memory_instantly and not run.brake]
    look.readings.require([(Source.BRAKE_IS_FIRM, run.id) for run in lacking])
    for run in lacking:
        is_firm = look.readings.brake_is_firm(run.id)
        if is_firm is not None:
            run.brake = Brake(run.id, run.member.started_at, is_firm=is_firm)


def release_unwanted(look: Look, earlier_runs: Mapping[str, Run]) -> None:
    """Release the runs that have ended, or whose memory is no longer raised instantly."""
    for run in earlier_runs.values():
        goes_on = look.state.runs.get(run.id) is run
        if run.brake and not (goes_on and run.member.raises_memory_instantly):
            look.writes.append(run.brake.release(look.now))
            run.brake = None
            look.state.unsettled.pop(run.id, None)


def release_all(look: Look) -> None:
    """Hold nobody, because the watcher ends or cannot raise limits."""
    for run in look.state.runs.values():
        if run.brake:
            look.writes.append(run.brake.release(look.now))


def answer_alarm(look: Look) -> None:
    """Find the containers that have run into their brakes. The next look is then due at once."""
    braked = [run for run in look.state.runs.values() if run.brake and run.brake.level]
    sources = (Source.MEMORY_TOTAL, Source.BRAKE_TRIPS)
    look.readings.require([(source, run.id) for run in braked for source in sources])
    for run in braked:
        try:
            notice_trip(look, run, look.readings.memory_total(run.id))
        except UnreadableError:
            measuring.lose_track(look, run, MEMORY)


def notice_trip(look: Look, run: Run, total: float) -> None:
    """Have a container's memory read at once if it has newly run into its brake. Raises UnreadableError."""
    brake = run.brake
    if brake is None or not brake.is_armed:
        return
    # The kernel may have reclaimed the total to below the brake again. Only its count shows such a trip.
    if not (brake.is_exceeded(total) or brake.has_new_trips(look.readings.brake_trips(run.id))):
        return
    brake.trip(total, look.state.looked_at)
    # The time that it has rested or was held must not make its growth look slow.
    run.memory.unchanged(look.now - SHORTEST_PERIOD_S)
    run.is_outdated = True
    run.memory_due_at = 0.0
    look.state.next_look_at = 0.0
    look.state.unsettle_brake(run)


def awaited_call(claims: Mapping[str, WriteClaim], run: Run, now: float) -> float | None:
    """Return the `call` of rule 4. That of a neighbour counts like one that repeats the container's own limit."""
    if call := notes.memory_in_call(claims, run.id, now):
        return call
    is_donor_called = any(notes.memory_in_call(claims, donor, now) for donor in run.called_donors)
    return math.inf if is_donor_called else None


def settle_all(look: Look) -> None:
    """Settle the brake of each container whose memory was read or changed in this look."""
    for run in look.state.unsettled.values():
        if run.brake:
            look.then(_settle, run, run.brake)
            look.then(_after_settling, run, run.brake)
    look.state.unsettled.clear()


def _settle(look: Look, run: Run, brake: Brake) -> None:
    try:
        total = look.readings.memory_total(run.id)
    except UnreadableError:
        look.writes.append(brake.release(look.now))
        return
    call = awaited_call(look.readings.claims, run, look.now)
    write = brake.settle(total, run.memory.limit, run.member.memory.maximum or 0, call, look.now)
    if write:
        look.writes.append(write)


def _after_settling(look: Look, run: Run, brake: Brake) -> None:
    # Whether the brake guards the container decides how often that is read.
    run.memory_due_at = min(run.memory_due_at, look.now + run.memory_period_s)
    look.state.shortest_period_s = None
    if brake.is_engaged or (brake.guards and run.memory.rate):
        look.state.unsettle_brake(run)


def note_moved(look: Look, result: BrakeResult) -> None:
    """Tell a brake what became of its write, and count the time for which it has held its container."""
    run = look.state.runs[result.write.container_id]
    if run.brake is None:
        return
    if result.has_failed:
        look.writes.append(run.brake.release(look.now))
        return
    held_s = run.brake.moved(result, look.now)
    if held_s:
        braked_s = look.state.measurements.braked_s
        braked_s[run.member.name] = braked_s.get(run.member.name, 0.0) + held_s
