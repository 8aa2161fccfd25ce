"""Gathers everything that the rules may know about one workload at one moment."""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from components.config.ranking import is_service
from components.config.settings import PolicySettings
from components.policy_manager.inputs.headroom import Headroom
from components.policy_manager.inputs.record import (
    CPU_LIMIT,
    MEMORY_LIMIT,
    Mark,
    PolicyRecord,
    ScalingEpisode,
    Unused,
)
from components.policy_manager.measurement import tuning
from components.policy_manager.measurement.cpu_usage import Interval
from components.policy_manager.measurement.usage import Usage
from components.signals.memory_floor import MemoryFloor
from components.signals.signs import Signs
from schemas.enums import CauseType
from schemas.limits import CPU, KERNEL_CPU_SHARES, KINDS
from schemas.messages.allocation import PullpiriPolicy
from schemas.messages.floors import Floor
from schemas.messages.instant import InstantRefusal, LimitStatus


class Neighbourhood(NamedTuple):
    """A neighbourhood describes the other containers on a workload's processors."""

    cpu_by_name: Mapping[str, int]
    """The millicores that each other container uses."""
    node_cpu: int | None
    """The size of those processors in millicores."""
    services: frozenset[str] = frozenset()
    """The names of the services among the other containers."""
    room: float = math.inf
    """The millicores that the others leave on the CPUs that the workload may use. Borrowed CPU counts as free."""
    outweighs: bool = False
    """Whether piriscale has raised the CPU weight of another container, and not that of the workload."""
    unlimited_cpu: int = 0
    """The millicores that the others without a CPU limit use, unless they have the lowest weight."""
    borrowers: frozenset[str] = frozenset()
    """The names of the background jobs among them that may borrow CPU."""
    lightest: frozenset[str] = frozenset()
    """The names of those that have the lowest weight."""


