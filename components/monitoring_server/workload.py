"""One workload as MonitoringServer sees it: what was last measured, and whether it is in an episode."""

from dataclasses import dataclass, field
from operator import attrgetter
from typing import Final

from components.common.settings import MonitoringSettings, ThresholdSettings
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
from schemas.limits import SCALED, Amount
from schemas.metrics import AppMetrics, ContainerUse, Strain
from schemas.performance import Indicator, PerfOutcome

EPISODES_SOON: Final = 10
"""This many episodes may begin in a burst; after that, one per second."""
_scaled: Final = attrgetter(*SCALED)
"""The values of the limits that a policy scales."""


@dataclass
class Episode:
    """The time from the first sign of degradation to the recovery."""

    episode_id: str
    sign_at: float
    """When the first sign came, monotonic seconds."""
    since_ms: int = 0
    """The same moment in UTC epoch ms, as it was first published."""
    windows: set[Window] = field(default_factory=set)
    """The metrics that crossed their threshold during the episode."""
    event_id: str = ""
    """The id of the newest event."""
    outcome: PerfOutcome | None = None
    """The newest outcome of its events."""
    raised_at: float = NEVER
    """When the newest event was raised."""
    due_at: float = NEVER
    """When the next event is due, if nothing changes."""
    early: bool = False
    """Whether the newest event was raised before there were enough container samples to find a cause."""
    had_kill: bool = False
    """Whether the newest event reported an OOM kill. Further kills then wait for the next regular event."""

    @property
    def good_at(self) -> float:
        """When the last of its metrics became good again."""
        return max((window.good_at for window in self.windows), default=NEVER)


Rules = tuple[MonitoringSettings, ThresholdSettings | None]
"""How a workload is judged."""


