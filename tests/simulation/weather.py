"""How badly frames travel, and what delays are aimed at."""

from dataclasses import dataclass, field
from typing import Final

from schemas.codec import Frame

EXCHANGES: Final = (
    *(b"resources/validate", b"validate/reply", b"resources/desired", b"desired/reply", b"resources/actual"),
    *(b"actual/reply", b"resources/reconcile", b"resources/state", b"/update", b"update/reply", b"/actual"),
    *(b"status/get", b"status/reply", b"/info", b"scaling/action", b"scaling/status", b"perf/", b"component/"),
)
METRICS: Final = (b"/app/", b"/containers", b"perf/degraded", b"perf/recovered")
"""What matters only where MonitoringServer runs."""
OBSERVATIONS: Final = (b"/actual", b"/info", b"status/reply")
"""What agents tell."""


@dataclass
class Aim:
    """Trouble for the frames of one topic, or of one exchange."""

    about: bytes
    """In the topic or in what is said."""
    until: float
    late_s: float
    """By at most so much each hop is late."""

    def takes(self, frame: Frame) -> bool:
        """Whether it strikes this frame."""
        return self.about in frame.topic.encode() or self.about in frame.payload


@dataclass
class Weather:
    """How badly frames travel."""

    slow: float = 0.02
    """Share of frames that take long."""
    slow_s: float = 2.0
    jitter_s: float = 0.01
    """By so much the others differ, so that topics overtake each other."""
    doubled: float = 0.02
    aims: list[Aim] = field(default_factory=list)

    def late(self, frame: Frame, now: float) -> float:
        """How late a frame may be because somebody aims at it."""
        self.aims = [aim for aim in self.aims if aim.until > now]
        return max((aim.late_s for aim in self.aims if aim.takes(frame)), default=0.0)
