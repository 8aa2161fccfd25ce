"""One workload as MonitoringServer sees it: what was last measured, and whether it is in an episode."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from components.common.labelled import thresholds_for, thresholds_of_lender
from components.common.settings import MonitoringSettings, Settings, ThresholdSettings
from components.monitoring_server.evidence import SHORTEST_SPAN_S, Recent
from components.monitoring_server.window import (
    CPU,
    LATENCY,
    MEMORY,
    NEVER,
    THROTTLED,
    THROUGHPUT,
    Window,
    thresholds_of,
)
from schemas.enums import PerfStatus
from schemas.labels import OwnPolicy
from schemas.limits import Amount
from schemas.metrics import AppMetrics, ContainerUse, Strain
from schemas.performance import Indicator

EPISODES_SOON: Final = 10
"""As many may follow each other at once; then one a second."""


@dataclass
class Episode:
    """From the first sign of degradation to recovery."""

    episode_id: str
    sign_at: float
    """When the first sign came, monotonic seconds."""
    windows: set[Window] = field(default_factory=set)
    """The metrics that were over in it."""
    event_id: str = ""
    """Of its newest event."""
    raised_at: float = NEVER
    """When that was raised."""
    due_at: float = NEVER
    """When the next one is due, if nothing changes."""
    early: bool = False
    """Whether its newest event came before its container was looked at often enough to tell a cause."""

    @property
    def good_at(self) -> float:
        """When the last of its metrics became good again."""
        return max((window.good_at for window in self.windows), default=NEVER)


class Workload:
    """One workload. Without thresholds it is shown, but raises no events."""

    def __init__(
        self, node: str, name: str, settings: MonitoringSettings, thresholds: ThresholdSettings | None
    ) -> None:
        self.node = node
        self.name = name
        self.rules = settings, thresholds
        self.runtime_id = ""
        self.runs = True
        """Whether its container runs, as far as is known."""
        self.startup = self.starts = False
        """Whether it has more for its start, and whether its first sign of doing well is still awaited."""
        self.started_at = 0
        self.use: ContainerUse | None = None
        self.used_at = NEVER
        self.throttled_ms = 0.0
        self.limit_hits = self.oom_kills = 0
        """Both, and the time throttled: all that was told so far."""
        self.app: dict[str, tuple[float, float]] = {}
        """The application's newest measures by name, each with when it came, monotonic seconds."""
        self.app_at = NEVER
        self.episode: Episode | None = None
        self.changed_at = NEVER
        """When a change of its limits was seen last, monotonic seconds."""
        self.outstanding = 0
        """Its events that have no outcome yet."""
        self._begun_until = NEVER
        found = thresholds_of(thresholds) if thresholds else []
        self._by_metric = {threshold.metric: Window(threshold, settings) for threshold in found}
        self.windows = tuple(self._by_metric.values())
        self._recent = Recent() if found else None
        self._needed = settings.needed

    @property
    def seen_at(self) -> float:
        """When anything was last heard of it, monotonic seconds."""
        return max(self.used_at, self.app_at)

    def take_use(self, use: ContainerUse, now: float) -> bool:
        """Take what its container uses; whether to ask for `new_status`. No limit gives no percentage."""
        before, self.use = self.use, use
        span, self.used_at = now - self.used_at, now
        if use.cpu_throttled_ms:
            self.throttled_ms += use.cpu_throttled_ms
        if use.memory_limit_hits:
            self.limit_hits += use.memory_limit_hits
        if use.oom_kills:
            self.oom_kills += use.oom_kills
        if self._recent is None:
            return False
        if before is not None and before.limits is not use.limits and _other_limits(before, use):
            self.begin_anew(now)  # and this sample tells of both, before and after
            return False
        self._recent.add(use, now)
        cpu, throttled = self._by_metric.get(CPU), self._by_metric.get(THROTTLED)
        memory = self._by_metric.get(MEMORY)
        if cpu is not None and (limit := use.limits.cpu_limit):
            cpu.add(100 * use.usage.cpu / limit, now)
        if throttled is not None and use.cpu_throttled_percent is not None:
            throttled.add(use.cpu_throttled_percent, now)
        if memory is not None and (limit := use.limits.memory_limit):
            share = max(100 * use.usage.memory / limit, 100.0 if use.oom_kills else 0.0)
            if use.oom_kills or (share > memory.threshold.value and _fills(before, use, span, limit)):
                memory.prove(share, now)
            else:
                memory.add(share, now)
        return self.episode is not None or any(window.over for window in self.windows)

    def begin_anew(self, now: float) -> None:
        """Other limits are in force: what was measured before says nothing of now."""
        self.changed_at = now
        for window in self.windows:
            window.begin_anew()
        if self._recent is not None:
            self._recent.begin_anew()

    def evidence(self, now: float, stale_s: float) -> tuple[Amount, Strain] | None:
        """What it used and suffered while it was judged; None: not known."""
        if self._recent is None or now - self.used_at > stale_s:
            return None
        told = [window.since for window in self._telling(now)]
        return self._recent.since(min(told, default=now))

    def take_app(self, measured: AppMetrics, now: float) -> None:
        """Take what the application measures of itself."""
        self.app_at = now
        for name in (LATENCY, THROUGHPUT, "fps"):
            value = getattr(measured, name)
            if value is not None:
                self.app[name] = (value, now)
                if name in self._by_metric:
                    self._by_metric[name].add(value, now)

    def has_started(self, new_id: Callable[[], str], now: float) -> bool:
        """Whether its application does well for the first time since it started: an episode that ends now."""
        told = [one for one in self.windows if one.threshold.metric in (LATENCY, THROUGHPUT) and one.fresh(now)]
        well = self.starts and bool(told) and all(window.good for window in told)
        if well:
            self.starts, self.episode = False, self.episode or Episode(new_id(), now)
        return well

    def may_begin(self, now: float) -> bool:
        """Whether an episode may begin now. Each is logged and kept, so one that flaps has to wait."""
        if self._begun_until - now > EPISODES_SOON - 1:
            return False
        self._begun_until = max(self._begun_until, now) + 1
        return True

    def forget_before(self, since: float) -> None:
        """Forget measures older than that: who shows them must not take them for the present."""
        if self.app:
            self.app = {name: (value, at) for name, (value, at) in self.app.items() if at >= since}
        if self.used_at < since:
            self.use = None

    def found(self, *, running: bool, started_at: int) -> None:
        """What a snapshot says of its container. While it does not run, nothing measured of it is so any more."""
        self.runs = running
        if started_at != self.started_at:
            self.starts, self.started_at = self.startup, started_at
        if not running:
            self.use, self.app = None, {}

    @property
    def measured(self) -> bool:
        """Whether there are measures of it that are not of the past."""
        return self.shown_use is not None or bool(self.app)

    @property
    def shown_use(self) -> ContainerUse | None:
        """What its container uses. One that an OOM kill ended is told of once more, but uses nothing."""
        return self.use if self.runs else None

    def new_status(self, now: float) -> PerfStatus | None:
        """DEGRADED when an episode must begin, RECOVERED when the present one is over, else None."""
        over = [window for window in self.windows if window.over and window.fresh(now)]
        if self.episode is None:
            return PerfStatus.DEGRADED if over else None
        if over:
            self.episode.windows.update(over)
            return None
        return PerfStatus.RECOVERED if self._recovered(self.episode, now) else None

    def known(self, now: float) -> bool:
        """Whether any metric of the present episode can be judged now: else nobody knows if it lasts.

        After a change of limits it takes a full window.
        """
        episode = self.episode
        if episode is None:
            return False
        changed = self.changed_at > episode.raised_at
        return any(
            window.fresh(now) and (window.full if changed else window.telling) for window in episode.windows
        )

    @property
    def sign_at(self) -> float:
        """When the first sign came of what is over now, monotonic seconds."""
        return min((window.sign_at for window in self.windows if window.over), default=NEVER)

    def goes_on(self, episode: Episode, now: float) -> bool:
        """Whether it goes on though limits changed since its last event, or though that came too early.

        The first is known by a full window after the change, the second by enough looks at its container.
        """
        changed = self.changed_at > episode.raised_at
        if not changed and not (episode.early and self.looked_at(episode)):
            return False
        return any(window.over and (window.full or not changed) and window.fresh(now) for window in self.windows)

    def looked_at(self, episode: Episode) -> bool:
        """Whether there are as many looks at its container since the first sign as it takes to judge."""
        return self._recent is not None and self._recent.seen(episode.sign_at) >= self._needed

    def indicators(self, now: float) -> tuple[Indicator, ...]:
        """What is over now; else the fresh metrics of the episode."""
        return tuple(window.indicator for window in self._telling(now))

    def _telling(self, now: float) -> list[Window]:
        fresh = [window for window in self.windows if window.fresh(now)]
        over = [window for window in fresh if window.over]
        of_episode = self.episode.windows if self.episode else set()
        return over or [window for window in fresh if window in of_episode]

    def _recovered(self, episode: Episode, now: float) -> bool:
        """All that was over is well under, by samples; nothing else is over. What is unknown is not recovered."""
        return all(
            window.fresh(now) and window.clear
            if window in episode.windows
            else window.calm or not window.fresh(now)
            for window in self.windows
        )


def rules_for(
    settings: Settings, name: str, own: OwnPolicy | None, lends: bool
) -> tuple[MonitoringSettings, ThresholdSettings | None]:
    """By what a workload is judged. One bad sample degrades a lender."""
    if lends:
        return settings.monitoring.model_copy(update={"needed": 1}), thresholds_of_lender(settings, name, own)
    return settings.monitoring, thresholds_for(settings, name, own)


def _fills(before: ContainerUse | None, after: ContainerUse, span_s: float, limit: int) -> bool:
    """Whether its memory is at the limit within a second, if it goes on like this."""
    grown = after.usage.memory - before.usage.memory if before is not None else 0
    return grown > 0 and after.usage.memory + grown / max(span_s, SHORTEST_SPAN_S) >= limit


def _other_limits(before: ContainerUse, after: ContainerUse) -> bool:
    then, now = before.limits, after.limits
    same = then.cpu_limit == now.cpu_limit and then.memory_limit == now.memory_limit
    return not same or then.cpu_shares != now.cpu_shares
