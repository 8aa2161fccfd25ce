"""What is stored of one workload. Moments are seconds of the journal's clock. An alias is the stored key."""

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
LEAK_AFTER: Final = 3
"""Memory that ran short under so many limits in a row is a likely leak."""
LONG_AGO: Final = -1e12
"""Stands for "never". JSON has no infinity."""
UNTIL_NEXT_RAISE: Final = -LONG_AGO


@dataclass(frozen=True, kw_only=True)
class Account:
    """One limit that piriscale changes. It counts only while the limit is `given`: else somebody else set it."""

    baseline: Annotated[int, Field(alias="own")]
    given: int
    by_hand: bool = False
    """Whether a person set the baseline. Else that of the policy counts, from its first raise on."""
    need: int
    """The limit that the control law calls for."""
    with_spare: Annotated[int, Field(alias="keeps")] = 0
    """The limit with its spare. It keeps that while nobody else asks for it."""
    why: str = ""
    """The reason for `need`."""
    urgent: bool = False
    """Whether the application's own metric showed the need."""
    caller: str | None = None
    """The workload whose metric that was; None: its own."""
    on_trial_from: int | None = None
    """The memory limit before a raise that no kill and no pressure has proved necessary."""
    steady_usage_mib: Annotated[int | None, Field(alias="seemed_steady_at")] = None
    """The memory in use when such a raise was first taken back. One that has grown past it gets no more trials."""
    cause: CauseType | None = None
    """The cause of the action that set `given`; None: no action has changed it yet."""
    lent_to: str | None = None
    """The workload for which it was lowered below its baseline."""
    preallocated: bool = False
    """Whether the part of `given` above the workload's demand is preallocated."""

    @property
    def temporary(self) -> bool:
        """Whether the limit is a loan or preallocated. Such a limit never becomes a baseline."""
        return self.borrowing or self.preallocated

    @property
    def at_rest(self) -> bool:
        """Whether the workload needs just its baseline, and has nothing else but preallocation."""
        return (
            not self.raised and self.need == self.baseline and (self.given == self.baseline or self.preallocated)
        )

    @property
    def raised(self) -> bool:
        """Whether piriscale has raised the limit, and the time of health that ends the raise is not over."""
        return self.cause is not None and max(self.need, self.with_spare) > self.baseline

    @property
    def borrowing(self) -> bool:
        """Whether the limit is a background job's loan, or the weight that it has for that."""
        return self.cause is CauseType.LEND and self.lent_to is None and self.given != self.baseline

    def with_need(self, need: int, why: str, *, has: int) -> Self:
        """A copy with another need. What the workload `has` of the earlier need becomes spare."""
        with_spare = max(self.with_spare, min(self.need, has))
        return self if need == self.need else replace(self, need=need, with_spare=with_spare, why=why)


@dataclass(frozen=True, kw_only=True)
class GaveUp:
    """The evidence on which raises were given up."""

    at: float = LONG_AGO
    why: str = "earlier scalings did not help"
    reading: Reading | None = None
    cpu: int = 0
    """The least millicores that the workload has used since, while no limit held it back."""
    spins: bool = False
    """Whether the workload used all the CPU that it got."""


@dataclass(frozen=True, kw_only=True)
class Episode:
    """The open episode of degradation."""

    episode_id: str
    event_id: str = ""
    """Its newest event."""
    last_event_at: Annotated[float, Field(alias="heard_at")]
    short: frozenset[str] = frozenset()
    """The limits that the newest event found too low."""
    diagnoses: tuple[Diagnosis, ...] = ()
    """The evidence for each of them."""
    reading: Reading | None = None
    symptom: str = ""
    urgent: bool = False
    """Whether an application's metric is bad. Else the workload is only busy."""
    about_cpu: bool = False
    peak_need: int = 0
    """Its peak need when the episode began."""
    caller: str | None = None
    """The late workload that depends on this one; None: the episode is its own."""
    steps: tuple[Step, ...] = ()
    """The raises that have no verdict yet."""
    preallocation: Step | None = None
    """The preallocated CPU that a late service uses up. It is judged like a raise: the service may hang."""
    judged: Result | None = None
    """The raises after which the metric was better, but still bad. Each event judges them again."""
    given_up: frozenset[str] = frozenset()
    """The limits that are not raised any more, because that did not help."""
    gave_up: GaveUp = GaveUp()


