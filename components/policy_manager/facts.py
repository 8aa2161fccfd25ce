"""All that the pure functions may know of one workload at one moment."""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from components.common.settings import PolicySettings
from components.common.signs import Signs
from components.policy_manager import tuning
from components.policy_manager.estimate import Interval
from components.policy_manager.record import CPU_LIMIT, Account, Episode, Record
from components.policy_manager.usage import Usage
from schemas.limits import CPU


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
    waits_for_extra: bool = False
    """Whether the workload lacks capacity while others hold extra, which they may give back."""
    keeps_others_late: bool = False
    """Whether another application on its node is late for lack of capacity."""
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

    @property
    def boosted(self) -> bool:
        """Whether the workload's start-up boost lasts."""
        startup, lasts = self.policy.startup, self.now < self.record.boost_until and CPU_LIMIT in self.limits
        return lasts and startup is not None and startup.cpu > self.account(CPU_LIMIT).baseline

    def cpu_use(self, seconds: float) -> Interval | None:
        """The use of the last seconds; None: it has not been measured for so long under the present limit."""
        cpu = self.usage.cpu
        present = cpu.limit is not None and CPU.same(cpu.limit, self.limits.get(CPU_LIMIT, 0))
        return cpu.last(seconds) if present and self.now - cpu.sampled_at < tuning.STALE_S else None

    @property
    def cpu_short(self) -> bool:
        """Whether the newest samples show the workload short of CPU. Bursts show only in a whole second."""
        uses = (one for one in map(self.cpu_use, (tuning.SATURATED_S, tuning.SECOND_S)) if one)
        return any(any(one.shows(self.signs, self.usage.cpu.limit)) for one in uses)

    @property
    def cpu_need(self) -> int | None:
        """The estimate; None: not known. It stays clear of `cpu_percent` where that would raise the limit."""
        need = self.usage.cpu.need(self.now, self.signs)
        stays_late = self.record.episode is not None and self.now - self.record.searched_at > tuning.PEAKS_S
        clear = stays_late or not self.account(CPU_LIMIT).urgent
        return None if need is None else math.ceil(round(need * (tuning.NUDGE if clear else 1), 3))

    def safe_memory(self, baseline: int, *, this_run: bool = False) -> int | None:
        """The lowest memory limit that kills nothing; None: not known. Its own limit needs no margin."""
        peak = self.run_peak if this_run and self.run_peak is not None else self.memory_peak
        if peak is None:
            return None
        with_margin = peak + self.margin_mib
        return min(with_margin, baseline) if peak < baseline else with_margin
