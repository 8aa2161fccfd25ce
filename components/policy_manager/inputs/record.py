"""What the journal stores for one workload.

Times are seconds on the journal's clock. Where a field has an alias, the alias is its key in the stored JSON.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from typing import Annotated, Any, Final, Self

from pydantic import Field

from components.policy_manager.inputs.effect import Reading, Result, Step
from components.policy_manager.inputs.headroom import Headroom
from schemas.diagnosis import Diagnosis
from schemas.enums import CauseType

CPU_LIMIT: Final = "cpu_limit"
MEMORY_LIMIT: Final = "memory_limit"
WEIGHT: Final = "cpu_shares"
LONG_AGO: Final = -1e12
"""The time of something that has never happened. JSON cannot store minus infinity."""
UNTIL_NEXT_RAISE: Final = -LONG_AGO
"""A value of `Record.useless_until` that lies in the far future. The next CPU raise replaces it."""


@dataclass(frozen=True, kw_only=True)
class Account:
    """The bookkeeping for one limit of one workload, such as its CPU limit.

    An account is valid until the container's owner sets the limit again; see `ownership/accounts.py`.
    """

    baseline: Annotated[int, Field(alias="own")]
    """The limit that the workload's owner gave it."""
    revision: int = 0
    """The revision of ResourceManager's baseline that this account follows; 0: the baseline is a guess."""
    given: int
    """The limit that PolicyManager last set, or found."""
    by_hand: bool = False
    """Whether a manual action set the baseline. Otherwise a policy's `baseline` can replace it."""
    need: int
    """The limit that the control law asks for."""
    with_spare: Annotated[int, Field(alias="keeps")] = 0
    """The limit including spare. The workload keeps this much while no other workload needs the capacity."""
    why: str = ""
    """The reason for `need`, as actions and plans publish it."""
    urgent: bool = False
    """Whether the need arose because a service was late, and not merely from high usage."""
    caller: str | None = None
    """The late service for which this workload was raised as a dependency; None: it was late itself."""
    on_trial_from: int | None = None
    """The memory limit before a raise that no OOM kill or memory pressure has proved necessary; None: no trial."""
    steady_usage_mib: Annotated[int | None, Field(alias="seemed_steady_at")] = None
    """The memory usage when a raise on trial was first taken back.

    If the usage grows beyond this value, it was not steady after all, and later raises are not put on trial.
    """
    cause: CauseType | None = None
    """The cause of the action that set `given`; None: no action has changed the limit yet."""
    lent_to: str | None = None
    """The borrower for which this limit was lowered below its baseline; the lender itself if none is known."""
    preallocated: bool = False
    """Whether the part of `given` above the workload's demand is preallocated."""
    instant_at: float | None = None
    """When the agent set `given` within its permit; None: an action has set it."""

    @property
    def temporary(self) -> bool:
        """Whether the limit is a background job's or is preallocated. Such a limit never becomes a baseline."""
        return self.borrowing or self.preallocated

    @property
    def at_rest(self) -> bool:
        """Whether the workload needs only its baseline, and holds nothing above it except preallocation."""
        return (
            not self.raised and self.need == self.baseline and (self.given == self.baseline or self.preallocated)
        )

    @property
    def raised(self) -> bool:
        """Whether piriscale has raised the limit, and the workload still needs the raise or keeps it as spare."""
        return self.cause is not None and max(self.need, self.with_spare) > self.baseline

    @property
    def borrowing(self) -> bool:
        """Whether this is the CPU limit with which a background job borrows idle CPU, or its lowered weight."""
        return self.cause is CauseType.LEND and self.lent_to is None and self.given != self.baseline

    def baseline_under(self, of_policy: int | None) -> int:
        """The baseline that applies with a policy's `baseline`. Only a manual action counts before that."""
        return self.baseline if self.by_hand else of_policy or self.baseline

    def with_need(self, need: int, why: str, *, has: int) -> Self:
        """A copy with another need. `has` is the present limit.

        The part of the previous need that the workload really got becomes spare. If the need drops from 800m to
        500m under a limit of 600m, the workload keeps 600m for the time being.
        """
        with_spare = max(self.with_spare, min(self.need, has))
        return self if need == self.need else replace(self, need=need, with_spare=with_spare, why=why)


@dataclass(frozen=True, kw_only=True)
class GaveUp:
    """The evidence on which PolicyManager stopped raising a limit."""

    at: float = LONG_AGO
    why: str = "earlier scalings did not help"
    reading: Reading | None = None
    cpu: int = 0
    """The lowest CPU usage since then in millicores, counting only times without a CPU shortage."""
    spins: bool = False
    """Whether the workload used all the CPU that it got, as a hung program in a busy loop does."""