@dataclass(frozen=True, kw_only=True)
class Facts:
    """The inputs of all decisions about one workload.

    Limits are keyed by their names on the wire, such as `cpu_limit`. A limit that the container lacks is absent.
    """

    name: str
    now: float
    running_s: float = 0.0
    """`now` without the time in which PolicyManager did not run."""
    program: str = ""
    """The workload's stable name and its image. It is empty if they are not known."""
    watched: bool = True
    serves: bool = False
    """Whether the workload has an application threshold or the class `service`, or a service depends on it."""
    policy: PolicySettings = field(default_factory=PolicySettings)
    record: PolicyRecord = field(default_factory=PolicyRecord)
    limits: Mapping[str, int]
    """The present limits. A limit that an open action is changing has its value from before that action."""
    own: Mapping[str, int] = field(default_factory=dict)
    """The baselines that the workload's owner gave it. A limit that is absent here is at its baseline."""
    by_hand: frozenset[str] = frozenset()
    """The limits whose baseline a manual action has set. A policy's `baseline` can replace only the others."""
    new_mark: Callable[[str, int], Mark] = lambda _name, limit: Mark(limit=limit, stand_in=limit)
    """Makes the mark for a limit that piriscale has not changed yet."""
    floors: Mapping[str, Floor] = field(default_factory=dict)
    """The manual requests with a duration, by limit. Some of them may have ended."""
    requested: frozenset[str] = frozenset()
    """The limits that such a request has raised, and that have not returned yet."""
    announcing: frozenset[str] = frozenset()
    """The limits for which an announcement asks now. It stops asking when it has its answer."""
    withheld: frozenset[str] = frozenset()
    """The desired limits that its container lacks since it returned, because they no longer fit the node."""
    possible: Mapping[str, tuple[int, str]] = field(default_factory=dict)
    """For each limit, the highest value that the workload could use on its node, and the reason in words."""
    overcommitted: bool = False
    """Whether the CPU limits on its node add up to more than the node has for containers."""
    paused: str | None = None
    """The pause that stops automatic scaling here, in words, or None if there is no pause."""
    usage: Usage = field(default_factory=Usage)
    memory_floor: MemoryFloor = field(default_factory=MemoryFloor)
    memory_peak: int | None = None
    """The highest memory usage that is known of the workload, in MiB. It includes the workload's starts."""
    run_peak: int | None = None
    """The highest memory usage of the container's present run, or None if that is not known."""
    margin_mib: int = 0
    """The distance that the agent keeps between a container's memory usage and a lowered limit."""
    high_memory_is_short: bool = False
    """Whether `memory_percent` is set explicitly. High usage then counts as a shortage even if it is steady."""
    neighbourhood: Callable[[], Neighbourhood] = lambda: Neighbourhood({}, None)
    yields: bool = False
    """Whether the workload is a background job that should have the lowest CPU weight now."""
    may_borrow: bool = False
    """Whether ResourceManager has verified the lowest weight, and allocates only the job's CPU baseline."""
    policy_at_risk: PullpiriPolicy | None = None
    """The Pullpiri Policy for whose sake this background job stays at its CPU baseline."""
    preallocates: frozenset[str] = frozenset()
    """The limits for which preallocation is switched on."""
    node_moves_cpu: bool = False
    """Whether the agent raises the CPU limit at the moment of need, or proposes that."""
    node_moves_memory: bool = False
    """Whether the agent alone moves the memory limit, between the floor and the maximum that it is given."""
    refusal: Callable[[str], InstantRefusal | None] = lambda _name: None
    """Returns why the agent cannot raise a limit as far as the workload wants."""
    limit_status: Callable[[str], LimitStatus | None] = lambda _name: None
    """Returns what the agent has decided about a limit, and how far it would lower it."""
    others_hold_extra: Callable[[str], bool] = lambda _name: False
    """Returns whether a neighbour has a raise of this limit, which it may give back."""
    stopped: bool = False
    makes_way: bool = False
    """Whether its container does not run, and a manual action on its node waits for capacity."""
    running_since: float = -math.inf
    """When the container's present run began, or `now` if it does not run."""
    default_weight: int = KERNEL_CPU_SHARES
    """The CPU shares of a container on this node whose weight nobody has set."""
    rival: str | None = None
    """A workload of another priority that may compete with this service for a processor."""
    protected_peer: Callable[[], str | None] = lambda: None
    """Returns a protected container that any raised weight of this workload would pass."""
    peer_needing_weight: Callable[[], str | None] = lambda: None
    """Returns another workload of the same priority that asks for more CPU weight, because it is kept waiting."""

    @property
    def episode(self) -> ScalingEpisode:
        """The open episode. Without one, an empty episode stands in, so that callers need no check for None."""
        return self.record.episode or ScalingEpisode(episode_id="", last_event_at=self.now)

    @property
    def signs(self) -> Signs:
        """The policy's thresholds for the signs of a shortage."""
        return Signs.of(self.policy)

    def mark(self, name: str) -> Mark:
        """Return the mark of a limit. If piriscale has not changed that limit, the mark is blank."""
        return self.record.marks.get(name) or self.new_mark(name, self.limits[name])

    def need(self, name: str) -> int:
        """Return the higher limit that an event has asked for, or 0 if there is none."""
        need = self.record.marks[name].need if name in self.record.marks else 0
        return need if name in self.limits and KINDS[name].exceeds(need, self.limits[name]) else 0

    def is_raised(self, name: str) -> bool:
        """Return whether the workload keeps a raise that it got for its own need."""
        earned = self.record.marks[name].earned if name in self.record.marks else 0
        return name in self.limits and KINDS[name].exceeds(min(earned, self.limits[name]), self.baseline(name))

    def unused(self, name: str) -> Unused | None:
        """Return the stored time for which a raise has been unused, unless the limit has changed since."""
        unused = self.mark(name).unused
        return unused if unused and KINDS[name].same(self.limits[name], unused.limit) else None

    def announced(self, name: str) -> int:
        """Return the usage of a limit that the application has announced for now, or 0."""
        announcement = self.record.announcement
        if announcement is None or self.now >= announcement.until or name not in self.limits:
            return 0
        return announcement.usage.get(name, 0)

    def is_raised_for_announcement(self, name: str) -> bool:
        """Return whether a part of a limit is there only because of an announcement, which may have ended."""
        mark = self.record.marks.get(name)
        if mark is None or mark.cause is not CauseType.ANNOUNCEMENT or name not in self.limits:
            return False
        return KINDS[name].exceeds(self.limits[name], max(self.baseline(name), mark.earned))

    @property
    def starved(self) -> bool:
        """Whether the workload is a background job that keeps its own weight, because others have starved it."""
        return self.policy.background and self.record.starvation is not None and self.record.starvation.lasts

    def is_preallocated(self, name: str) -> bool:
        """Return whether a part of the present limit may be preallocated."""
        return name in self.limits and name in self.record.marks and self.record.marks[name].preallocated

    def has_preallocation(self, name: str) -> bool:
        """Return whether a limit is preallocated, or should be. A container without that limit never gets one."""
        return self.is_preallocated(name) or (name in self.preallocates and name in self.limits)

    def baseline(self, name: str) -> int:
        """Return the limit to return to. A policy's `baseline` counts only from the first raise on."""
        mark = self.record.marks.get(name)
        was_raised = mark and (mark.earned or mark.need)
        if was_raised or (name in self.preallocates and not self.policy.observe):
            return self.baseline_once_raised(name)
        return self.own.get(name, self.limits[name])

    def baseline_once_raised(self, name: str) -> int:
        """Return the baseline that a limit has from its first raise on."""
        own = self.own.get(name, self.limits[name])
        if name in self.by_hand:  # only a manual action takes precedence over the policy
            return own
        return self.policy.baseline.number(name) or own

    @property
    def headroom_s(self) -> float:
        """How long a service's CPU peaks are remembered: `restore_after_s` if it is set, or else an hour."""
        if "restore_after_s" not in self.policy.model_fields_set:
            return tuning.HEADROOM_S
        return self.policy.restore_after_s or math.inf

    @property
    def service(self) -> bool:
        """Whether the workload is treated as a service.

        That includes a workload which an event reported as late by a threshold that only the event's sender knows.
        """
        mark = self.record.marks.get(CPU_LIMIT)
        reported_late = mark is not None and mark.urgent and mark.caller is None
        return self.serves or (reported_late and is_service(self.policy.workload_class, has_metric=True))

    @property
    def late(self) -> bool:
        """Whether the workload is in an episode that more CPU could end."""
        return self.record.episode is not None and self.record.episode.about_cpu

    @property
    def waits_for_metric(self) -> bool:
        """Whether the next raise needs a new event, instead of following from a saturation alone.

        A workload that was saturated and yet in time may poll, and would then take any CPU from its neighbours.
        That guess ends as soon as it is late after its first raise.
        """
        episode = self.episode
        trend = episode.reading.trend if episode.reading else None
        is_late_again = episode.judged or any(step.at < episode.last_event_at for step in episode.steps)
        return bool(trend and trend.before_at_limit is not None and not is_late_again)

    @property
    def headroom(self) -> Headroom | None:
        """The remembered peaks. There are none if they belong to another program or another baseline.

        It is None for a workload that keeps no headroom.
        """
        stored = self.record.headroom
        if CPU_LIMIT not in self.limits:
            return stored
        # Stored peaks stay even if the workload does not look like a service. After PolicyManager has started,
        # the states of the services that depend on it may not have arrived yet.
        if not (self.service or stored):
            return None
        baseline = self.baseline_once_raised(CPU_LIMIT)
        by_hand = CPU_LIMIT in self.by_hand
        program = self.program or (stored.program if stored else "")
        peaks = stored.peaks if stored and stored.belongs_to(program, baseline, by_hand=by_hand) else ()
        return Headroom(program=program, baseline=baseline, by_hand=by_hand, peaks=peaks)

    @property
    def peak_need(self) -> int:
        """A service's highest CPU need within `restore_after_s` in millicores, or 0 if its baseline was enough."""
        if not (self.service and self.record.headroom):
            return 0
        headroom = self.headroom
        return headroom.peak_need if headroom else 0

    @property
    def was_raised(self) -> bool:
        """Whether the workload's CPU limit was raised, and it has not yet returned to its baseline for good."""
        return CPU_LIMIT in self.limits and (self.peak_need > 0 or self.is_raised(CPU_LIMIT))

    @property
    def borrows(self) -> bool:
        """Whether the workload is a background job whose CPU limit follows the idle CPU.

        A job below its baseline does not borrow yet, because the rest of its baseline must be allocated first.
        """
        agreed = self.yields and self.may_borrow and CPU_LIMIT in self.limits
        return agreed and not CPU.exceeds(self.baseline(CPU_LIMIT), self.limits[CPU_LIMIT])

    @property
    def has_loan(self) -> bool:
        """Whether the workload borrows idle CPU, or has yet to give it back."""
        is_loan = CPU_LIMIT in self.limits and self.mark(CPU_LIMIT).is_loan
        return self.borrows or (is_loan and CPU.exceeds(self.limits[CPU_LIMIT], self.baseline(CPU_LIMIT)))

    @property
    def starting(self) -> bool:
        """Whether the container is starting, and gets its configured boost or automatic help."""
        return self.now < self.record.boost_until

    @property
    def boosted(self) -> bool:
        """Whether the workload's configured start-up boost is in force."""
        startup = self.policy.startup
        lasts = self.starting and CPU_LIMIT in self.limits
        return lasts and startup is not None and startup.cpu > self.baseline(CPU_LIMIT)

    @property
    def sampled(self) -> bool:
        """Whether the workload's newest sample is recent enough to count."""
        return self.now - self.usage.cpu.sampled_at < tuning.STALE_S

    def cpu_use(self, seconds: float) -> Interval | None:
        """Return the CPU usage of the last `seconds`, or None if the present limit was not sampled for so long."""
        cpu = self.usage.cpu
        present = cpu.limit is not None and CPU.same(cpu.limit, self.limits.get(CPU_LIMIT, 0))
        return cpu.last(seconds) if present and self.sampled else None

    @property
    def saturated(self) -> bool:
        """Whether the workload uses up its present CPU limit, and is throttled in most periods."""
        return self.usage.cpu.saturated and self.cpu_use(0) is not None

    @property
    def cpu_short(self) -> bool:
        """Whether the newest samples show a CPU shortage.

        Both the last fast samples and the last second are checked, because bursts show only in a whole second.
        """
        intervals = (interval for interval in map(self.cpu_use, (tuning.SATURATED_S, tuning.MEAN_S)) if interval)
        return any(any(interval.shows(self.signs, self.usage.cpu.limit)) for interval in intervals)

    @property
    def present_cpu(self) -> int:
        """The CPU usage. A mean would lag behind the beginning of a peak, so the newest samples count too."""
        if not self.sampled:
            return 0
        newest = self.cpu_use(tuning.SATURATED_S)
        return round(max(self.usage.cpu.use, newest.used if newest else 0))

    @property
    def cpu_limit_for_usage(self) -> int:
        """The CPU limit under which the present usage shows no shortage."""
        return self.cpu_limit_for(self.present_cpu)

    def cpu_limit_for(self, used: int) -> int:
        """Return the CPU limit under which this usage shows no shortage."""
        return round(used * tuning.MARGIN * 100 / self.policy.cpu_percent)

    def memory_need(self, over_s: float) -> int | None:
        """Return the memory limit in MiB that would have been enough in the last `over_s` seconds, if known."""
        if (peak := self.usage.memory.since(self.now - over_s)) is None:
            return None
        return self.memory_limit_for(peak)

    def memory_limit_for(self, used: int) -> int:
        """Return the memory limit in MiB under which this usage and the working set show no shortage."""
        return max(self.usage.cache_need, int(used * tuning.MEMORY_MARGIN * 100 / self.policy.memory_percent) + 1)

    @property
    def present_memory(self) -> int | None:
        """The highest memory usage of the newest samples in MiB, or None if there are no samples."""
        return self.usage.memory.since(self.usage.cpu.sampled_at - tuning.RELIEVED_S)

    def safe_memory(self, baseline: int, *, this_run: bool = False) -> int | None:
        """Return the lowest memory limit that causes no OOM kill, or None if that is not known.

        With `this_run`, only the container's present run has to be safe.
        """
        if not (self.node_moves_memory and this_run):
            return self.memory_for_peak(baseline, this_run=this_run)
        # The watcher raises the limit again in time, so only the present usage has to fit.
        used = self.present_memory
        return None if used is None else self._with_margin(used, baseline)

    def memory_for_peak(self, baseline: int, *, this_run: bool = False) -> int | None:
        """Return the lowest memory limit that holds the workload's peaks, or None if they are not known.

        That is the known peak plus a margin. But a baseline above the peak is always safe, because the owner chose
        it: with a peak of 60 MiB and a margin of 32 MiB, a baseline of 64 MiB gives 64 and not 92.
        """
        if MEMORY_LIMIT in self.requested or self.is_raised_for_announcement(MEMORY_LIMIT):
            return self._memory_after_request(baseline)
        peak = self.run_peak if this_run and self.run_peak is not None else self.memory_peak
        return None if peak is None else self._with_margin(peak, baseline)

    def _memory_after_request(self, baseline: int) -> int | None:
        """Return the memory limit to keep after a request with a duration, or after an announcement."""
        # A peak that was announced is no reason to keep memory, so only the last minute counts, as for the agent.
        if (peak := self.usage.memory.since(self.now - tuning.STALE_S)) is None:
            return baseline if self.stopped else None
        margin = self.margin_mib if MEMORY_LIMIT in self.by_hand else 0  # a created limit needs none
        if peak + margin < baseline:
            return self._with_margin(peak, baseline)
        # While the usage does not fit the baseline, the limit is only halved, because the usage may still grow.
        limit = self.limits[MEMORY_LIMIT]
        need = max(peak + self.margin_mib, self.memory_limit_for(peak))
        while limit // 2 >= need:
            limit //= 2
        return limit

    def _with_margin(self, peak: int, baseline: int) -> int:
        with_margin = peak + self.margin_mib
        return min(with_margin, baseline) if peak < baseline else with_margin
