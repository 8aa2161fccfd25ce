"""How the chain divides CPU between the services that no watcher raises. Pure.

That is so with `instant = false` or `patience`, with an agent before release 0.8.0, and for the first raise of a
service that has a threshold. Such a service takes the headroom of others first, and then their usage by priority.
A watched service counts as unwatched while it needs CPU from a service that the watcher may not lower.
"""

import math
from collections.abc import Collection, Mapping
from dataclasses import replace
from enum import IntEnum
from functools import partial

from components.policy_manager.allocation.shares import Claim, Levels, served
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT
from components.policy_manager.measurement import tuning
from components.policy_manager.rules.demand import used_preallocation


class Tier(IntEnum):
    """The order in which services get what is left after the baselines and the manual actions."""

    USE = 0
    SEARCH = 1
    NEED = 2
    HEADROOM = 3


def settled(capacity: int, before: Mapping[str, int], services: Collection[Claim]) -> dict[str, int]:
    """The shares of the unwatched services. Watched ones count against them, but get no share from this."""
    unwatched = [one for one in services if not one.watched]
    if not any(one.use or one.search or one.peak for one in unwatched):
        return {}
    found = served(capacity, before, services, partial(_tiers, {one.priority for one in services if one.search}))
    return {one.name: found[one.name] for one in unwatched}


def _tiers(searching: Collection[int], claim: Claim) -> Levels:
    """`searching` has the priorities of the services that search."""
    busy = min(claim.busy, claim.spare) if claim.priority in searching else 0
    yield (Tier.USE, 0, -claim.priority), claim.use_without_margin
    yield (Tier.USE, 1, -claim.priority), claim.use
    yield (Tier.NEED if claim.watched else Tier.SEARCH, 1, -claim.priority), max(claim.search, busy)
    yield (Tier.NEED, 0, -claim.priority), claim.need
    yield (Tier.HEADROOM,), claim.peak


def by_tiers(facts: Facts, claim: Claim) -> Claim:
    """The claim of a service, with the usage by which it competes."""
    # Used preallocation counts as usage. Otherwise one service's search would make all its busy neighbours late.
    usage = max(round(_claimed_usage(facts)), used_preallocation(facts, CPU_LIMIT))
    busy = round(facts.usage.cpu.use * tuning.BUSY_MARGIN) if facts.sampled else 0
    return replace(claim, use=min(claim.peak, usage), busy=busy)


def _claimed_usage(facts: Facts) -> float:
    """The usage of a service, with a margin. A throttled service would use more, so it claims at least its limit.

    The usage is the mean of about a second, and a saturation must last half a second before it claims more
    than the limit. With shorter times, two services that both drain a backlog would keep trading CPU.
    """
    cpu, limit = facts.usage.cpu, facts.limits[CPU_LIMIT]
    usage_at_peak = facts.peak_need * facts.signs.cpu_percent / 100
    lasting_use = cpu.use if facts.saturated and facts.now - cpu.saturated_since >= tuning.RELIEVED_S else 0
    if facts.late and facts.saturated:
        first_step = facts.baseline(CPU_LIMIT) * facts.policy.factor
        return max(limit, lasting_use * tuning.SHORT_MARGIN, usage_at_peak or first_step)
    if not facts.sampled or cpu.saturated_since <= facts.now or (facts.late and facts.cpu_short):
        return max(limit, lasting_use * tuning.MARGIN)
    # Cap the claim at the remembered peak. Higher usage came from draining a backlog.
    return min(cpu.use * tuning.MARGIN, usage_at_peak or math.inf)