@dataclass(frozen=True, kw_only=True)
class Growth:
    """Memory that ran short under one limit after another."""

    first_at: float
    first_mib: int
    last_at: float
    last_mib: int
    limits: tuple[int, ...]
    leak_from_mib: int = 0
    """Growth within preallocated memory passes no limits. It counts as a leak only from this usage on."""

    @property
    def leaks(self) -> bool:
        """Whether the growth is a likely leak."""
        return len(self.limits) >= LEAK_AFTER and self.last_mib >= self.leak_from_mib


@dataclass(frozen=True, kw_only=True)
class Starvation:
    """A time in which a background job keeps its own weight, because others starved it at the lowest."""

    at: float
    by: tuple[str, ...]
    """The busiest containers at that moment; empty: the load was outside the containers."""
    rest_s: float
    """How long the node must have had room before the job yields again."""
    ended_at: float = LONG_AGO

    @property
    def lasts(self) -> bool:
        """Whether the job still keeps its own weight."""
        return self.ended_at == LONG_AGO

    def __str__(self) -> str:
        return f"{', '.join(self.by) or 'processes outside containers'} left it almost no CPU at the lowest weight"


@dataclass(frozen=True, kw_only=True)
class Search:
    """An open search for the CPU limit, as it began."""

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
    """The event that the reconciler has yet to answer, by an action or an outcome."""
    recovered_at: Annotated[float, Field(alias="calm_at")] = LONG_AGO
    """When the workload recovered."""
    held_since: float = LONG_AGO
    """When the workload last rose or stepped back, outside an episode."""
    searched_at: float = LONG_AGO
    """When a search last raised its need for CPU."""
    search: Search | None = None
    headroom: Headroom | None = None
    useless_until: float = LONG_AGO
    """What it used before this moment is no peak: the raise that allowed it did not help."""
    results: tuple[Result, ...] = ()
    """The verdicts that are not published yet."""
    last_help: Result | None = None
    """The last raises that helped, until a later episode is past the time to doubt them."""
    growth: Growth | None = None
    needed_baseline_at: Annotated[float, Field(alias="needed_own_at")] = LONG_AGO
    """When the workload last needed its baseline, as a lender."""
    borrowed_at: float = LONG_AGO
    """When its loan of CPU last changed."""
    starvation: Starvation | None = None
    """The last one of a background job."""
    boosted_run: str = ""
    boost_until: float = LONG_AGO
    ended_at: float = LONG_AGO
    """When the workload's last action came into force."""
    generation: int = 0
    """The generation of that action."""
    proposed: Mapping[str, int] = field(default_factory=dict)
    """The target of its last dry run, while it is only observed."""

    def with_accounts(self, **accounts: Account) -> Self:
        """A copy with these accounts."""
        return replace(self, accounts={**self.accounts, **accounts})

    def with_episode(self, **changes: Any) -> Self:
        """A copy with these fields of its open episode changed."""
        return replace(self, episode=self.episode and replace(self.episode, **changes))

    def without_peaks_above(self, limit: int, now: float) -> Self:
        """A copy after raises of the CPU limit from `limit` have not helped."""
        return replace(self, headroom=self.headroom and self.headroom.at_most(limit), useless_until=now)

    def for_new_container(self, container: str, now: float) -> "Record":
        """The record of a new container. It keeps the limits that ResourceManager gives back to it.

        Of an unmet need it keeps only memory: the kill of a job is answered in its next run.
        """
        accounts = {
            name: one if name == MEMORY_LIMIT else replace(one, need=min(one.need, max(one.given, one.baseline)))
            for name, one in self.accounts.items()
        }
        return Record(
            accounts=accounts,
            container=container,
            headroom=self.headroom,
            starvation=self.starvation,
            pending_event_id=self.pending_event_id,
            recovered_at=now,
            generation=self.generation,
        )

    def without(self, names: Collection[str]) -> Self:
        """A copy after somebody else has set these limits: they are the workload's own now."""
        if not names:
            return self
        return replace(
            self,
            accounts={name: one for name, one in self.accounts.items() if name not in names},
            episode=None,
            search=None if CPU_LIMIT in names else self.search,
            growth=None if MEMORY_LIMIT in names else self.growth,
            boost_until=LONG_AGO if CPU_LIMIT in names else self.boost_until,
        )
