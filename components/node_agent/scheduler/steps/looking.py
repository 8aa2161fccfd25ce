"""The order of one look: which containers are read, what follows that, and when the next look is due."""

import math
from collections.abc import Sequence
from itertools import batched
from typing import Final

from components.node_agent.scheduler.look import Look
from components.node_agent.scheduler.meters.memory_meter import SHORTEST_PERIOD_S
from components.node_agent.scheduler.readings import Cause, Request, Source
from components.node_agent.scheduler.run import Run
from components.node_agent.scheduler.state import Step
from components.node_agent.scheduler.steps import brakes, cpu_check, following, memory_check, review, statuses
from components.node_agent.scheduler.writes import NoteGrowth

REREAD_AT_ONCE: Final = 12
"""After a new permit, each look reads this many sleeping containers. Reading 500 takes longer than a peak."""
READ_TOGETHER: Final = 16
"""The counters of this many containers are read in one go. The first of them waits that long for its raise."""


def first_steps(cause: Cause, awake: Sequence[str]) -> list[Step]:
    """Return the steps with which a look begins."""
    match cause:
        case Cause.TIME:
            return [(check_containers, (awake,))]
        case Cause.NEW_PERMIT:
            return [(following.follow_permit, ()), (check_containers, (awake,))]
        case Cause.ALARM:
            return [(brakes.answer_alarm, ())]
        case Cause.STOP:
            return [(brakes.release_all, ())]


def check_containers(look: Look, awake: Sequence[str]) -> None:
    """Check the containers that may need something, the highest priority first."""
    state = look.state
    chosen = {container_id: state.runs[container_id] for container_id in awake if container_id in state.runs}
    chosen |= state.unsettled
    if state.unread:
        chosen |= {run.id: run for run in state.unread[:REREAD_AT_ONCE]}
        del state.unread[:REREAD_AT_ONCE]
    runs = sorted(chosen.values(), key=lambda run: -run.member.priority)
    for batch in batched(runs, READ_TOGETHER, strict=False):
        look.then(_check_batch, batch)
    look.then(_after_checks, runs)


def counters_due(runs: Sequence[Run], now: float) -> list[Request]:
    """Return the cheap readings with which the checks of these runs begin."""
    requests: list[Request] = []
    for run in runs:
        if now >= run.memory_due_at and run.member.memory.maximum:
            requests.append((Source.MEMORY_TOTAL, run.id))
            if run.brake and run.brake.is_armed:
                requests.append((Source.BRAKE_TRIPS, run.id))
        if now >= run.cpu_due_at and run.follows_cpu:
            requests.append((Source.CPU_COUNTERS, run.id))
    return requests


def _check_batch(look: Look, runs: Sequence[Run]) -> None:
    """Plan the checks that are due, and ask for their cheap counters. They ask for more if those show a change."""
    now = look.now
    look.readings.require(counters_due(runs, now))
    for run in runs:
        run.slept_until(look.state.looked_at)
        run.looked_at = now
        if now >= run.memory_due_at and run.member.memory.maximum:
            look.then(_check_memory, run)
        if now >= run.cpu_due_at and run.follows_cpu:
            look.then(cpu_check.check_cpu, run)


def _check_memory(look: Look, run: Run) -> None:
    memory_check.check_memory(look, run)
    run.has_calm_memory = not (look.next_steps or look.writes or run.brake)


def _after_checks(look: Look, checked: Sequence[Run]) -> None:
    state = look.state
    state.looked_at = look.now
    if look.now >= state.next_review_at:
        state.next_review_at = look.now + review.REVIEW_S
        look.then(review.review)
        look.then(statuses.update)
        look.then(brakes.settle_all)
    else:
        if state.statuses.outdated:
            look.then(statuses.update)
        if state.unsettled:
            look.then(brakes.settle_all)
    look.then(_finish, checked)


def _finish(look: Look, checked: Sequence[Run]) -> None:
    """Tell the agent who grows, and set the time of the next look. One wake-up serves all containers."""
    state = look.state
    while state.growth:
        look.writes.append(NoteGrowth(*state.growth.popitem()))
    if state.shortest_period_s is None:
        state.shortest_period_s = min((run.memory_period_s for run in state.runs.values()), default=math.inf)
    state.next_look_at = next_look_at(checked, state.shortest_period_s, look.now)


def next_look_at(checked: Sequence[Run], shortest_period_s: float, now: float) -> float:
    """Return when the look after this one is due."""
    due_at = now + shortest_period_s
    for run in checked:
        due_at = min(due_at, run.next_reading_at)
    return max(due_at, now + SHORTEST_PERIOD_S)
