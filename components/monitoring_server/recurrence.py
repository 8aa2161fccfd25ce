"""Finds bursts that a CPU limit delays again and again. Pure.

Each burst spoils only a sample or two, so the window never has enough bad ones. A service is late nevertheless if
its metric turns bad twice within ten seconds, and throttling explains it each time. A single burst does not count.

Throttling explains a bad sample only if it was long enough, and the good samples had clearly less of it.
"""

from collections import deque
from collections.abc import Sequence
from typing import Final, NamedTuple

from components.monitoring_server.confirmation import AFTER_S, BEFORE_S
from components.monitoring_server.pace import NEVER
from components.monitoring_server.window import Window
from schemas.metrics import ContainerUse

RECURS_WITHIN_S: Final = 10.0
COMPARED_S: Final = 2 * RECURS_WITHIN_S
"""A bad sample is compared with the good ones of this time."""
CLEARLY_MORE: Final = 1.5
THROTTLINGS_KEPT: Final = 64


class _Throttling(NamedTuple):
    """The throttled time that a container sample reports, and the sample's arrival."""

    ms: float
    at: float


class _BadSample(NamedTuple):
    window: Window
    value: float
    at: float
    may_count: bool
    """A series of bad samples counts only once."""

    @property
    def interval_s(self) -> float:
        return self.window.interval_s or 0

    @property
    def latency_ms(self) -> float:
        """It is 0 for another metric, which does not show how long the delay was."""
        return self.value if self.window.threshold.metric == "latency_ms" else 0

    @property
    def needed_ms(self) -> float:
        """Throttling is long enough if the latency would have been in time without it, or half as high."""
        return max(0, min(self.latency_ms - self.window.threshold.value, self.latency_ms / 2))


def _most_ms(throttlings: Sequence[_Throttling], within_s: float) -> float:
    """The longest throttled time in any span of `within_s`. Regular and fast samples are comparable in that."""
    return max(
        (sum(one.ms for one in throttlings if 0 <= last.at - one.at < within_s - AFTER_S) for last in throttlings),
        default=0.0,
    )


class Recurrence:
    """Pairs the bad samples of one workload with the throttling under its present limit."""

    __slots__ = ("_bad", "_delayed_at", "_evidence", "_throttlings")

    def __init__(self) -> None:
        self._throttlings: deque[_Throttling] = deque(maxlen=THROTTLINGS_KEPT)
        """The recent throttling that no bad sample has followed, the oldest first."""
        self._evidence: ContainerUse | None = None
        """The newest container sample with enough throttling to be a sign of a shortage."""
        self._bad: _BadSample | None = None
        """The first bad sample since the last container sample. The next one reports its last throttling."""
        self._delayed_at = NEVER

    def add_bad(self, window: Window, value: float, now: float) -> ContainerUse | None:
        """Add a bad sample. If that makes the workload late, returns the container sample that is the evidence."""
        self._bad = self._bad or _BadSample(window, value, now, may_count=window.turned_bad)
        return self._count(self._bad, now)

    def add_use(self, use: ContainerUse, now: float, *, is_short: bool) -> ContainerUse | None:
        """Add a container sample. Returns the same as `add_bad`."""
        if use.cpu_throttled_ms is None:  # the agent has left the counts to its next sample
            return None
        if use.cpu_throttled_ms:
            self._throttlings.append(_Throttling(use.cpu_throttled_ms, now))
        self._evidence = use if is_short else self._evidence
        if (bad := self._bad) is None:
            return None
        evidence, self._bad = self._count(bad, now), None
        for _ in self._causes(bad):
            self._throttlings.pop()
        return evidence

    def _count(self, bad: _BadSample, now: float) -> ContainerUse | None:
        if not (bad.may_count and self._evidence and self._is_explained(bad)):
            return None
        recurs = bad.at - self._delayed_at <= RECURS_WITHIN_S and bad.window.fresh(now)
        self._bad, self._delayed_at = bad._replace(may_count=False), bad.at
        if recurs:
            bad.window.fill(bad.value)
        return self._evidence if recurs else None

    def _causes(self, bad: _BadSample) -> list[_Throttling]:
        """The throttling since the application's sample before, and as much earlier one as the delay needs."""
        causes, total_ms = [], 0.0
        earliest_at = bad.at - max(BEFORE_S, bad.interval_s + bad.latency_ms / 1000)
        for one in reversed(self._throttlings):
            if one.at <= (bad.at - bad.interval_s if total_ms > bad.needed_ms else earliest_at):
                break
            causes.append(one)
            total_ms += one.ms
        return causes

    def _is_explained(self, bad: _BadSample) -> bool:
        causes, within_s = self._causes(bad), max(BEFORE_S, bad.interval_s)
        harmless = [one for one in self._throttlings if one not in causes and bad.at - one.at <= COMPARED_S]
        was_long_enough = sum(one.ms for one in causes) > bad.needed_ms
        return was_long_enough and _most_ms(causes, within_s) > CLEARLY_MORE * _most_ms(harmless, within_s)
