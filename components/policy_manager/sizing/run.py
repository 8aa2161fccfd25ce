"""Turns the samples of one run of a container into what its record remembers of memory and starts. Pure."""

from dataclasses import dataclass, field
from typing import Final

from components.common.signs import DEFAULT_SIGNS, REREADS, cache_is_short, unseen_in
from components.policy_manager.measurement.cpu_need import SPAN_S, Span
from components.policy_manager.sizing.profile import STARTS_MAX, Profile
from components.policy_manager.sizing.start import START_S, Start
from components.policy_manager.sizing.trend import Trend
from schemas.metrics import ContainerUse

GAP_S: Final = 30.0
"""A workload without a sample for this long has stopped. Its next sample begins a start."""


@dataclass(slots=True)
class Run:
    """A container's run, as far as its samples show it. Times are monotonic."""

    runtime_id: str
    began: float
    sampled: float
    span: Span = field(default_factory=Span)
    stalled_s: float = 0.0
    """The time of `span` in which it was late, or waited for a processor or for memory."""
    working_set_mib: int = 0
    _age_ms: int = 0
    _start: Start = field(default_factory=Start)
    _unreclaimable: Trend = field(default_factory=Trend)
    _cache: Trend = field(default_factory=Trend)
    _refaulted_at: float | None = None

    def is_continued_by(self, use: ContainerUse, at: float) -> bool:
        """Whether a sample is of this run. Two samples of one run may overtake each other, but not by half."""
        younger = use.age_ms is not None and use.age_ms < self._age_ms / 2
        return use.runtime_id == self.runtime_id and at - self.sampled <= GAP_S and not younger

    def add_cpu(self, use: ContainerUse, at: float, *, late: bool) -> None:
        """Add a sample to the span. Waiting behind its own limit is the span's `held`."""
        seconds, self.sampled = at - self.sampled, at
        behind_others = 0 if use.cpu_throttled_percent else use.cpu_pressure_percent or 0
        share = 1 if late or cache_is_short(use) else max(behind_others, use.memory_pressure_percent or 0) / 100
        self.stalled_s = (self.stalled_s if self.span.seconds else 0) + share * seconds
        self.span.add(use, seconds)

    def hides_need(self, own_limit: int | None) -> bool:
        """Whether the span's use is only a lower bound, for another reason than its own limit."""
        lowered = self.span.held and (self.span.limit or 0) < (own_limit or 0)
        return lowered or 100 * self.stalled_s >= DEFAULT_SIGNS.pressure_percent * self.span.seconds

    def learn(self, record: Profile, use: ContainerUse, at: float) -> bool:
        """Add a sample to the record, but for its CPU use. Returns whether the advice may have changed."""
        self._age_ms = use.age_ms or self._age_ms
        steps = (self._learn_start, self._learn_peaks, self._learn_shortage, self._learn_growth)
        return sum(step(record, use, at) for step in steps) > 0

    def _learn_start(self, record: Profile, use: ContainerUse, _at: float) -> bool:
        start, counted, before = self._start, self._start.seen, self._start.millicores
        if not start.add(use):
            return False
        if start.seen:
            earlier = record.start_cpu[:-1] if counted else record.start_cpu
            record.start_cpu = [*earlier, start.millicores][-STARTS_MAX:]
        else:
            record.unseen_start_cpu = start.millicores
        return start.millicores != before

    def _learn_peaks(self, record: Profile, use: ContainerUse, at: float) -> bool:
        window, memory = record.usage.windows[-1], max(use.usage.memory, use.memory_peak or 0)
        before = (record.starts[-1], window.memory, window.working_set)
        if at - self.began <= START_S:
            record.starts[-1] = max(record.starts[-1], memory)
        if not use.oom_kills:  # the report of a kill measures nothing
            self.working_set_mib = use.memory_working_set or 0
        window.memory, record.run_peak = max(window.memory, memory), max(record.run_peak, memory, 1)
        window.working_set = max(window.working_set, self.working_set_mib)
        return before != (record.starts[-1], window.memory, window.working_set)

    def _learn_shortage(self, record: Profile, use: ContainerUse, at: float) -> bool:
        window, limit = record.usage.windows[-1], use.limits.memory_limit or 0
        if use.oom_kills and use.killed_by_other_limit:
            window.foreign_kills += use.oom_kills
        elif use.oom_kills or use.memory_limit_hits:
            window.kills += use.oom_kills or 0
            window.memory_exhausted = max(window.memory_exhausted, limit)
            record.run_peak = max(record.run_peak, limit)
        elif limit > window.cache_short and cache_is_short(use):
            if self._refaulted_at is None or at - self._refaulted_at > GAP_S:
                self._refaulted_at = at
            elif at - self._refaulted_at >= SPAN_S:  # a single miss is no habit
                window.cache_short, self._refaulted_at = limit, None
        elif limit > window.cache_unseen and REREADS in (unseen_in(use) or ()):
            window.cache_unseen = limit
        else:
            return False
        return True

    def _learn_growth(self, record: Profile, use: ContainerUse, at: float) -> bool:
        elapsed_s, before = at - self.began, (record.leak_mib, record.cache_grows)
        if self._cache.add(max(0, self.working_set_mib - use.usage.memory), elapsed_s):
            record.cache_grows = self._cache.growth_mib() > 0
        if self._unreclaimable.add(use.usage.memory, elapsed_s):
            growth = self._unreclaimable.growth_mib()
            if growth or elapsed_s > record.leak_s:  # only a longer run disproves a leak
                record.leak_mib, record.leak_s = growth, round(elapsed_s) if growth else 0
        return before != (record.leak_mib, record.cache_grows)
