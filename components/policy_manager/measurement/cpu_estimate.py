"""Estimates from one container's samples whether it is saturated, and which CPU limit it needs now. Pure.

    need = max(mean usage ÷ cpu_percent × MARGIN, the limit that its bursts need)

With the default `cpu_percent` of 80, a steady usage of 400m needs 400m ÷ 0.8 × 1.1 = 550m. A container is
saturated when it uses its whole quota and is throttled in most periods. Its usage then says only that it needs
more than its limit, so the need is unknown until the limit has been raised far enough.
"""

import math
from collections import deque
from collections.abc import Sequence
from typing import NamedTuple

from components.common.measurement.peaks import Peaks
from components.common.measurement.signs import CpuSigns, Signs, spends_quota
from components.common.measurement.threads import ordinary_usage
from components.policy_manager.measurement import threads, tuning
from components.policy_manager.measurement.cpu_need import SHORT_SAMPLE_S, Backlog, Span
from schemas.metrics import ContainerUse, Strain
from schemas.units import MILLICORES_PER_CPU


class Load(NamedTuple):
    """The CPU limit that a measured load needs, and the time at which the measurement began."""

    millicores: int
    since: float


class _Measurement(NamedTuple):
    """The result of about one second of samples, in millicores: the need of its bursts, and the whole need."""

    bursts: float
    need: float


class Interval(NamedTuple):
    """The mean CPU usage over some time in millicores, with the throttling and the CPU pressure of that time."""

    seconds: float
    used: float
    throttled_percent: float = 0.0
    throttled_ms: float = 0.0
    pressure_percent: float = 0.0

    def shows(self, signs: Signs, limit: int | None) -> CpuSigns:
        """The signs of a CPU shortage that this interval shows, if it was measured under `limit`."""
        strain = Strain(cpu_throttled_percent=self.throttled_percent, cpu_pressure_percent=self.pressure_percent)
        return signs.cpu(self.used, limit, strain)


def merged(parts: Sequence[Interval]) -> Interval:
    """Merge consecutive intervals into one. Means are weighted by the length of each interval."""
    seconds = sum(part.seconds for part in parts)
    return Interval(
        seconds,
        sum(part.used * part.seconds for part in parts) / seconds,
        sum(part.throttled_percent * part.seconds for part in parts) / seconds,
        sum(part.throttled_ms for part in parts),
        sum(part.pressure_percent * part.seconds for part in parts) / seconds,
    )


def _merge_newest(intervals: Sequence[Interval], seconds: float) -> Interval | None:
    """Merge the fewest newest intervals that cover `seconds`. Returns None if all of them cover less."""
    parts = []
    for interval in reversed(intervals):
        parts.append(interval)
        if (seconds := seconds - interval.seconds) <= 0:
            return merged(parts)
    return None


