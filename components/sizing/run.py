"""Turns the samples of one run of a container into the CPU and memory that its profile remembers."""

from dataclasses import dataclass, field
from math import inf
from typing import Final

from components.signals import thread_estimate as threads
from components.signals.memory_floor import MemoryFloor
from components.signals.signs import (
    DEFAULT_SIGNS,
    REREADS,
    cache_is_short,
    rereads_its_files,
    unseen_in,
)
from components.sizing.cpu_need import SPAN_S, Span
from components.sizing.following import Bounds, RestMeter, followed, note_usage
from components.sizing.present_need import STARTING_MS, PresentNeed
from components.sizing.profile import STARTS_MAX, WINDOW_S, Profile
from components.sizing.start import START_PHASE_S, Start
from schemas.limits import parse_cpuset
from schemas.messages.metrics import ContainerUse
from schemas.units import MILLICORES_PER_CPU

GAP_S: Final = 30.0
"""A workload without a sample for this long has stopped. Its next sample begins a start."""


@dataclass(slots=True)
class ProfiledRun:
    """A container's run, as far as its samples show it. Times are monotonic."""

    runtime_id: str
    began: float
    sampled: float
    is_resumed: bool = False
    """Whether earlier samples of this run were learnt, as before a restart of PolicyManager."""
    span: Span = field(default_factory=Span)
    stalled_s: float = 0.0
    """The time of `span` in which it was late, or waited for a processor or for memory."""
    working_set_mib: int = 0
    used_mib: int | None = None
    """Its usage of memory in the last sample."""
    needs: PresentNeed = field(default_factory=PresentNeed)
    _rest: RestMeter = field(default_factory=RestMeter)
    _throttled_ms: float = 0.0
    """The throttled time of `span`, summed over the processors."""
    _cpuset: str | None = None
    _memory_limit: int | None = None
    """The memory limit in the previous regular sample."""
    _age_ms: int = 0
    _start: Start = field(default_factory=Start)
    _floor: MemoryFloor = field(default_factory=MemoryFloor)
    _cache: MemoryFloor = field(default_factory=MemoryFloor)
    _refaulted_at: float | None = None

    def is_continued_by(self, use: ContainerUse, at: float) -> bool:
        """Return whether a sample belongs to this run.

        A restart keeps the container's id, but resets its age. Samples can arrive slightly out of order, so only
        an age below half of the previous one counts as a restart.
        """
        younger = use.age_ms is not None and use.age_ms < self._age_ms / 2
        return use.runtime_id == self.runtime_id and at - self.sampled <= GAP_S and not younger

    def add_cpu(self, use: ContainerUse, at: float, *, late: bool) -> None:
        """Add a sample to the span. Throttling by its own limit is counted by the span, not in `stalled_s`."""
        seconds = at - self.sampled
        self.sampled = at
        if not self.span.seconds:  # a new span begins
            self.stalled_s = 0.0
            self._throttled_ms = 0.0
        if late or cache_is_short(use):
            stalled_share = 1.0
        else:
            behind_others = 0 if use.cpu_throttled_percent else (use.cpu_pressure_percent or 0)
            stalled_share = max(behind_others, use.memory_pressure_percent or 0) / 100
        self.stalled_s += stalled_share * seconds
        self._throttled_ms += use.cpu_throttled_ms or 0
        self._cpuset = use.limits.cpuset_cpus or self._cpuset
        self.span.add(use, seconds)

    def cpu_need(self, latency_ms: float | None) -> float:
        """Return the millicores that the span needed, but no more than its threads and its processors can use.

        The need of a throttled container is an estimate, such as twice its limit. For one busy thread under a
        limit of 0.9 CPU that is 1.8 CPU, of which the thread could use only 1.
        """
        span = self.span
        busy_threads: float = max(1, threads.from_peak(span.peak), threads.from_mean(span.work / span.seconds))
        if span.throttled and span.limit:  # the limit hides threads from the peak, but not from the throttled time
            counted = threads.from_throttling(span.limit, self._throttled_ms, span.seconds)
            busy_threads = max(busy_threads, counted or inf)
        processors = len(parse_cpuset(self._cpuset)) if self._cpuset else inf
        return min(span.need(latency_ms), min(busy_threads, processors) * MILLICORES_PER_CPU)

    def hides_need(self, own_limit: int | None) -> bool:
        """Return whether the span's usage is below its need for another reason than the workload's own limit."""
        lowered = self.span.throttled and (self.span.limit or 0) < (own_limit or 0)
        return lowered or 100 * self.stalled_s >= DEFAULT_SIGNS.pressure_percent * self.span.seconds

    def learn(self, profile: Profile, use: ContainerUse, at: float) -> bool:
        """Add all of a sample except its CPU usage to the profile, and return whether the advice may change."""
        self._age_ms = use.age_ms or self._age_ms
        self.needs.add(use, at)
        # Each step must run, so the results are collected in a list first.
        changes = [
            self._learn_start(profile, use),
            self._learn_peaks(profile, use, at),
            self._learn_shortage(profile, use, at),
            self._learn_growth(profile, use, at),
            self._learn_heap(profile, use),
            self._learn_shm(profile, use, at),
            self._learn_speed(profile, use),
            self._learn_fill(profile, use, at),
        ]
        return any(changes)

    def _learn_start(self, profile: Profile, use: ContainerUse) -> bool:
        start = self._start
        counted = self._start.seen
        before = self._start.millicores
        if not start.add(use):
            return False
        if start.seen:
            earlier = profile.start_cpu[:-1] if counted else profile.start_cpu
            profile.start_cpu = [*earlier, start.millicores][-STARTS_MAX:]
        elif not self.is_resumed:  # all that it has used since would count as its start
            profile.unseen_start_cpu = start.millicores
        return start.millicores != before

    def _learn_peaks(self, profile: Profile, use: ContainerUse, at: float) -> bool:
        window = profile.usage.windows[-1]
        memory = max(use.usage.memory, use.memory_peak or 0)
        before = (profile.starts[-1], window.memory, window.working_set)
        if at - self.began <= START_PHASE_S:
            profile.starts[-1] = max(profile.starts[-1], memory)
        if not use.oom_kills:  # the report of a kill measures nothing
            self.working_set_mib = use.memory_working_set or 0
        window.memory = max(window.memory, memory)
        profile.run_peak = max(profile.run_peak, memory, 1)
        window.working_set = max(window.working_set, self.working_set_mib)
        return before != (profile.starts[-1], window.memory, window.working_set)

    def _learn_speed(self, profile: Profile, use: ContainerUse) -> bool:
        """Note the memory for which a raise would come too late, or not at all."""
        if use.oom_kills:
            return False
        window = profile.usage.windows[-1]
        used = use.usage.memory
        before = (window.memory_jump, window.reread_files, profile.early_peaks)
        window.reread_files = max(window.reread_files, self.working_set_mib - used)
        if use.age_ms is not None and use.age_ms < STARTING_MS:
            earlier = profile.early_peaks if self.used_mib is None else profile.early_peaks[:-1]
            profile.early_peaks = [*earlier, profile.starts[-1]][-STARTS_MAX:]
        elif self.used_mib is not None:
            window.memory_jump = max(window.memory_jump, self.needs.highest_memory - self.used_mib)
        self.used_mib = used
        return before != (window.memory_jump, window.reread_files, profile.early_peaks)

    def _learn_fill(self, profile: Profile, use: ContainerUse, at: float) -> bool:
        before = followed(profile.fills)
        if use.oom_kills:  # a program that sizes itself is not killed
            profile.fills = []
        else:
            used = use.usage.memory
            limit = use.limits.memory_limit or 0
            bounds = Bounds(
                use.runtime_id, profile.baseline.memory_limit or 0, profile.maximum("memory_limit") or 0
            )
            note_usage(profile.fills, bounds, used, limit, rests=self._rest.add(used, limit, at))
        return before != followed(profile.fills)

    def _learn_shortage(self, profile: Profile, use: ContainerUse, at: float) -> bool:
        window = profile.usage.windows[-1]
        limit = use.limits.memory_limit or 0
        if not use.oom_kills or use.memory_limit_hits is not None:  # the report of a kill has the exact limit
            # The counts of a sample that spans a raise may be from before it, so they only prove the lower limit.
            previous_limit = self._memory_limit or limit
            self._memory_limit = limit
            limit = min(limit, previous_limit)
        if use.oom_kills and use.killed_by_other_limit:
            window.foreign_kills += use.oom_kills
        elif use.oom_kills or use.memory_limit_hits:
            window.kills += use.oom_kills or 0
            window.killed_at_limit = max(window.killed_at_limit, limit if use.oom_kills else 0)
            window.missed_raise |= bool(use.oom_kills) and limit < (profile.maximum("memory_limit") or inf)
            window.memory_exhausted = max(window.memory_exhausted, limit)
            profile.run_peak = max(profile.run_peak, limit)
        elif limit > window.cache_short and rereads_its_files(use):
            if self._refaulted_at is None or at - self._refaulted_at > GAP_S:
                self._refaulted_at = at
            elif at - self._refaulted_at >= SPAN_S:  # one burst of refaults is no shortage
                window.cache_short = limit
                self._refaulted_at = None
        elif limit > window.cache_unseen and REREADS in (unseen_in(use) or ()):
            window.cache_unseen = limit
        else:
            return False
        return True

    def _learn_heap(self, profile: Profile, use: ContainerUse) -> bool:
        window = profile.usage.windows[-1]
        enlarged_to = self._floor.enlarged_to
        before = window.heap_enlarged_to
        window.heap_enlarged_to = max(before, enlarged_to)
        if profile.heap is not None and not enlarged_to:
            window.memory_with_own_heap = max(window.memory_with_own_heap, use.usage.memory)
        return before != window.heap_enlarged_to

    def _learn_shm(self, profile: Profile, use: ContainerUse, at: float) -> bool:
        window = profile.usage.windows[-1]
        before = (window.shared_memory, window.shm_full, profile.died_of_sigbus)
        window.shared_memory = max(window.shared_memory, use.memory_shared or 0)
        window.shm_full |= use.fills_default_shm
        profile.died_of_sigbus &= at - self.began < WINDOW_S
        return before != (window.shared_memory, window.shm_full, profile.died_of_sigbus)

    def _learn_growth(self, profile: Profile, use: ContainerUse, at: float) -> bool:
        floor = self._floor
        before = (profile.leak_mib, profile.cache_grows)
        self._cache.add_usage(max(0, self.working_set_mib - use.usage.memory), at)
        profile.cache_grows = self._cache.rising is not None
        floor.add(use, at, profile.heap, profile.baseline.memory_limit)
        rise = floor.fatal if use.oom_kills else floor.rising
        if rise:
            profile.leak_mib = round(rise.mib_per_s * rise.seconds)
            profile.leak_s = round(rise.seconds)
            profile.leak_held_back = not profile.background and floor.lacked_cpu(rise.start.at, rise.end.at)
        elif at - (floor.kill.at if floor.kill else self.began) > profile.leak_s:  # only a longer run disproves it
            profile.leak_mib = 0
            profile.leak_s = 0
            profile.leak_held_back = False
        return before != (profile.leak_mib, profile.cache_grows)
