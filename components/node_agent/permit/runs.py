"""What one run of a workload carries over to the next. Pure. Amounts are in MiB, and times are monotonic.

A run starts with the smallest floor × factor^k that holds what the last run really used. A raise whose room stayed
unused is not carried over. Otherwise a program that sizes its heap by its limit would grow with each start.

A program that is told to take a share of its limit as its heap would grow even so, because it fills that heap.
Such a run starts with its baseline, and gets the rest once it has sized itself. Only a run that has failed for
lack of memory enlarges the next start, up to the limit that it had at its end.

The kernel cannot see a full heap, so an error exit after a raise is suspected to be one. That enlarges the heap
once. If a run with that heap fails in the same way, the start returns to what it was. There is no new suspicion
until a run has succeeded, or has lasted clearly longer.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from components.node_agent.heaps import sizes_heap_by_limit
from components.node_agent.observing.endings import ORDINARY_EXITS
from components.node_agent.observing.observe import Observation
from components.node_agent.permit.store import LastRun, StoredPermit, Suspicion
from components.node_agent.runtime import NO_LIMITS, Container
from schemas.instant import PERMITTED_MAX, InstantBounds
from schemas.limits import Limits
from schemas.metrics import ContainerUse, OomCause
from schemas.performance import START_MAX_S

STARTS_S: Final = 2.0
"""For this long a run may get the limit that is carried over. The report of the last run's kill can be late."""
LONGER: Final = 1.5
"""Two runs have ended at the same point unless one lasted this many times as long as the other."""


@dataclass
class _Attempt:
    began_at: float
    start_limit: int
    """The limit by which it has sized its heap."""
    last_raise: int = 0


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
    ran_out_at: int = 0
    suspicion: Suspicion | None = None
    attempt: _Attempt | None = None
    last_attempt: _Attempt | None = None
    """This run and the one before it, each until its exit code is known."""

    def ran_out(self, limit: int) -> None:
        """Record that a run ran out of memory at this limit. The next run may have begun already."""
        needed = min(limit, self.raised_to)
        self.needed, self.inherited = max(self.needed, needed), max(self.inherited, needed)
        self.ran_out_at = max(self.ran_out_at, limit)

    def has_lasted(self, seconds: float) -> None:
        """A run that outlasts a suspected one has got past its error."""
        if self.suspicion and seconds > LONGER * self.suspicion.lasted_s:
            self.suspicion = None

    def exited(self, code: int | None, at: float, *, is_newest: bool) -> None:
        """Record an exit. It may be reported twice, and after the next run has begun."""
        attempt = self.attempt if is_newest else self.last_attempt
        if attempt is None or code is None:
            return
        self.attempt, self.last_attempt = (None, self.last_attempt) if is_newest else (self.attempt, None)
        lasted_s = max(0, (at if is_newest else self.began_at) - attempt.began_at)
        self.has_lasted(lasted_s if code else math.inf)
        if not self.sizes_itself or code in ORDINARY_EXITS:
            return
        if suspicion := self.suspicion:
            is_repeated = code == suspicion.exit_code and LONGER * lasted_s >= suspicion.lasted_s
            if is_repeated and attempt.start_limit >= self.ran_out_at:
                self.ran_out_at = suspicion.ran_out_before
        elif attempt.last_raise > self.ran_out_at:
            self.suspicion = Suspicion(exit_code=code, lasted_s=lasted_s, ran_out_before=self.ran_out_at)
            self.ran_out_at = attempt.last_raise
        self.ran_out(min(attempt.last_raise, self.ran_out_at))


