"""Defines what the journal stores for one workload. The names of these fields are stored too.

Times are seconds on the journal's clock. Where a field has an alias, the alias is its key in the stored JSON.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from typing import Annotated, Any, Final, Self

from pydantic import Field

from components.policy_manager.inputs.effect import EffectReading, Result, Step
from components.policy_manager.inputs.headroom import Headroom
from schemas.enums import CauseType
from schemas.messages.diagnosis import Diagnosis

CPU_LIMIT: Final = "cpu_limit"
MEMORY_LIMIT: Final = "memory_limit"
WEIGHT: Final = "cpu_shares"
LONG_AGO: Final = -1e12
"""The time of something that has never happened. JSON cannot store minus infinity."""
UNTIL_NEXT_RAISE: Final = -LONG_AGO
"""A value of `Record.useless_until` that lies in the far future. The next CPU raise replaces it."""


@dataclass(frozen=True, kw_only=True)
class Unused:
    """The time for which a raise to `limit` has not been needed. It adds up across the runs of a workload."""

    limit: int
    seconds: int
    running_s: float = 0.0
    """For a weight, this is the `Facts.running_s` of the count. The watcher counts for the other limits."""


@dataclass(frozen=True, kw_only=True)
class Mark:
    """A mark is the provenance of one limit: it says why that limit is not at its baseline.

    It ends when the owner sets the limit again.
    """

    limit: int
    """The limit that was last seen, or set by an action."""
    revision: int = 0
    """The revision of ResourceManager's baseline, or 0 if ResourceManager does not know that baseline."""
    stand_in: int | None = None
    """The limit before the first change. It counts only while ResourceManager does not know the baseline."""
    cause: CauseType | None = None
    """The cause of the last change, or None if there was no change yet."""
    why: str = ""
    need: int = 0
    """The limit that an event has asked for, or 0 once that has been answered."""
    earned: int = 0
    """The part of the limit that the workload got for its own need, and not from a mode, a request or the like."""
    urgent: bool = False
    """Whether the need arose because a service was late, and not merely from high usage."""
    caller: str | None = None
    """The late service for which this workload was raised as a dependency, or None if it was late itself."""
    lent_to: str | None = None
    """The borrower for which this limit was lowered below its baseline, or the lender itself if none is known."""
    preallocated: bool = False
    instant_at: float | None = None
    """When the node last decided on a raise by itself, or None if the last raise was for an event."""
    unused: Unused | None = None

    @property
    def is_loan(self) -> bool:
        """Whether this is the CPU limit with which a background job borrows idle CPU, or its lowered weight."""
        return self.cause is CauseType.LEND and self.lent_to is None

    def cause_at(self, limit: int, baseline: int) -> CauseType:
        """Return the cause to record after a change that has no cause of its own."""
        # What is left of a temporary raise keeps its cause, so that it still ends together with that.
        is_temporary = self.cause in (CauseType.STARTUP_BOOST, CauseType.MODE, CauseType.ANNOUNCEMENT)
        is_leftover = is_temporary and baseline < limit < self.limit
        return self.cause if self.cause and is_leftover else CauseType.RESTORE


@dataclass(frozen=True, kw_only=True)
class GaveUp:
    """The evidence on which PolicyManager stopped raising a limit."""

    at: float = LONG_AGO
    why: str = "earlier scalings did not help"
    reading: EffectReading | None = None
    cpu: int = 0
    """The lowest CPU usage since then in millicores, counting only times without a CPU shortage."""
    back_to: Mapping[str, int] = field(default_factory=dict)
    """The limits from before the raises, if those are taken back."""
    spins: bool = False
    """Whether the workload used all the CPU that it got, as a hung program in a busy loop does."""


@dataclass(frozen=True, kw_only=True)
class ScalingEpisode:
    """The open episode of a workload: the time from its first `perf/degraded` event until it recovers."""

    episode_id: str
    event_id: str = ""
    """The id of the episode's newest event."""
    last_event_at: Annotated[float, Field(alias="heard_at")]
    short: frozenset[str] = frozenset()
    """The names of the limits that the newest event showed to be too low."""
    diagnoses: tuple[Diagnosis, ...] = ()
    """The evidence for each limit in `short`."""
    reading: EffectReading | None = None
    symptom: str = ""
    """How the application misses its threshold, in words. It is empty if no application metric is bad."""
    urgent: bool = False
    """Whether a service is late, by its metric or by the kernel's counters.

    Otherwise the workload is only busy.
    """
    is_saturated: bool = False
    """Whether the newest event shows that the CPU limit holds the workload back all the time."""
    about_cpu: bool = False
    """Whether more CPU could help. That is false if the newest event is only about memory."""
    peak_need: int = 0
    """The workload's peak need when the episode began. It is restored if the episode's raises do not help."""
    caller: str | None = None
    """The late service that depends on this workload, or None if the episode is the workload's own."""
    steps: tuple[Step, ...] = ()
    """The raises that have no verdict yet."""
    preallocation: Step | None = None
    """The preallocated CPU that a late service uses up.

    It is judged like a raise, because the service may hang.
    """
    judged: Result | None = None
    """The raises that stay although the metric is still bad. Each later event judges them again."""
    given_up: frozenset[str] = frozenset()
    """The names of the limits that are no longer raised, because raising them did not help."""
    gave_up: GaveUp = GaveUp()
    denied: frozenset[str] = frozenset()
    """The names of the limits for whose last raise the node had too little room."""
    second_trial: Annotated[bool, Field(alias="needs_raises")] = False
    """Whether the raises came back because the metric got worse without them. That happens once in an episode."""


