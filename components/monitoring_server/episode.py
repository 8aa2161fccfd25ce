"""One open episode of a workload."""

from dataclasses import dataclass, field
from typing import Final

from components.monitoring_server.evidence import Grade
from components.monitoring_server.pace import NEVER
from components.monitoring_server.window import Window
from schemas.metrics import ContainerUse
from schemas.performance import Ending, PerfOutcome

LOAD_MILLICORES: Final = 50
"""Less use is no load whose end could be seen."""
LOAD_LEFT: Final = 0.7
"""A load goes on while its peaks reach this share of what the workload got when it became late."""


@dataclass
class Load:
    """Whether the work that made a workload late still comes. Times are those at which a sample's span began."""

    cpu: int
    """The millicores that it used when it became late. It wanted at least that."""
    memory_limit: int | None
    busy_at: float = NEVER
    sampled_at: float = NEVER

    def add(self, use: ContainerUse, began_at: float) -> None:
        """Add a container sample. With more memory the same work may take less CPU, so less use shows nothing."""
        self.sampled_at = began_at
        busy = max(use.usage.cpu, use.cpu_peak or 0) >= LOAD_LEFT * self.cpu
        if busy or use.limits.memory_limit != self.memory_limit:
            self.busy_at = began_at


@dataclass
class Episode:
    """The time from the first sign of degradation to its ending."""

    episode_id: str
    first_bad_at: float
    """When the first sign came, monotonic seconds."""
    since_ms: int = 0
    """The same moment in UTC epoch ms, as it was first published."""
    windows: set[Window] = field(default_factory=set)
    """The metrics that crossed their threshold during the episode."""
    event_id: str = ""
    """The id of the newest event."""
    reported_values: dict[str, float] = field(default_factory=dict)
    """The metrics as that event told them."""
    outcome: PerfOutcome | None = None
    """The newest outcome of its events."""
    raised_at: float = NEVER
    """When the newest event was raised."""
    due_at: float = NEVER
    """When the next event is due, if nothing changes."""
    grade: Grade = Grade.CONCLUSIVE
    """The evidence of the newest event. If PolicyManager finds no cause in it, a better one is worth another."""
    killed_at_limit_mib: int = 0
    """The memory limit of a kill that the newest event reported. More kills under it wait for a regular event."""
    load: Load | None = None
    """None: it is only busy, or it used next to no CPU."""
    untold: Ending | None = None
    """How it ended in silence. Its recovery event follows when good samples come again."""

    def note_load(self, cpu: int, memory_limit: int | None, changed_at: float) -> None:
        """Note the use in an event that tells it late. After a raise, that may be a queue's draining."""
        counts = self.load is None or changed_at < self.first_bad_at
        if counts and cpu >= (self.load.cpu if self.load else LOAD_MILLICORES):
            self.load = Load(cpu, memory_limit)
