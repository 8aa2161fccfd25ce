"""All that the pure functions may know of one workload at one moment."""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from components.common.settings import PolicySettings
from components.common.signs import Signs
from components.policy_manager.inputs.headroom import Headroom
from components.policy_manager.inputs.record import CPU_LIMIT, Account, Episode, Record
from components.policy_manager.measurement import tuning
from components.policy_manager.measurement.cpu_estimate import Interval
from components.policy_manager.measurement.usage import Usage
from schemas.limits import CPU, KERNEL_CPU_SHARES
from schemas.units import LARGEST_QUANTITY


class Neighbourhood(NamedTuple):
    """Who else uses a workload's node."""

    cpu_by_name: Mapping[str, int]
    """The millicores that each other container uses."""
    node_cpu: int | None
    """The node's size in millicores."""


@dataclass(frozen=True, kw_only=True)
class Facts:
    """One workload. Limits go by their names on the wire; one that the container lacks is absent."""

    name: str
    now: float
    running_s: float = 0.0
    """`now` without the time in which PolicyManager did not run."""
    program: str = ""
    """Its stable name and its image; empty: not known."""
    serves: bool = False
    """Whether it has a threshold on a metric of its own or the class `service`, or a service depends on it."""
    policy: PolicySettings = field(default_factory=PolicySettings)
    record: Record = field(default_factory=Record)
    limits: Mapping[str, int]
    """Those that an open action changes are as before it."""
    set_by_hand: frozenset[str] = frozenset()
    """The limits for which the policy's baseline does not count."""
    possible: Mapping[str, tuple[int, str]] = field(default_factory=dict)
    """The most that the workload could use of a limit on its node, and why."""
    overcommitted: bool = False
    """Whether the CPU limits on its node add up to more than the node has for containers."""
    paused: str | None = None
    """The pause that stops automatic scaling here, in words."""
    usage: Usage = field(default_factory=Usage)
    memory_peak: int | None = None
    """The most memory that it is known to take, its start included."""
    run_peak: int | None = None
    """The part of that which its present run took; None: not known."""
    margin_mib: int = 0
    high_memory_is_short: bool = False
    """Whether the configuration names `memory_percent` for it."""
    neighbourhood: Callable[[], Neighbourhood] = lambda: Neighbourhood({}, None)
    fair_share: Callable[[], int] = lambda: LARGEST_QUANTITY
    """Its part of the node's CPU among the services that are short now. They would have to take back any more."""
    waits_for_extra: bool = False
    """Whether the workload lacks capacity while others hold extra, which they may give back."""
    yields: bool = False
    """Whether it is a background job that gets the lowest weight."""
    may_borrow: bool = False
    """Whether ResourceManager has verified that weight, and allocates only its baseline."""
    preallocates: frozenset[str] = frozenset()
    """The limits for which preallocation is switched on."""
    default_weight: int = KERNEL_CPU_SHARES
    """The CPU shares of a container on this node whose weight nobody has set."""
    outweighed_by: str | None = None
    """A workload of a lower priority whose weight piriscale raises."""

    @property
    def episode(self) -> Episode:
        """The open episode, or an empty one."""
        return self.record.episode or Episode(episode_id="", last_event_at=self.now)

    @property
    def signs(self) -> Signs:
        """Where a shortage begins."""
        return Signs.of(self.policy)

    @property
    def patience(self) -> int | None:
        """The policy's `patience`, if it is set. Each step of a search then waits for the application's metric."""
        return self.policy.patience if "patience" in self.policy.model_fields_set else None

    def account(self, name: str) -> Account:
        """The account of a limit. One that piriscale has not touched is as its owner set it."""
        if name in self.record.accounts:
            return self.record.accounts[name]
        limit = self.limits[name]
        return Account(baseline=limit, given=limit, need=limit, by_hand=name in self.set_by_hand)

    def is_preallocated(self, name: str) -> bool:
        """Whether a part of the present limit may be preallocated."""
        return name in self.limits and name in self.record.accounts and self.record.accounts[name].preallocated

    def has_preallocation(self, name: str) -> bool:
        """Whether a limit is preallocated, or is meant to be. A missing limit stays missing."""
        return self.is_preallocated(name) or (name in self.preallocates and name in self.limits)

    def baseline(self, name: str) -> int:
        """The limit that a raise comes back to."""
        account = self.account(name)
        return account.baseline if account.by_hand else self.policy.baseline.number(name) or account.baseline

    @property
    def headroom_s(self) -> float:
        """`restore_after_s` for the CPU of a service."""
        is_set = "restore_after_s" in self.policy.model_fields_set
        return self.policy.restore_after_s or math.inf if is_set else tuning.HEADROOM_S

    @property
    def service(self) -> bool:
        """Whether somebody waits for it. An event may tell a threshold that only its sender knows."""
        account = self.record.accounts.get(CPU_LIMIT)
        told = account is not None and account.urgent and account.caller is None and not self.policy.background
        return self.serves or told

    @property
    def late(self) -> bool:
        """Whether it is in an episode that CPU could cure."""
        return self.record.episode is not None and self.record.episode.about_cpu

    @property
    def waits_for_metric(self) -> bool:
        """Whether each step of a search needs an event. A saturation is no reason if it was in time with one."""
        trend = self.episode.reading.trend if self.episode.reading else None
        return self.patience is not None or (trend is not None and trend.before_at_limit is not None)

    @property
    def headroom(self) -> Headroom | None:
        """The peaks that hold for this program and this baseline; None: it keeps none."""
        stored = self.record.headroom
        if CPU_LIMIT not in self.limits:
            return stored
        if not (self.service or stored):  # after a start, the states of its callers may still be on their way
            return None
        by_hand = self.account(CPU_LIMIT).by_hand
        program = self.program or (stored.program if stored else "")
        empty = Headroom(program=program, baseline=self.baseline(CPU_LIMIT), by_hand=by_hand)
        holds = stored and replace(stored, program=stored.program or program, peaks=()) == empty
        return replace(empty, peaks=stored.peaks) if stored and holds else empty

    @property
    def peak_need(self) -> int:
        """The highest need of a service within `restore_after_s`, millicores; 0: none above its baseline."""
        return found.peak_need if (found := self.service and self.record.headroom and self.headroom) else 0

    @property
    def helped(self) -> bool:
        """Whether its CPU limit was raised, and that time is not over."""
        return CPU_LIMIT in self.limits and (self.peak_need > 0 or self.account(CPU_LIMIT).raised)

    @property
    def borrows(self) -> bool:
        """Whether `background.py` sets its CPU limit. What it lacks of its baseline must be allocated first."""
        agreed = self.yields and self.may_borrow and CPU_LIMIT in self.limits
        return agreed and not CPU.exceeds(self.account(CPU_LIMIT).baseline, self.limits[CPU_LIMIT])

    @property
    def has_loan(self) -> bool:
        """Whether it borrows, or has yet to give back what it borrowed. The law waits until it has."""
        account = self.record.accounts.get(CPU_LIMIT)
        return self.borrows or bool(account and account.borrowing and CPU.exceeds(account.given, account.baseline))

    @property
    def starting(self) -> bool:
        """Whether it is in a start that is helped, by a boost or by a search."""
        return self.now < self.record.boost_until

    @property
    def boosted(self) -> bool:
        """Whether the workload's start-up boost lasts."""
        startup, lasts = self.policy.startup, self.starting and CPU_LIMIT in self.limits
        return lasts and startup is not None and startup.cpu > self.account(CPU_LIMIT).baseline

    @property
    def sampled(self) -> bool:
        """Whether the newest sample is fresh."""
        return self.now - self.usage.cpu.sampled_at < tuning.STALE_S

    def cpu_use(self, seconds: float) -> Interval | None:
        """The use of the last seconds; None: it has not been measured for so long under the present limit."""
        cpu = self.usage.cpu
        present = cpu.limit is not None and CPU.same(cpu.limit, self.limits.get(CPU_LIMIT, 0))
        return cpu.last(seconds) if present and self.sampled else None

    @property
    def saturated(self) -> bool:
        """Whether its present CPU limit holds it back all the time."""
        return self.usage.cpu.saturated and self.cpu_use(0) is not None

    @property
    def relieved(self) -> bool:
        """Whether its present CPU limit has been seen to be enough."""
        calm = self.usage.cpu.saturated_since == math.inf and self.cpu_use(tuning.RELIEVED_S) is not None
        return calm and not (self.late and self.cpu_short)

    @property
    def throttling(self) -> str:
        """A saturation in words."""
        percent = newest.throttled_percent if (newest := self.usage.cpu.newest) else 0
        return f"it is throttled at {CPU.show(self.limits[CPU_LIMIT])} CPU in {percent:.0f} % of its periods"

    @property
    def cpu_short(self) -> bool:
        """Whether the newest samples show the workload short of CPU. Bursts show only in a whole second."""
        uses = (one for one in map(self.cpu_use, (tuning.SATURATED_S, tuning.MEAN_S)) if one)
        return any(any(one.shows(self.signs, self.usage.cpu.limit)) for one in uses)

    @property
    def cpu_need(self) -> int | None:
        """The millicores at which it is not held back now; None: not known."""
        return self.usage.cpu.need if self.sampled else None

    def memory_need(self, over_s: float) -> int | None:
        """The MiB at which the memory would not have been short in the last seconds; None: not known."""
        if (peak := self.usage.memory.since(self.now - over_s)) is None:
            return None
        return max(self.usage.cache_need, int(peak * tuning.MEMORY_MARGIN * 100 / self.policy.memory_percent) + 1)

    def safe_memory(self, baseline: int, *, this_run: bool = False) -> int | None:
        """The lowest memory limit that kills nothing; None: not known. Its own limit needs no margin."""
        peak = self.run_peak if this_run and self.run_peak is not None else self.memory_peak
        if peak is None:
            return None
        with_margin = peak + self.margin_mib
        return min(with_margin, baseline) if peak < baseline else with_margin