class CpuEstimator:
    """The recent CPU usage of one container. Times are seconds on the journal's clock."""

    def __init__(self) -> None:
        self.limit: int | None = None
        """The CPU limit in the newest sample."""
        self.sampled_at = self.saturated_at = -math.inf
        """The time of the newest sample, and the time of the newest sample that showed a saturation."""
        self.saturated_since = math.inf
        """When the present saturation began, or infinity. A change of the limit does not end a saturation."""
        self.relieved_at = -math.inf
        """The time of the newest sample outside a saturation."""
        self.threads: int | None = None
        """How many threads wanted to run at once when the container was last throttled; None: not known."""
        self.busy_threads: int | None = None
        """The agent's newest count of the threads that always run or wait; None: it has not counted them."""
        self.load: Load | None = None
        """The newest need that may be remembered as a peak.

        It is None during the container's start, and until a saturation has ended.
        """
        self.peak_needs, self.peak_uses = Peaks(), Peaks()
        self._under_limit: deque[Interval] = deque(maxlen=round(tuning.SETTLED_S / tuning.CFS_PERIOD_S))
        """The newest samples that were taken entirely under the present `limit`."""
        self._recent: deque[Interval] = deque(maxlen=self._under_limit.maxlen)
        """The newest samples, under whichever limits they were taken."""
        self._span = Span()
        self._measurements: deque[_Measurement] = deque(maxlen=2)
        self._backlog: Backlog | None = None
        """The work done since a queue began to grow; None: the container has no queue."""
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
        """Add a sample, which has the container's usage since the previous sample.

        `latency_ms` is the time that a burst may take. `late` says that the workload is in an episode.
        """
        if (seconds := now - self.sampled_at) <= 0:
            return
        if sample.real_time_cpu:  # those threads need no limit, and a peak does not say whose it was
            usage = sample.usage.model_copy(update={"cpu": ordinary_usage(sample.usage.cpu, sample)})
            sample = sample.model_copy(update={"usage": usage, "cpu_peak": None})
        seconds = seconds if seconds < tuning.STALE_S else tuning.CFS_PERIOD_S
        self.sampled_at, self._late_at = now, now if late else self._late_at
        self._started_at = self._started_at if sample.age_ms is None else now - sample.age_ms / 1000
        self.busy_threads = sample.busy_threads
        self.peak_uses.add(max(sample.usage.cpu, sample.cpu_peak or 0), now)
        self._recent.append(Interval(seconds, sample.usage.cpu))
        if self._backlog:
            self._backlog.add(sample.usage.cpu, seconds)
        if sample.limits.cpu_limit == self.limit:
            strain = (sample.cpu_throttled_percent, sample.cpu_throttled_ms, sample.cpu_pressure_percent)
            self._under_limit.append(Interval(seconds, sample.usage.cpu, *(value or 0 for value in strain)))
        else:
            self._change_limit(sample, seconds, late=late)
        if self.limit and (last := self.newest):
            self._note_saturation(last, self.limit, signs)
        if self.limit and (last := self.newest or (self.last(0) if self.threads is None else None)):
            self._count_threads(last, self.limit, signs)
        self._span.add(sample, seconds)
        # A measurement should end with one of the agent's regular samples, because only those report `cpu_peak`.
        # The fast samples between them end a measurement only if it has grown to twice the usual length.
        regular = sample.cpu_peak or seconds > SHORT_SAMPLE_S
        if self._span.seconds >= (tuning.MEAN_S - tuning.SATURATED_S if regular else tuning.SETTLED_S):
            self._measure(self._span, signs, latency_ms)
            self._span = Span(self.limit)

    def _change_limit(self, sample: ContainerUse, seconds: float, *, late: bool) -> None:
        """Handle the first sample with another limit. It was taken partly under the previous limit."""
        # A late workload can be raised before any sample has shown it saturated. It has a queue nevertheless.
        if late and self.limit and not self._backlog:
            self._backlog = Backlog()
            self._backlog.add(min(sample.usage.cpu, self.limit), tuning.SATURATED_S)
        if self.limit and self.threads is None:
            self.threads = threads.from_throttling(self.limit, sample.cpu_throttled_ms or 0, seconds)
        self.limit = self._span.limit = sample.limits.cpu_limit
        self._under_limit.clear()

    @property
    def newest(self) -> Interval | None:
        """The shortest recent interval that can show a saturation.

        That takes two fast samples, or a single fast sample if the container is known to have a queue.
        """
        return self.last(tuning.SATURATED_S) or (self.last(tuning.SATURATED_S / 2) if self._backlog else None)

    def last(self, seconds: float) -> Interval | None:
        """The usage over at least the last `seconds`; None: the present limit was not sampled for that long."""
        return _merge_newest(self._under_limit, seconds)

    @property
    def saturated(self) -> bool:
        """Whether the newest samples show that the container is saturated."""
        return self.saturated_at == self.sampled_at > -math.inf

    @property
    def measured(self) -> bool:
        """Whether the newest sample completed a measurement, so that `need` may have changed."""
        return not self._span.seconds

    @property
    def use(self) -> float:
        """The mean usage of about the last second in millicores, even if the limit changed in that time."""
        return (_merge_newest(self._recent, tuning.MEAN_S) or merged(self._recent)).used if self._recent else 0

    @property
    def need(self) -> int | None:
        """The CPU limit that the container needs now, which is the higher of the last two measurements.

        It is None before the first measurement, and if the container was saturated since the last measurement.
        """
        unknown = not self._measurements or self.saturated_at > self.sampled_at - self._span.seconds
        return None if unknown else math.ceil(max(measurement.need for measurement in self._measurements))

    def _note_saturation(self, last: Interval, limit: int, signs: Signs) -> None:
        if signs.saturated(last.used, limit, last.throttled_percent):
            self.saturated_at, self.saturated_since = self.sampled_at, min(self.saturated_since, self.sampled_at)
            if self._backlog is None:
                self._backlog = Backlog()
                self._backlog.add(min(last.used, limit), last.seconds)
        elif self.sampled_at - self.saturated_at >= tuning.RELIEVED_S and self.last(tuning.RELIEVED_S):
            self.saturated_since, self.relieved_at = math.inf, self.sampled_at

    def _count_threads(self, last: Interval, limit: int, signs: Signs) -> None:
        """Estimate the number of busy threads from the time for which the container was throttled.

        The estimate can be too high, so the lowest count is kept. It rises only when it has proved too low: when
        the container is still throttled under a limit of one CPU for each counted thread, uses more than that,
        or has more busy threads by the agent's count.
        """
        if self.threads is not None and limit >= self.threads * MILLICORES_PER_CPU:
            proof = self.last(tuning.SATURATED_S if self.saturated else tuning.MEAN_S)
            found = proof and threads.from_throttling(limit, proof.throttled_ms, proof.seconds)
            by_usage = threads.from_peak(round(min(last.used, limit)))
            self.threads = max(found or self.threads, by_usage, self.busy_threads or 0)
        elif signs.near_limit(last.used, limit) and (
            found := threads.from_throttling(limit, last.throttled_ms, last.seconds)
        ):
            at_recent_peak = threads.from_peak(self.peak_uses.since(self.sampled_at - tuning.STALE_S) or 0)
            found = max(found, at_recent_peak)  # under a low limit, not all threads get to run
            self.threads = min(found, self.threads or found)

    def _measure(self, span: Span, signs: Signs, latency_ms: float | None) -> None:
        """Turn the samples of `span` into a need.

        While a queue grows or drains, the usage differs from the load. The load is then taken from `Backlog`.
        """
        used, since, limit = span.work / span.seconds, self.sampled_at - span.seconds, self.limit or math.inf
        usage_to_limit = tuning.MARGIN * 100 / signs.cpu_percent
        if backlog := self._backlog:
            drains = self._late_at > since and used > backlog.load * tuning.MARGIN
            if not (drains or self.saturated_at > since or spends_quota(used, self.limit)):
                self._backlog = None
            load = Load(round(backlog.load * usage_to_limit), self.sampled_at - backlog.seconds)
            self._measurements.append(
                _Measurement(0, limit if self._backlog else min(used * usage_to_limit, limit))
            )
        else:
            # Bursts count as a peak only if three measurements in a row show them. The second in which a steady
            # load begins, and the second in which it ends, each look like a burst too.
            bursts = min(span.need(latency_ms), limit)
            repeated = (
                min(bursts, *(earlier.bursts for earlier in self._measurements))
                if len(self._measurements) == 2
                else 0
            )
            load = Load(round(max(used * usage_to_limit, repeated)), since)
            self._measurements.append(_Measurement(bursts, max(load.millicores, bursts)))
        self.peak_needs.add(load.millicores, self.sampled_at)
        counts_as_peak = self.saturated_since == math.inf and load.since > self._started_at + tuning.STARTUP_WORK_S
        self.load = load if counts_as_peak else None
