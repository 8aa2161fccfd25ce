"""What the samples of one container tell the control law: whether it is saturated, and what it needs. Pure.

need = max(load ÷ cpu_percent × MARGIN, what its bursts take)
"""

import math
from collections import deque
from collections.abc import Sequence
from typing import NamedTuple

from components.common.peaks import Peaks
from components.common.signs import CpuSigns, Signs, spends_quota
from components.policy_manager.measurement import threads, tuning
from components.policy_manager.measurement.cpu_need import FAST_S, Backlog, Span
from schemas.metrics import ContainerUse, Strain
from schemas.units import MILLICORES_PER_CPU


class Load(NamedTuple):
    """The limit that a load needs, and when its measurement began."""

    millicores: int
    since: float


class _Mean(NamedTuple):
    """A finished measurement, in millicores."""

    bursts: float
    need: float


class Interval(NamedTuple):
    """CPU use over some time, in millicores."""

    seconds: float
    used: float
    throttled_percent: float = 0.0
    throttled_ms: float = 0.0
    pressure_percent: float = 0.0

    def shows(self, signs: Signs, limit: int | None) -> CpuSigns:
        """The signs of a shortage under a limit."""
        strain = Strain(cpu_throttled_percent=self.throttled_percent, cpu_pressure_percent=self.pressure_percent)
        return signs.cpu(self.used, limit, strain)


def merged(parts: Sequence[Interval]) -> Interval:
    """Consecutive intervals as one."""
    seconds = sum(one.seconds for one in parts)
    return Interval(
        seconds,
        sum(one.used * one.seconds for one in parts) / seconds,
        sum(one.throttled_percent * one.seconds for one in parts) / seconds,
        sum(one.throttled_ms for one in parts),
        sum(one.pressure_percent * one.seconds for one in parts) / seconds,
    )


def _last(intervals: Sequence[Interval], seconds: float) -> Interval | None:
    parts = []
    for one in reversed(intervals):
        parts.append(one)
        if (seconds := seconds - one.seconds) <= 0:
            return merged(parts)
    return None


