"""A workload's claim on a resource, and the division of a capacity by rank. Pure."""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, replace

from schemas.units import LARGEST_QUANTITY


@dataclass(frozen=True, kw_only=True)
class Claim:
    """What one workload asks of a resource. Each number is a limit, not an amount on top of another."""

    name: str
    priority: int
    service: bool = False
    """True for a service. Otherwise the workload is a job, which is busy but never late."""
    watched: bool = False
    """True for a service whose CPU the watcher moves."""
    floor: int
    """The limit that the workload keeps whatever others need."""
    baseline: int = 0
    """Its baseline. A lender that does not need the baseline now claims only its `min`."""
    kept: int = 0
    """The limit that it gives up only for another workload's baseline, as with `reclaim = false` or in a pause."""
    use: int = 0
    """The present usage of a service, with a margin."""
    bare_use: int = LARGEST_QUANTITY
    """That usage without the margin, if the margin may go before another service loses what it uses."""
    search: int = 0
    """The limit that a service tries while its need is not known yet."""
    busy: int = 0
    """The part of its limit that a service shares with the search of an equal. A watched one keeps all of it."""
    need: int = 0
    """The limit at which the workload is not throttled now. A service gets more only through `use` or `search`."""
    peak: int = 0
    """The peak need of a service, which includes its headroom."""
    idle: int = 0
    """The baseline again, but claimed at the lowest rank of its priority. Only a lender has less than this."""
    spare: int = 0
    """The demand including spare, but no more than the present limit: spare is kept, and never asked for."""
    preallocation: int = 0
    """The limit that it gets from capacity which nobody else claims."""
    turn: int = 0
    """Its place in the order of preallocation. Each workload gets its whole limit before the next one gets any."""

    def urgent(self, *, can_wait: bool) -> int:
        """The limit below which somebody is harmed now. A job `can_wait` for CPU, but not for memory."""
        need = self.need if self.service or not can_wait else 0
        return max(self.floor, self.baseline, self.kept, self.use, self.search, need)

    def at_most(self, limit: int) -> "Claim":
        """A copy with all that it asks for above its floor and baseline cut to `limit`."""
        return replace(
            self,
            use=min(self.use, limit),
            search=min(self.search, limit),
            need=min(self.need, limit),
            peak=min(self.peak, limit),
            idle=min(self.idle, max(self.baseline, limit)),
            spare=min(self.spare, limit),
            preallocation=min(self.preallocation, limit),
        )

    @property
    def highest(self) -> int:
        """The highest limit that the workload claims in any tier."""
        return max(self.without_preallocation, self.preallocation)

    @property
    def without_preallocation(self) -> int:
        """The highest limit that the workload claims in any other tier."""
        return max(self.urgent(can_wait=False), self.peak, self.idle, self.spare)


Levels = Iterator[tuple[tuple[int, ...], int]]
"""Limits that a workload asks for, each with its rank. A lower rank is served first."""


def served(
    capacity: int, before: Mapping[str, int], claims: Collection[Claim], levels: Callable[[Claim], Levels]
) -> dict[str, int]:
    """The shares after these levels were served, rank by rank, as far as the capacity goes."""
    ranks: defaultdict[tuple[int, ...], dict[str, int]] = defaultdict(dict)
    for claim in claims:
        for rank, level in levels(claim):
            if level > before[claim.name]:
                ranks[rank][claim.name] = level - before[claim.name]
    extra, free = dict.fromkeys(before, 0), max(0, capacity - sum(before.values()))
    for _, wanted in sorted(ranks.items()):
        for name, more in _max_min_fair(free, extra, wanted).items():
            extra[name] += more
            free -= more
    return {name: share + extra[name] for name, share in before.items()}


def _max_min_fair(free: int, has: Mapping[str, int], wanted: Mapping[str, int]) -> dict[str, int]:
    """The amount that each workload gets on top, if those with the least extra are served first.

    With 500 free and wishes of 100, 400 and 400, the result is 100, 200 and 200.
    """

    def up_to(level: int) -> dict[str, int]:
        return {name: max(0, min(level, most) - has[name]) for name, most in wanted.items()}

    highest = max(wanted.values())
    if sum((everything := up_to(highest)).values()) <= free:
        return everything
    level = bisect_right(range(highest), free, key=lambda one: sum(up_to(one).values())) - 1
    parts, next_parts = up_to(level), up_to(level + 1)
    rounded_up = sorted(name for name in parts if next_parts[name] > parts[name])[: free - sum(parts.values())]
    return parts | {name: next_parts[name] for name in rounded_up}