class Workload:
    """One workload. Without thresholds it is shown, but raises no events."""

    def __init__(self, node: str, name: str, rules: Rules) -> None:
        self.node = node
        self.name = name
        self.rules = settings, thresholds = rules
        self.runtime_id = ""
        self.runs = True
        """Whether its container runs, as far as is known."""
        self.startup = self.starts = False
        """Whether the workload has a start-up boost, and whether its first good sample is still awaited."""
        self.started_at = 0
        self.use: ContainerUse | None = None
        self.used_at = NEVER
        self.throttled_ms = 0.0
        self.limit_hits = self.oom_kills = 0
        """Totals of all reports so far, like `throttled_ms`."""
        self.pending_kills = 0
        """OOM kills under the present memory limit. They stay proof until an event reports them."""
        self.app: dict[str, tuple[float, float]] = {}
        """The application's newest measures by name, each with its arrival time in monotonic seconds."""
        self.app_at = NEVER
        self.episode: Episode | None = None
        self.changed_at = NEVER
        """When its limits last changed, monotonic seconds."""
        self.outstanding = 0
        """The number of its events that have no outcome yet."""
        self._begun_until = NEVER
        found = thresholds_of(thresholds) if thresholds else []
        self._by_metric = {threshold.metric: Window(threshold, settings) for threshold in found}
        self.windows = tuple(self._by_metric.values())
        self._recent = Recent() if found else None
        self._needed = settings.needed

    @property
    def seen_at(self) -> float:
        """When the workload's last sample arrived, monotonic seconds."""
        return max(self.used_at, self.app_at)

    def add_use(self, use: ContainerUse, now: float) -> bool:
        """Add a container sample. Returns whether to call `new_status`. Without a limit there is no percentage."""
        before, self.use = self.use, use
        span, self.used_at = now - self.used_at, now
        if use.cpu_throttled_ms:
            self.throttled_ms += use.cpu_throttled_ms
        self.limit_hits += use.memory_limit_hits or 0
        self.oom_kills += use.oom_kills or 0
        if self._recent is None:
            return False
        memory = self._by_metric.get(MEMORY)
        if before is not None and before.limits.memory_limit != use.limits.memory_limit:
            self.pending_kills = 0
        elif use.oom_kills and memory and use.limits.memory_limit and self.episode and not self.episode.had_kill:
            self.pending_kills += use.oom_kills
        if (
            before is not None
            and before.limits is not use.limits
            and _scaled(before.limits) != _scaled(use.limits)
        ):
            self.reset(now)  # this sample spans the change, so it is skipped too
            return False
        self._recent.add(use, now)
        cpu, throttled = self._by_metric.get(CPU), self._by_metric.get(THROTTLED)
        if cpu is not None and (limit := use.limits.cpu_limit):
            cpu.add(100 * use.usage.cpu / limit, now)
        if throttled is not None and use.cpu_throttled_percent is not None:
            throttled.add(use.cpu_throttled_percent, now)
        if memory is not None and (limit := use.limits.memory_limit):
            killed = use.oom_kills or self.pending_kills
            share = max(100 * use.usage.memory / limit, 100.0 if killed else 0.0)
            if killed or (share > memory.threshold.value and _fills(before, use, span, limit)):
                memory.prove(share, now)
            else:
                memory.add(share, now)
        return self.episode is not None or any(window.over for window in self.windows)

    def reset(self, now: float) -> None:
        """Drop the samples, because they were measured under other limits."""
        self.changed_at = now
        for window in self.windows:
            window.reset()
        if self._recent is not None:
            self._recent.reset()

    def evidence(self, now: float, stale_s: float) -> tuple[Amount, Strain] | None:
        """The workload's usage and strain during the judged period; None: not known."""
        if self._recent is None or now - self.used_at > stale_s:
            return None
        found = self._recent.since(min((window.since for window in self._indicating(now)), default=now))
        if found and self.pending_kills:
            return found[0], found[1].model_copy(update={"oom_kills": self.pending_kills})
        return found

    def add_app(self, measured: AppMetrics, now: float) -> None:
        """Add the application's own measurements."""
        self.app_at = now
        for name in (LATENCY, THROUGHPUT, "fps"):
            value = getattr(measured, name)
            if value is not None:
                self.app[name] = (value, now)
                if name in self._by_metric:
                    self._by_metric[name].add(value, now)

    def just_became_ready(self, now: float) -> bool:
        """Whether the application does well for the first time since its start. Then its boost can end."""
        if not self.starts:
            return False
        own = [one for one in self.windows if one.threshold.metric in (LATENCY, THROUGHPUT) and one.fresh(now)]
        self.starts = not own or not all(window.good for window in own)
        return not self.starts

    def may_begin(self, now: float) -> bool:
        """Whether an episode may begin now. Episodes are logged and stored, so a flapping workload must wait."""
        if self._begun_until - now > EPISODES_SOON - 1:
            return False
        self._begun_until = max(self._begun_until, now) + 1
        return True

    def forget_before(self, since: float) -> None:
        """Forget measurements older than `since`, so that they are not shown as current."""
        if self.app:
            self.app = {name: (value, at) for name, (value, at) in self.app.items() if at >= since}
        if self.used_at < since:
            self.use = None

    def apply_report(self, *, running: bool, started_at: int) -> None:
        """Apply a snapshot's report of the container. A stopped container loses its measurements."""
        self.runs = running
        if started_at != self.started_at:
            self.starts, self.started_at = self.startup, started_at
        if not running:
            self.use, self.app = None, {}

    @property
    def measured(self) -> bool:
        """Whether the workload has current measurements."""
        return self.shown_use is not None or bool(self.app)

    @property
    def shown_use(self) -> ContainerUse | None:
        """The container's usage; None if it is stopped. After an OOM kill it is still reported once more."""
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

    def can_judge(self, episode: Episode, now: float) -> bool:
        """Whether any metric of the episode has enough fresh samples. A change of limits needs a full window."""
        changed = self.changed_at > episode.raised_at
        return any(window.fresh(now) and (window.full if changed else window.enough) for window in episode.windows)

    @property
    def sign_at(self) -> float:
        """The earliest first sign among the metrics now over their threshold, monotonic seconds."""
        return min((window.sign_at for window in self.windows if window.over), default=NEVER)

    def persists(self, episode: Episode, now: float) -> bool:
        """Whether the degradation continues after a change of limits, or after an event that came too early.

        The first case needs a full window after the change. The second needs enough container samples.
        An OOM kill that was not reported yet is a reason, too.
        """
        changed = self.changed_at > episode.raised_at
        if not changed and not self.pending_kills and not (episode.early and self.has_evidence(episode)):
            return False
        return any(window.over and (window.full or not changed) and window.fresh(now) for window in self.windows)

    def has_evidence(self, episode: Episode) -> bool:
        """Whether enough container samples have arrived since the first sign to judge."""
        return self._recent is not None and self._recent.count_since(episode.sign_at) >= self._needed

    def indicators(self, now: float) -> tuple[Indicator, ...]:
        """The metrics now over their threshold; if there are none, the fresh metrics of the episode."""
        return tuple(window.indicator for window in self._indicating(now))

    def _indicating(self, now: float) -> list[Window]:
        fresh = [window for window in self.windows if window.fresh(now)]
        over = [window for window in fresh if window.over]
        of_episode = self.episode.windows if self.episode else set()
        return over or [window for window in fresh if window in of_episode]

    def _recovered(self, episode: Episode, now: float) -> bool:
        """Whether fresh samples show all the episode's metrics well under threshold, and no other one over."""
        return all(
            window.fresh(now) and window.clear
            if window in episode.windows
            else window.calm or not window.fresh(now)
            for window in self.windows
        )


def _fills(before: ContainerUse | None, after: ContainerUse, span_s: float, limit: int) -> bool:
    """Whether the container's memory will reach the limit within a second at its current growth rate."""
    grown = after.usage.memory - before.usage.memory if before is not None else 0
    return grown > 0 and after.usage.memory + grown / max(span_s, SHORTEST_SPAN_S) >= limit