class CpuEstimator:
    """The recent CPU use of one container. Times are seconds of the journal's clock."""

    def __init__(self) -> None:
        self.limit: int | None = None
        """The limit in the newest sample."""
        self.sampled_at = self.saturated_at = -math.inf
        """The newest sample, and the newest that showed a saturation."""
        self.saturated_since = math.inf
        """When the present saturation began. Another limit does not end it."""
        self.threads: int | None = None
        """How many threads wanted a processor at once, when its limit last held them back."""
        self.load: Load | None = None
        """The newest need that counts as a peak. A start does not, and a saturation only when it is over."""
        self.peak_needs, self.peak_uses = Peaks(), Peaks()
        self._under_limit: deque[Interval] = deque(maxlen=round(tuning.SETTLED_S / tuning.CFS_PERIOD_S))
        """The newest samples that were taken wholly under `limit`."""
        self._recent: deque[Interval] = deque(maxlen=self._under_limit.maxlen)
        self._span = Span()
        self._means: deque[_Mean] = deque(maxlen=2)
        self._backlog: Backlog | None = None
        self._started_at = self._late_at = -math.inf

    def add(
        self,
        sample: ContainerUse,
        now: float,
        signs: Signs,
        latency_ms: float | None = None,
        *,
        late: bool = False,
    ) -> None:
        """Add what the container used since the last sample. `latency_ms` is the time that a burst may take."""
        if (seconds := now - self.sampled_at) <= 0:
            return
        seconds = seconds if seconds < tuning.STALE_S else tuning.CFS_PERIOD_S
        self.sampled_at, self._late_at = now, now if late else self._late_at
        self._started_at = self._started_at if sample.age_ms is None else now - sample.age_ms / 1000
        self.peak_uses.add(max(sample.usage.cpu, sample.cpu_peak or 0), now)
        self._recent.append(Interval(seconds, sample.usage.cpu))
        if self._backlog:
            self._backlog.add(sample.usage.cpu, seconds)
        if sample.limits.cpu_limit == self.limit:
            strain = (sample.cpu_throttled_percent, sample.cpu_throttled_ms, sample.cpu_pressure_percent)
            self._under_limit.append(Interval(seconds, sample.usage.cpu, *(one or 0 for one in strain)))
        else:
            if late and self.limit and not self._backlog:  # a raise can be quicker than the signs of its queue
                self._backlog = Backlog()
                self._backlog.add(min(sample.usage.cpu, self.limit), tuning.SATURATED_S)
            if self.limit and self.threads is None:
                self.threads = threads.from_throttling(self.limit, sample.cpu_throttled_ms or 0, seconds)
            self.limit = self._span.limit = sample.limits.cpu_limit
            self._under_limit.clear()
        if self.limit and (last := self.newest):
            self._note_saturation(last, self.limit, signs)
        if self.limit and (last := self.newest or (self.last(0) if self.threads is None else None)):
            self._count_threads(last, self.limit, signs)
        self._span.add(sample, seconds)
        # A mean ends with the agent's regular sample, which alone has a peak. Fast ones come in between.
        regular = sample.cpu_peak or seconds > FAST_S
        if self._span.seconds >= (tuning.MEAN_S - tuning.SATURATED_S if regular else tuning.SETTLED_S):
            self._measure(self._span, signs, latency_ms)
            self._span = Span(self.limit)

    @property
    def newest(self) -> Interval | None:
        """The shortest use that can show a saturation. While there is a queue, one sample can."""
        return self.last(tuning.SATURATED_S) or (self.last(tuning.SATURATED_S / 2) if self._backlog else None)

    def last(self, seconds: float) -> Interval | None:
        """The use of at least the last seconds; None: `limit` has not been sampled for so long."""
        return _last(self._under_limit, seconds)

    @property
    def saturated(self) -> bool:
        """Whether the newest samples show the container saturated."""
        return self.saturated_at == self.sampled_at > -math.inf

    @property
    def measured(self) -> bool:
        """Whether the newest sample completed a mean."""
        return not self._span.seconds

    @property
    def use(self) -> float:
        """The mean millicores of the newest samples, under whichever limits."""
        return (_last(self._recent, tuning.MEAN_S) or merged(self._recent)).used if self._recent else 0

    @property
    def need(self) -> int | None:
        """The millicores at which the container is not held back now; None: not known."""
        hidden = not self._means or self.saturated_at > self.sampled_at - self._span.seconds
        return None if hidden else math.ceil(max(one.need for one in self._means))

    def _note_saturation(self, last: Interval, limit: int, signs: Signs) -> None:
        if signs.saturated(last.used, limit, last.throttled_percent):
            self.saturated_at, self.saturated_since = self.sampled_at, min(self.saturated_since, self.sampled_at)
            if self._backlog is None:
                self._backlog = Backlog()
                self._backlog.add(min(last.used, limit), last.seconds)
        elif self.sampled_at - self.saturated_at >= tuning.RELIEVED_S and self.last(tuning.RELIEVED_S):
            self.saturated_since = math.inf

    def _count_threads(self, last: Interval, limit: int, signs: Signs) -> None:
        """Count the threads while the limit holds them back. A count rises only when it has proved too low."""
        if self.threads is not None and limit >= self.threads * MILLICORES_PER_CPU:
            proof = self.last(tuning.SATURATED_S if self.saturated else tuning.MEAN_S)
            found = proof and threads.from_throttling(limit, proof.throttled_ms, proof.seconds)
            self.threads = found or self.threads
        elif signs.near_limit(last.used, limit) and (
            found := threads.from_throttling(limit, last.throttled_ms, last.seconds)
        ):
            lately = threads.from_peak(self.peak_uses.since(self.sampled_at - tuning.STALE_S) or 0)
            found = max(found, lately)  # a low limit hides threads
            self.threads = min(found, self.threads or found)

    def _measure(self, span: Span, signs: Signs, latency_ms: float | None) -> None:
        used, since, limit = span.work / span.seconds, self.sampled_at - span.seconds, self.limit or math.inf
        to_limit = tuning.MARGIN * 100 / signs.cpu_percent
        if backlog := self._backlog:
            drains = self._late_at > since and used > backlog.load * tuning.MARGIN
            if not (drains or self.saturated_at > since or spends_quota(used, self.limit)):
                self._backlog = None
            load = Load(round(backlog.load * to_limit), self.sampled_at - backlog.seconds)
            self._means.append(_Mean(0, limit if self._backlog else min(used * to_limit, limit)))
        else:
            # Bursts are a peak if three means in a row have them: a load's beginning and its end look alike.
            bursts = min(span.need(latency_ms), limit)
            repeated = min(bursts, *(one.bursts for one in self._means)) if len(self._means) == 2 else 0
            load = Load(round(max(used * to_limit, repeated)), since)
            self._means.append(_Mean(bursts, max(load.millicores, bursts)))
        self.peak_needs.add(load.millicores, self.sampled_at)
        counts = self.saturated_since == math.inf and load.since > self._started_at + tuning.START_S
        self.load = load if counts else None
