"""How an episode ended. It is decided here, and everybody else only shows it. Pure.

The server names the endings that need no judgement: other rules, another container, and an agent that went away.
"""

from collections.abc import Collection
from typing import Final

from components.monitoring_server.episode import Episode
from components.monitoring_server.window import Window
from components.monitoring_server.workload import Workload
from schemas.performance import Ending, PerfState

USE_AWAITED_S: Final = 2.1
"""The longest that a recovery waits for a container sample from the good time alone: two usual periods."""
LOAD_OVER_S: Final = 0.9
"""A load has ended after so long without work: about one usual period. A fast sample fits between two requests."""


def _judged_by(workload: Workload, episode: Episode) -> Collection[Window]:
    """The episode's metrics; the application's own, if it has any."""
    return episode.windows.intersection(workload.app_windows) or episode.windows


def late_until(workload: Workload, episode: Episode, now: float) -> float:
    """When the last of the episode's metrics came within its threshold, or else had its last sample."""
    ends = (min(one.within_since, one.arrived_at) for one in _judged_by(workload, episode))
    return max((at for at in ends if at >= episode.first_bad_at), default=now)


def when_calm(workload: Workload, episode: Episode, now: float) -> Ending | None:
    """The ending of an episode in which nothing misses a threshold any more; None: it is not known yet."""
    if not all(one.arrives(now) for one in episode.windows.intersection(workload.app_windows)):
        return Ending.SAMPLES_STOPPED
    load, good_at = episode.load, late_until(workload, episode, now)
    if load is None or load.busy_at >= good_at:
        return Ending.RECOVERED
    if load.sampled_at >= good_at and workload.used_at - good_at >= LOAD_OVER_S:
        return Ending.LOAD_ENDED
    return None if now - min(good_at, workload.used_at) < USE_AWAITED_S else Ending.RECOVERED


def when_silent(workload: Workload | None, now: float) -> Ending | None:
    """The ending of an episode that no sample can end; None: samples still come."""
    if workload is None or workload.episode is None:
        return Ending.CONTAINER_ENDED
    last_at = max(workload.changed_at, workload.episode.raised_at)
    if now - last_at <= workload.rules.settings.stale_s or any(one.arrives(now) for one in workload.windows):
        return None
    return Ending.SAMPLES_STOPPED if workload.runs else Ending.CONTAINER_ENDED


def after_restart(workload: Workload, earlier: PerfState) -> Ending | None:
    """The ending of an episode of an earlier process run; None: no whole window has shown it over yet."""
    named = {one.metric for one in earlier.indicators}
    windows = [one for one in workload.windows if one.threshold.metric in named]
    windows = windows or [*workload.app_windows] or [*workload.windows]
    return Ending.PIRISCALE_STOPPED if windows and all(one.within for one in windows) else None
