"""How it stands with a workload or a component: a word, and a line on what is wrong. Every viewer asks here."""

from collections.abc import Mapping
from dataclasses import replace
from types import MappingProxyType
from typing import Final

from components.common.presence import away
from components.tools.overview.actions import ActionSeen
from components.tools.overview.events import LEVEL_OF_PRESENCE, LEVEL_OF_STATE, Level, Standing
from components.tools.overview.newest import Key
from components.tools.overview.overview import Overview
from components.tools.overview.relief import Relief
from components.tools.overview.words import (
    describe,
    describe_actual,
    describe_indicators,
    dotted,
    for_people,
    is_over,
    joined,
    lasting,
    root_reason,
)
from schemas.enums import ActionOutcome, ConnectionState, Reason, SyncState
from schemas.limits import mismatches
from schemas.operations import ComponentStatus
from schemas.resources import ResourceState
from schemas.topics import Role

UNEQUAL_LONG_MS: Final = 1_500
"""How long an action may take until what it changes counts as wrong."""

WAITS_LONG_MS: Final = 5_000
"""From when on an action that waits is worth a word: before that it is only its turn."""

DEGRADED: Final = "degraded"
WAITS: Final = "waiting"
NOT_MANAGED: Final = "not managed"
NODE_LOST: Final = "node lost"
NOT_WELL: Final = "not well"
ABSENCES: Final[Mapping[Reason | None, str]] = MappingProxyType(
    {Reason.NOT_RUNNING: "stopped", Reason.UNKNOWN_WORKLOAD: "gone"}
)
"""Reasons of the state of a container of which nothing is in force."""


def presence_of(status: ComponentStatus | None) -> Standing:
    """How it stands with a component; None: nothing is retained of it, so nobody holds it for alive."""
    if status is None:
        return Standing(ConnectionState.LOST, Level.BAD)
    if status.problem and not away(status):
        return Standing(NOT_WELL, Level.BAD, status.problem)
    return Standing(status.state, LEVEL_OF_PRESENCE[status.state])


def standing_of(seen: Overview, key: Key, now_ms: int) -> Standing:
    """How it stands with a workload that is known. Judged once for all that show the same moment."""
    if seen.judged_ms != now_ms:
        seen.standings, seen.judged_ms = {}, now_ms
    if key not in seen.standings:
        seen.standings[key] = _judged(seen, key, now_ms)
    return seen.standings[key]


def _judged(seen: Overview, key: Key, now_ms: int) -> Standing:
    state = seen.workloads[key]
    managed = state.desired is not None or state.generation > 0
    agent = seen.components.get((Role.NODE_AGENT, key[0]))
    if agent is None or away(agent):
        return Standing(NODE_LOST, Level.WARN if managed else Level.QUIET, in_force=False)
    if absence := seen.measures.absence_of(key) or ABSENCES.get(state.reason, "") * (state.actual is None):
        if state.desired is None:
            return Standing(absence, Level.QUIET, in_force=False)
        return Standing(absence, Level.WARN, state.message or absence, in_force=False)
    found = _of_state(state, now_ms) if managed else Standing(NOT_MANAGED, Level.QUIET)
    if key in seen.degraded:
        return _degraded(seen, key, found, now_ms)
    if found.trouble:
        return found
    action = seen.actions.on(key)
    if action is not None and action.waiting and now_ms - action.began_ms >= WAITS_LONG_MS:
        return Standing(WAITS, Level.WARN, _waits(action, now_ms), WAITS)
    last = seen.reliefs.get(key)
    if last is not None and last.outcome is ActionOutcome.INCONSISTENT and found.level is not Level.GOOD:
        return Standing(last.outcome, Level.BAD, f"its last action ended {last.outcome}", last.outcome)
    return found


def _degraded(seen: Overview, key: Key, found: Standing, now_ms: int) -> Standing:
    """What is slow or short, what was done, whether it helped, and why no more is done."""
    episode, relief, action = seen.degraded[key], seen.reliefs.get(key, Relief()), seen.actions.on(key)
    if relief.episode_id not in (None, episode.episode_id):
        relief = Relief()
    decided = Reason.__members__.get(episode.message.partition("; ")[2].partition(":")[0])
    common, reason = "", root_reason(decided, episode.message)
    if reason is Reason.COOLDOWN:  # it passes; what counts is how the last action ended
        reason = relief.reason
    recovers = bool(episode.indicators) and not any(map(is_over, episode.indicators))
    if action is not None:
        why = _waits(action, now_ms, reason) if action.waiting else f"being scaled: {action.status.phase}"
    elif reason is not None and not recovers:
        why = common = f"stuck: {reason.short}"
    else:
        why = relief.result or (decided.short if decided is Reason.COOLDOWN else "")
    over = describe_indicators(episode.indicators) or "no new samples"
    over = f"recovering: {over}" if recovers else over  # it must stay so for a while
    line = dotted(over, relief.change, why, found.trouble)
    if found.trouble:
        return replace(found, trouble=line)
    return Standing(DEGRADED, Level.WARN, line, dotted(DEGRADED, common))


def _waits(action: ActionSeen, now_ms: int, earlier: Reason | None = None) -> str:
    reason = action.status.reason or earlier
    return f"waits {lasting(now_ms - action.began_ms)}" + (f": {reason.short}" if reason else "")


def _of_state(state: ResourceState, now_ms: int) -> Standing:
    word, level, why = state.sync_state, LEVEL_OF_STATE[state.sync_state], joined(state.reason, state.message)
    match state.sync_state:
        case SyncState.FAILED:
            line = f"FAILED: {for_people(why) or 'no reason given'}"
            return Standing(word, level, line, joined(word, state.reason))
        case SyncState.DRIFT_DETECTED:
            line = f"drifted from its desired limits{': ' + for_people(why) if why else ''}"
            return Standing(word, level, line, joined("drifted", state.reason))
        case SyncState.PENDING | SyncState.APPLYING if now_ms - state.since <= UNEQUAL_LONG_MS:
            return Standing(word, level)
    if state.reason is not None:
        return Standing(state.reason.lower(), Level.WARN, for_people(why), state.reason)
    if state.desired is not None and _unequal(state):
        in_force = describe_actual(state.actual, state.desired) if state.actual else "not known"
        line = f"desired {describe(state.desired)}, in force {in_force}"
        return Standing(word, Level.BAD if level is Level.GOOD else Level.WARN, line, "other than desired")
    return Standing(word, level)


def _unequal(state: ResourceState) -> bool:
    desired, actual = state.desired, state.actual
    return desired is not None and (actual is None or bool(mismatches(desired, actual)))