@dataclass(frozen=True, kw_only=True)
class Episode:
    """The open episode of a workload: the time from its first `perf/degraded` event until it recovers."""

    episode_id: str
    event_id: str = ""
    """The id of the episode's newest event."""
    last_event_at: Annotated[float, Field(alias="heard_at")]
    short: frozenset[str] = frozenset()
    """The names of the limits that the newest event showed to be too low."""
    diagnoses: tuple[Diagnosis, ...] = ()
    """The evidence for each limit in `short`."""
    reading: Reading | None = None
    symptom: str = ""
    """How the application misses its threshold, in words; empty: no application metric is bad."""
    urgent: bool = False
    """Whether a service is late, by its metric or by the kernel's counters.

    Otherwise the workload is only busy.
    """
    about_cpu: bool = False
    """Whether more CPU could help. That is false if the newest event is only about memory."""
    peak_need: int = 0
    """The workload's peak need when the episode began. It is restored if the episode's raises do not help."""
    caller: str | None = None
    """The late service that depends on this workload; None: the episode is the workload's own."""
    steps: tuple[Step, ...] = ()
    """The raises that have no verdict yet."""
    preallocation: Step | None = None
    """The preallocated CPU that a late service uses up.

    It is judged like a raise, because the service may hang.
    """
    judged: Result | None = None
    """The raises after which the metric was better, but still bad. Each later event judges them again."""
    given_up: frozenset[str] = frozenset()
    """The names of the limits that are no longer raised, because raising them did not help."""
    gave_up: GaveUp = GaveUp()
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
    """The busiest containers when the starvation began; empty: the load was outside the containers."""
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
class Search:
    """An open search for the CPU limit, with the limit and the peak need at which the search began."""

    from_limit: int
    peak_need: int = 0


@dataclass(frozen=True, kw_only=True)
class Record:
    """The stored inputs of one workload."""

    accounts: Mapping[str, Account] = field(default_factory=dict)
    container: str = ""
    """The id of the container that the episode and the cooldown belong to."""
    episode: Episode | None = None
    pending_event_id: Annotated[str | None, Field(alias="asks")] = None
    """The event that the reconciler has yet to answer, with an action or with an outcome."""
    recovered_at: Annotated[float, Field(alias="calm_at")] = LONG_AGO
    """When the workload's last episode ended."""
    stepped_at: Annotated[float, Field(alias="held_since")] = LONG_AGO
    """When a search last ended, spare was last reduced, or a limit was last raised outside an episode.

    The wait for the next step back to the baseline starts here or at `recovered_at`, whichever is later.
    """
    searched_at: float = LONG_AGO
    """When a search last raised the CPU need."""
    search: Search | None = None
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
    borrowed_at: float = LONG_AGO
    """When the CPU limit of this background job last changed."""
    starvation: Starvation | None = None
    """The present or the last starvation of a background job."""
    boosted_run: str = ""
    """Identifies the container start that was last boosted, so that each start is boosted only once."""
    boost_until: float = LONG_AGO
    """When the configured start-up boost, or the automatic help for a start, expires."""
    ended_at: float = LONG_AGO
    """When the workload's last action came into force."""
    generation: int = 0
    """The generation of the desired state that the workload's last action created."""
    proposed: Mapping[str, int] = field(default_factory=dict)
    """The target of the last dry run of a workload that is only observed.

    The same target is not proposed twice.
    """

    def with_accounts(self, **accounts: Account) -> Self:
        """A copy with these accounts."""
        return replace(self, accounts={**self.accounts, **accounts})

    def with_episode(self, **changes: Any) -> Self:
        """A copy with these fields of its open episode changed."""
        return replace(self, episode=self.episode and replace(self.episode, **changes))

    def with_needs_capped(self, limits: Mapping[str, int]) -> Self:
        """A copy in which no need exceeds these limits. A need is never capped below its baseline."""
        capped = {
            name: replace(account, need=min(account.need, max(limits[name], account.baseline)))
            for name, account in self.accounts.items()
            if name in limits
        }
        return self.with_accounts(**capped)

    def without_peaks_above(self, limit: int, now: float) -> Self:
        """A copy whose remembered peaks are capped at `limit`, because the CPU above that did not help."""
        return replace(self, headroom=self.headroom and self.headroom.at_most(limit), useless_until=now)

    def for_new_container(self, container: str, now: float) -> "Record":
        """The record after the workload's container was re-created.

        The accounts and the headroom stay, because ResourceManager applies the same limits to the new container.
        An unmet need is dropped, except for memory: a job that was OOM-killed gets its raise in its next run.
        """
        given = {name: account.given for name, account in self.accounts.items() if name != MEMORY_LIMIT}
        return Record(
            accounts=self.with_needs_capped(given).accounts,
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
        """A copy after somebody else has set the named limits. Their new values are the workload's baseline."""
        if not names:
            return self
        return replace(
            self,
            accounts={name: account for name, account in self.accounts.items() if name not in names},
            episode=None,
            search=None if CPU_LIMIT in names else self.search,
            growth=None if MEMORY_LIMIT in names else self.growth,
            boost_until=LONG_AGO if CPU_LIMIT in names else self.boost_until,
        )
