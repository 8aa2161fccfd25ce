"""How one resource of one node is shared. Pure.

Capacity is given out tier by tier: floors, baselines, waiting manual actions, the needs of services and jobs,
spare, and finally preallocation. A tier gets only what the earlier ones have left.
"""

from collections.abc import Collection, Sequence

from components.policy_manager.allocation import unwatched_cpu, watched_cpu
from components.policy_manager.allocation.shares import Claim, Levels, served
from components.policy_manager.allocation.unwatched_cpu import Tier

__all__ = ["Claim", "Tier", "allocate"]  # earlier releases offered all three in this module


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
    shares = shares | unwatched_cpu.settled(capacity, shares, services)
    shares = served(capacity, shares, [one for one in services if one.watched], watched_cpu.levels)
    # The two steps above divide only CPU. Services get memory here, by priority.
    shares = served(capacity, shares, services, _present_needs)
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


def _spare(claim: Claim) -> Levels:
    yield (-claim.priority,), claim.spare


def _preallocation(claim: Claim) -> Levels:
    yield (claim.turn,), claim.preallocation
