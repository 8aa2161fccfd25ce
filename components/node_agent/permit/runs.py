"""What one run of a workload carries over to the next. Pure. Amounts are in MiB, and times are monotonic.

A run starts with the smallest floor × factor^k that holds what the last run really used. A raise whose room stayed
unused is not carried over. Otherwise a program that sizes its heap by its limit would grow with each start.

A program that is told to take a share of its limit as its heap would grow even so, because it fills that heap.
Such a run starts at its floor, and gets the rest once it has sized itself.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from components.node_agent.observing.observe import Observation
from components.node_agent.permit.store import LastRun, StoredPermit
from components.node_agent.runtime import NO_LIMITS, Container
from schemas.instant import PERMITTED_MAX, InstantBounds
from schemas.limits import Limits
from schemas.metrics import OomCause
from schemas.performance import START_MAX_S

STARTS_S: Final = 2.0
"""For this long a run may get the limit that is carried over. The report of the last run's kill can be late."""


@dataclass
class _Run:
    container_id: str
    origin: tuple[str, Limits | None]
    """The image and the created limits."""
    pid: int = 0
    began_at: float = -math.inf
    first_limit: int = 0
    limit: int = 0
    needed: int = 0
    raised_to: int = 0
    inherited: int = 0
    """What the run before it needed."""
    sizes_itself: bool = False


class Runs:
    """The newest run of each permitted workload."""

    def __init__(self, stored: StoredPermit | None) -> None:
        self._runs: dict[str, _Run] = {}
        for name, known in stored.workloads.items() if stored else ():
            if stored and (last := stored.runs.get(name)):
                origin = (known.identity.image_id, known.identity.created_with)
                self._runs[name] = _Run(
                    known.bounds.runtime_id, origin, needed=last.needed, raised_to=last.raised_to
                )

    @property
    def last(self) -> dict[str, LastRun]:
        """What each run would leave if it ended now."""
        return {name: LastRun(needed=run.needed, raised_to=run.raised_to) for name, run in self._runs.items()}

    def measured(self, highest: Mapping[str, int]) -> None:
        """Learn the highest usages, by workload."""
        for name, used in highest.items():
            if run := self._runs.get(name):
                run.needed = max(run.needed, used)

    def raised(self, name: str, limit: int, used: int) -> None:
        """Learn of an instant raise."""
        if run := self._runs.get(name):
            run.needed, run.raised_to = max(run.needed, used), max(run.raised_to, limit)

    def note_kills(self, seen: Observation) -> None:
        """A run that was killed at its own limit has needed all of it."""
        for kill in seen.kills:
            if (run := self._runs.get(kill.container.name)) and kill.cause in (None, OomCause.CONTAINER):
                limit = min(kill.limits.memory_limit or 0, run.raised_to)
                run.needed, run.inherited = max(run.needed, limit), max(run.inherited, limit)

    def start_limits(
        self, permitted: tuple[InstantBounds, ...], seen: Observation, now: float, epoch_ms: int
    ) -> dict[str, int]:
        """Follow the runs. Returns, by container id, the limits that those which have just begun should get."""
        bounds, found = {one.runtime_id: one for one in permitted if one.memory}, {}
        for sample in seen.samples:
            container, limit = sample.container, sample.reading and sample.reading.limits.memory_limit
            if limit and container.id in bounds:
                run = self._follow(container, limit, now, max(0, epoch_ms - container.started_at) / 1000)
                if now - run.began_at < STARTS_S and (wanted := _start_limit(run, bounds[container.id])):
                    found[container.id] = wanted
            elif limit:
                self._runs.pop(container.name, None)
        for name in list(self._runs)[:-PERMITTED_MAX]:
            del self._runs[name]
        return found

    def later_limits(self, permitted: tuple[InstantBounds, ...], now: float) -> dict[str, int]:
        """By container id, the limits that runs should get when they have sized their heaps."""
        runs = ((one, self._runs.get(one.workload_id)) for one in permitted)
        return {
            bounds.runtime_id: _limit_for(run.inherited, run, bounds)
            for bounds, run in runs
            if run and run.container_id == bounds.runtime_id and _starts_at_floor(run, bounds)
            if now - run.began_at < START_MAX_S and run.inherited > run.limit
        }

    def _follow(self, container: Container, limit: int, now: float, age_s: float) -> _Run:
        origin = (container.image_id, container.created_with)
        run = self._runs.pop(container.name, None)
        if run is None or not (run.container_id == container.id or run.origin == origin):
            run = _Run(container.id, origin)
        if (run.container_id, run.pid) != (container.id, container.pid):
            run.container_id, run.pid, run.began_at, run.first_limit = (
                container.id,
                container.pid,
                now - age_s,
                limit,
            )
            run.inherited, run.needed = run.needed, 0 if age_s < STARTS_S else min(run.needed, limit)
        elif limit < run.limit:
            run.needed = min(run.needed, limit)
        run.sizes_itself = any(heap.size is None for heap in container.program.heaps)
        run.limit, self._runs[container.name] = limit, run
        return run


def _starts_at_floor(run: _Run, bounds: InstantBounds) -> bool:
    """A raise that must never be taken back stays for the next run, whatever that makes of it."""
    return run.sizes_itself and bool(bounds.memory and bounds.memory.restore_after_s)


def _created(run: _Run) -> int:
    return (run.origin[1] or NO_LIMITS).memory_limit or run.first_limit


def _limit_for(needed: int, run: _Run, bounds: InstantBounds) -> int:
    limit = (bounds.memory and bounds.memory.floor) or _created(run)
    while limit < min(needed, bounds.most.memory_limit or 0):
        limit = max(limit + 1, math.ceil(limit * bounds.factor))
    return limit


def _start_limit(run: _Run, bounds: InstantBounds) -> int | None:
    """None: the run keeps the limit that Podman gave it."""
    if bounds.memory is None:
        return None
    needed = 0 if _starts_at_floor(run, bounds) else run.inherited
    limit, created = _limit_for(needed, run, bounds), _created(run)
    is_unused_raise = max(limit, created) < run.first_limit <= run.raised_to and bounds.memory.restore_after_s
    is_due = min(run.inherited, limit) > run.first_limit or is_unused_raise
    return limit if is_due and run.limit <= max(limit, run.first_limit) else None
