"""The throttling counters of a container's cgroups. With crun there are two, which are out of phase."""

from collections import Counter

PERIOD_S = 0.1
TURN_S = 37.0
"""Levels with one quota throttle in turns, for a long time each. So their totals drift apart."""


class Periods:
    """What `cpu.stat` shows on each level, by the names in `Counters`."""

    def __init__(self, levels):
        self._levels = [(level, Counter(cpu_periods=0, cpu_throttled=0, cpu_throttled_us=0)) for level in levels]

    def count(self, now, seconds, throttled_us=0):
        """Add a time with work that has ended now. If it was throttled at all, then in each of its periods."""
        for number, (_, counters) in enumerate(self._levels):
            phase = number / len(self._levels)
            periods = int(now / PERIOD_S + phase) - int((now - seconds) / PERIOD_S + phase)
            counters["cpu_periods"] += periods
            if throttled_us and number == int(now / TURN_S) % len(self._levels):
                counters.update(cpu_throttled=periods, cpu_throttled_us=throttled_us)

    def read(self):
        return dict(self._levels)
