"""How one resource of one node is shared. Pure.

Capacity is given out tier by tier: floors, baselines, waiting manual actions, the needs of services and jobs,
spare, and finally preallocation. A tier gets only what the earlier ones have left.
"""

from collections.abc import Collection, Sequence
from enum import IntEnum, auto
from functools import partial

from components.policy_manager.allocation.shares import Claim, Levels, served

__all__ = ["Claim", "Tier", "allocate"]


class Tier(IntEnum):
    """The order in which services get what is left after the baselines and the manual actions."""

    USE = auto()
    SEARCH = auto()
    NEED = auto()
    WATCHED_SEARCH = auto()
    """The watcher divides the CPU that is in use. So an action for a watched service gets only unused CPU."""
    HEADROOM = auto()
    WATCHED_SPARE = auto()
    """A watched service is never lowered for another one's headroom."""
    WATCHED_HEADROOM = auto()


def allocate(
    capacity: int, claims: Collection[Claim], waiting: Sequence[int] = (), keep_free: int = 0
) -> dict[str, int]:
    """The limit of each workload. `waiting` has the amounts that manual actions wait for, in their order.

    The shares of lenders and of jobs are settled first, each in a trial allocation by priority alone. The services
    then get all the rest. So if a job has to leave 500m for the headroom of one service, any other service can
    take those 500m when it really uses them.

    `keep_free` is an amount that preallocation must leave free.
    """
    safe = served(capacity, {one.name: one.floor for one in claims}, claims, _safe)
    for amount in waiting:  # an action is granted whole or not at all
        capacity -= amount if amount <= capacity - sum(safe.values()) else 0
    shares = safe
    for levels, settled in (
        (_present_needs, [one.name for one in claims if one.idle > safe[one.name]]),  # lenders
        (_peak_needs, [one.name for one in claims if not one.service]),  # jobs
    ):
        found = served(capacity, shares, claims, levels) if settled else {}
        shares = shares | {name: found[name] for name in settled}
    services = [one for one in claims if one.service]
    shares = served(capacity, shares, services, partial(_tiers, {one.priority for one in services if one.search}))
    shares = served(capacity, shares, claims, _spare)
    return served(capacity - keep_free, shares, claims, _preallocation)


def _safe(claim: Claim) -> Levels:
    yield (0, -claim.priority), claim.baseline
    yield (1, -claim.priority), claim.kept


def _present_needs(claim: Claim) -> Levels:
    """Headroom is left out, so that no lender is lowered for it."""
    yield (-claim.priority, not claim.service), max(claim.use, claim.search, claim.need)
    yield (-claim.priority, 2), claim.idle


def _peak_needs(claim: Claim) -> Levels:
    yield (-claim.priority, not claim.service), max(claim.use, claim.search, claim.need, claim.peak)


def _tiers(searching: Collection[int], claim: Claim) -> Levels:
    """The levels of a service. `searching` has the priorities of the services that search."""
    rank, busy = -claim.priority, min(claim.busy, claim.spare)
    most = claim.spare if claim.watched else claim.highest
    yield (Tier.USE, 0, rank), min(claim.use, claim.bare_use, most)
    yield (Tier.USE, 1, rank), min(claim.use, most)
    yield (Tier.NEED, rank), min(claim.need, most)
    yield (Tier.HEADROOM,), min(claim.peak, most)
    if claim.watched:
        yield (Tier.WATCHED_SEARCH, rank, 0), busy
        yield (Tier.WATCHED_SEARCH, rank, 1), claim.search
        yield (Tier.WATCHED_SPARE, rank), claim.spare
        yield (Tier.WATCHED_HEADROOM,), claim.peak
    else:
        yield (Tier.SEARCH, rank), max(claim.search, busy if claim.priority in searching else 0)


def _spare(claim: Claim) -> Levels:
    yield (-claim.priority,), claim.spare


def _preallocation(claim: Claim) -> Levels:
    yield (claim.turn,), claim.preallocation
