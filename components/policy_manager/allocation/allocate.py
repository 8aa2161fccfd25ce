"""How one resource of one node is shared. Pure.

Capacity is given out tier by tier: floors, baselines, waiting manual actions, the needs of services and jobs,
spare, and finally preallocation. A tier gets only what the earlier ones have left.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import IntEnum
from functools import partial


class Tier(IntEnum):
    """The order in which services get what is left after the baselines and the manual actions."""

    USE = 0
    MARGIN = 1
    SEARCH = 2
    NEED = 3
    WATCHED_SEARCH = 4
    HEADROOM = 5


@dataclass(frozen=True, kw_only=True)
class Claim:
    """What one workload asks of a resource. Each number is a limit, not an amount on top of another."""

    name: str
    priority: int
    service: bool = False
    """True for a service. Otherwise the workload is a job, which is busy but never late."""
    watched: bool = False
    """True for a service that the watcher raises. Its search gets only what no other service needs at present."""
    floor: int
    """The limit that the workload keeps whatever others need."""
    baseline: int = 0
    """Its baseline. A lender that does not need the baseline now claims only its `min`."""
    kept: int = 0
    """The limit that it gives up only for another workload's baseline, as with `reclaim = false` or in a pause."""
    use: int = 0
    """The present usage of a service, with a margin."""
    bare_use: int | None = None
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
        return max(
            self.floor,
            self.baseline,
            self.kept,
            self.use,
            self.search,
            self.need,
            self.peak,
            self.idle,
            self.spare,
        )


_Levels = Iterator[tuple[tuple[int, ...], int]]
"""Limits that a workload asks for, each with its rank. A lower rank is served first."""


def allocate(
    capacity: int, claims: Collection[Claim], waiting: Sequence[int] = (), keep_free: int = 0
) -> dict[str, int]:
    """The limit of each workload. `waiting` has the amounts that manual actions wait for, in their order.

    The shares of lenders and of jobs are settled first, each in a trial allocation by priority alone. The services
    then divide all the rest by tiers. So if a job has to leave 500m for the headroom of one service, any other
    service can take those 500m when it really uses them.

    `keep_free` is an amount that preallocation must leave free.
    """
    safe = _served(capacity, {one.name: one.floor for one in claims}, claims, _safe)
    for amount in waiting:  # an action is granted whole or not at all
        capacity -= amount if amount <= capacity - sum(safe.values()) else 0
    shares = safe
    for levels, settled in (
        (_present_needs, [one.name for one in claims if one.idle > safe[one.name]]),  # lenders
        (_peak_needs, [one.name for one in claims if not one.service]),  # jobs
    ):
        found = _served(capacity, shares, claims, levels) if settled else {}
        shares = shares | {name: found[name] for name in settled}
    services = [one for one in claims if one.service]
    shares = _served(capacity, shares, services, partial(_tiers, {one.priority for one in services if one.search}))
    shares = _served(capacity, shares, claims, _spare)
    return _served(capacity - keep_free, shares, claims, _preallocation)


def _safe(claim: Claim) -> _Levels:
    yield (0, -claim.priority), claim.baseline
    yield (1, -claim.priority), claim.kept


def _present_needs(claim: Claim) -> _Levels:
    """Headroom is left out, so that no lender is lowered for it."""
    yield (-claim.priority, not claim.service), max(claim.use, claim.search, claim.need)
    yield (-claim.priority, 2), claim.idle


def _peak_needs(claim: Claim) -> _Levels:
    yield (-claim.priority, not claim.service), max(claim.use, claim.search, claim.need, claim.peak)


def _tiers(searching: Collection[int], claim: Claim) -> _Levels:
    """`searching` has the priorities of the services that search."""
    busy = min(claim.busy, claim.spare)
    yield (Tier.USE, -claim.priority), claim.use if claim.bare_use is None else min(claim.use, claim.bare_use)
    yield (Tier.MARGIN, -claim.priority), claim.use
    if claim.watched:
        yield (Tier.WATCHED_SEARCH, -claim.priority, 0), busy
        yield (Tier.WATCHED_SEARCH, -claim.priority, 1), claim.search
    else:
        yield (Tier.SEARCH, -claim.priority), max(claim.search, busy if claim.priority in searching else 0)
    yield (Tier.NEED, -claim.priority), claim.need
    yield (Tier.HEADROOM,), claim.peak


def _spare(claim: Claim) -> _Levels:
    yield (-claim.priority,), claim.spare


def _preallocation(claim: Claim) -> _Levels:
    yield (claim.turn,), claim.preallocation


def _served(
    capacity: int, before: Mapping[str, int], claims: Collection[Claim], levels: Callable[[Claim], _Levels]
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
