"""What is asked of the service, and when. Also imported inside the container: the standard library alone."""

import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Final

ANSWER_S: Final = 0.002
"""CPU time of one answer."""
IDLE: Final = 0.015
BUSY: Final = 0.15
"""CPUs that the requests of a second need. All containers together must leave some of two CPUs to catch up."""

Course = Callable[[float], float]
"""A value that changes; its argument is how much of the trace is over, 0 to 1."""


@dataclass(frozen=True)
class Trace:
    """The work of one run. It begins with what a limit of `START` carries."""

    what: str
    cpus: Course
    together: int = 1
    """Requests that arrive at once; then nothing, until the mean is `cpus` again."""
    waits_s: Course = lambda _: 0.0
    """What an answer takes longer for a reason that is not CPU."""
    memory_mib: Course = lambda _: 0.0
    """What the service wants to hold, beside its program."""
    peak_cpus: float = 0.2
    peak_mib: int = 64
    """Limits with which all of it is carried."""

    def arrivals(self, seconds: float) -> Iterator[float]:
        """When each request arrives, in seconds since the begin of a trace that takes so long."""
        at = 0.0
        while at < seconds:
            for _ in range(self.together):
                yield at
            at += self.together * ANSWER_S / self.cpus(at / seconds)


def _from(begin: float, before: float, after: float) -> Course:
    return lambda over: before if over < begin else after


TRACES: Final = {
    "step": Trace("the load rises tenfold at once", _from(0.1, IDLE, BUSY)),
    "burst": Trace(
        "ten requests at once, then a rest: 40 % of the limit, and throttled", lambda _: 0.02, together=10
    ),
    "ramp": Trace("the load rises tenfold, steadily", lambda over: IDLE + (BUSY - IDLE) * over),
    "day": Trace(
        "a day with two rush hours, compressed",
        lambda over: IDLE + (BUSY - IDLE) * math.sin(2 * math.pi * over) ** 2,
    ),
    "memory": Trace(
        "memory grows by 10 MiB a second to five times the limit",
        lambda _: IDLE,
        memory_mib=_from(0.1, 0, 320),
        peak_mib=384,
    ),
    "database": Trace(
        "answers wait 0.4 s for a database, and the CPU is busy, too",
        _from(0.1, IDLE, 0.04),
        waits_s=_from(0.1, 0, 0.4),
    ),
}