class Runs:
    """The newest run of each permitted workload."""

    def __init__(self, stored: StoredPermit | None) -> None:
        self._runs: dict[str, _Run] = {}
        for name, known in stored.workloads.items() if stored else ():
            if stored and (last := stored.runs.get(name)):
                origin = (known.identity.image_id, known.identity.created_with)
                self._runs[name] = _Run(known.bounds.runtime_id, origin, **dict(last))

    @property
    def last(self) -> dict[str, LastRun]:
        """What each run would leave if it ended now."""
        return {
            name: LastRun(
                needed=run.needed, raised_to=run.raised_to, ran_out_at=run.ran_out_at, suspicion=run.suspicion
            )
            for name, run in self._runs.items()
        }

    @property
    def ran_out(self) -> frozenset[str]:
        """The containers that have lacked memory in some run, by id."""
        return frozenset(run.container_id for run in self._runs.values() if run.ran_out_at)

    def measured(self, highest: Mapping[str, int]) -> None:
        """Learn the highest usages, by workload."""
        for name, used in highest.items():
            if run := self._runs.get(name):
                run.needed = max(run.needed, used)

    def raised(self, name: str, limit: int, used: int) -> None:
        """Learn of an instant raise."""
        if run := self._runs.get(name):
            run.needed, run.raised_to = max(run.needed, used), max(run.raised_to, limit)
            if run.attempt:
                run.attempt.last_raise = limit

    def killed(self, report: ContainerUse) -> None:
        """Learn of an OOM kill. Its run may go on, if the victim was a child process."""
        if (run := self._runs.get(report.workload_id)) and report.oom_cause in (None, OomCause.CONTAINER):
            run.ran_out(limit := report.limits.memory_limit or 0)
            if run.suspicion:  # a kill is no guess, so it is never taken back
                proven = max(limit, run.suspicion.ran_out_before)
                run.suspicion = run.suspicion.model_copy(update={"ran_out_before": proven})

    def note_endings(self, seen: Observation) -> None:
        """Learn which runs may have failed with a full heap."""
        for ended in seen.ended:
            if run := self._runs.get(ended.name):
                is_newest = (ended.id, ended.pid) == (run.container_id, run.pid)
                run.exited(ended.exit_code, seen.at, is_newest=is_newest)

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
                    if run.attempt:
                        run.attempt.start_limit = wanted
            elif limit:
                self._runs.pop(container.name, None)
        for name in list(self._runs)[:-PERMITTED_MAX]:
            del self._runs[name]
        return found

    def later_limits(self, permitted: tuple[InstantBounds, ...], now: float) -> dict[str, int]:
        """By container id, the limits that runs should get when they have sized their heaps."""
        runs = ((one, self._runs.get(one.workload_id)) for one in permitted)
        return {
            bounds.runtime_id: _limit_for(run.inherited, _floor(run, bounds), bounds)
            for bounds, run in runs
            if run and run.container_id == bounds.runtime_id and _heap_base(run, bounds)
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
            run.last_attempt, run.attempt = run.attempt, _Attempt(run.began_at, limit)
            run.exited(container.exit_code, now, is_newest=False)
        elif run.attempt:
            run.has_lasted(now - run.began_at)
            if limit < run.limit:
                run.needed, run.attempt.last_raise = min(run.needed, limit), min(run.attempt.last_raise, limit)
        run.sizes_itself = sizes_heap_by_limit(container.program)
        run.limit, self._runs[container.name] = limit, run
        return run


def _heap_base(run: _Run, bounds: InstantBounds) -> int | None:
    """The limit by which a run should size its heap; None: it has no such heap, or keeps its raises for ever."""
    if not (run.sizes_itself and bounds.memory):
        return None
    return bounds.memory.baseline or (_floor(run, bounds) if bounds.memory.restore_after_s else None)


def _created(run: _Run) -> int:
    return (run.origin[1] or NO_LIMITS).memory_limit or run.first_limit


def _floor(run: _Run, bounds: InstantBounds) -> int:
    return (bounds.memory and bounds.memory.floor) or _created(run)


def _limit_for(needed: int, limit: int, bounds: InstantBounds) -> int:
    while limit < min(needed, bounds.most.memory_limit or 0):
        limit = max(limit + 1, math.ceil(limit * bounds.factor))
    return limit


def _start_limit(run: _Run, bounds: InstantBounds) -> int | None:
    """None: the run keeps the limit that Podman gave it."""
    if bounds.memory is None:
        return None
    base = _heap_base(run, bounds)
    needed = min(run.inherited, run.ran_out_at) if base else run.inherited
    limit, created = _limit_for(needed, base or _floor(run, bounds), bounds), _created(run)
    is_unused_raise = max(limit, created) < run.first_limit <= run.raised_to and bounds.memory.restore_after_s
    is_due = min(run.inherited, limit) > run.first_limit or is_unused_raise
    return limit if is_due and run.limit <= max(limit, run.first_limit) else None