@dataclass(frozen=True, kw_only=True)
class Growth:
    """A likely leak: a time in which the memory usage between its peaks grew steadily."""

    first_at: float
    first_mib: int
    last_at: float
    last_mib: int
    mib_per_s: float
    goes_on: bool = False
    killed: bool = False
    """Whether an OOM kill at `last_mib` has ended it."""


@dataclass(frozen=True, kw_only=True)
class Starvation:
    """A time in which a background job has its normal weight back, because it got no CPU at the lowest weight."""

    at: float
    by: tuple[str, ...]
    """The busiest containers when the starvation began. It is empty if the load was outside the containers."""
    rest_s: float
    """How long the node must have had room before the job gets the lowest weight again."""
    ended_at: float = LONG_AGO

    @property
    def lasts(self) -> bool:
        """Whether the job still has its normal weight."""
        return self.ended_at == LONG_AGO

    def __str__(self) -> str:
        return f"{', '.join(self.by) or 'processes outside containers'} left it almost no CPU at the lowest weight"


@dataclass(frozen=True, kw_only=True)
class Announcement:
    """The peak that a workload's application has announced."""

    usage: Mapping[str, int]
    """What it will use, by the name of the limit."""
    until: float
    until_ms: int
    """The same moment in UTC epoch ms. It is only shown, because the wall clock may jump."""


@dataclass(frozen=True, kw_only=True)
class PolicyRecord:
    """The stored inputs of one workload."""

    marks: Mapping[str, Mark] = field(default_factory=dict)
    container: str = ""
    """The id of the container that the episode and the cooldown belong to."""
    episode: ScalingEpisode | None = None
    pending_event_id: Annotated[str | None, Field(alias="asks")] = None
    """The event that has yet to be answered, with an action or with an outcome."""
    recovered_at: Annotated[float, Field(alias="calm_at")] = LONG_AGO
    """When the workload's last episode ended."""
    raised_at: Annotated[float, Field(alias="held_since")] = LONG_AGO
    """When any limit was last raised."""
    searched_at: float = LONG_AGO
    """When the workload last got or asked for more CPU. The journal stores it under this name."""
    headroom: Headroom | None = None
    useless_until: float = LONG_AGO
    """Usage before this time is not remembered as a peak.

    It belonged to the container's start, or to a raise that did not help.
    """
    results: tuple[Result, ...] = ()
    """The results of raises whose verdict has not been published yet."""
    last_help: Result | None = None
    """The last raises that were judged to help. A relapse soon afterwards can put that verdict in doubt."""
    killed_at_mib: int = 0
    """The highest memory limit at which the kernel killed a process, until the episode's raises are judged."""
    growth: Growth | None = None
    needed_baseline_at: Annotated[float, Field(alias="needed_own_at")] = LONG_AGO
    """When the workload last showed that it needs its baseline. A lender lends nothing for a while after that."""
    starvation: Starvation | None = None
    """The present or the last starvation of a background job."""
    announcement: Announcement | None = None
    """The announcement in force. A re-created container begins without one."""
    boosted_run: str = ""
    """Identifies the container start that was last boosted, so that each start is boosted only once."""
    boost_until: float = LONG_AGO
    """When the configured start-up boost, or the automatic help for a start, expires."""
    start_ended_at: float = LONG_AGO
    """When the automatic help for the workload's last start ended."""
    ended_at: float = LONG_AGO
    """When the workload's last action came into force."""
    generation: int = 0
    """The generation of the desired state that the workload's last action created."""
    proposed: Mapping[str, int] = field(default_factory=dict)
    """The target of the last dry run of a workload that is only observed.

    The same target is not proposed twice.
    """

    def with_marks(self, **marks: Mark) -> Self:
        """Return a copy with these marks."""
        return replace(self, marks={**self.marks, **marks})

    def without_needs(self, names: Collection[str]) -> Self:
        """Return a copy that asks for no more of these limits."""
        asking = {name: replace(mark, need=0) for name, mark in self.marks.items() if mark.need and name in names}
        return self.with_marks(**asking) if asking else self

    def without_announcement(self) -> Self:
        """Return a copy in which no announcement is in force."""
        return replace(self, announcement=None)

    def with_episode(self, **changes: Any) -> Self:
        """Return a copy with these fields of its open episode changed."""
        return replace(self, episode=self.episode and replace(self.episode, **changes))

    def without_peaks_above(self, limit: int, now: float) -> Self:
        """Return a copy whose remembered peaks are capped at `limit`, because the CPU above that did not help."""
        return replace(self, headroom=self.headroom and self.headroom.at_most(limit), useless_until=now)

    def for_new_container(self, container: str, now: float) -> PolicyRecord:
        """Return the record after the workload's container was re-created.

        The marks and the headroom stay, because ResourceManager applies the same limits to the new container.
        An unmet need is dropped, except for memory: a job that was OOM-killed gets its raise in its next run.
        """
        return PolicyRecord(
            marks=self.without_needs((CPU_LIMIT, WEIGHT)).marks,
            container=container,
            headroom=self.headroom,
            starvation=self.starvation,
            killed_at_mib=self.killed_at_mib,
            growth=self.growth,
            pending_event_id=self.pending_event_id,
            recovered_at=now,
            generation=self.generation,
        )

    def without(self, names: Collection[str]) -> Self:
        """Return a copy after somebody else has set the named limits. Their new values are the baseline."""
        if not names:
            return self
        return replace(
            self,
            marks={name: mark for name, mark in self.marks.items() if name not in names},
            episode=None,
            announcement=self.announcement if {CPU_LIMIT, MEMORY_LIMIT}.isdisjoint(names) else None,
            growth=None if MEMORY_LIMIT in names else self.growth,
            boost_until=LONG_AGO if CPU_LIMIT in names else self.boost_until,
        )
