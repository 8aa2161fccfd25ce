"""The rules for a service that waits for processors, although its limit is high enough.

1. Background jobs give until a fifth of the processors is idle. For a single thread, they do so only while it has
   a backlog.
2. If the service runs several threads, or has not got to sleep for half a second, they also give for its raise,
   since they have borrowed the CPU that counts as free.
3. The other lower ranks then follow if it waits long, and the processors are full even without the background
   jobs. For a single thread, they need not be the only cause of that waiting, but they give no more at a time
   than it can gain with its next raise.
4. What they all gave comes back gradually.

`steps/cpu_waiting.py` applies the rules.
"""

import math
from collections.abc import Mapping
from itertools import groupby
from typing import Final

from components.node_agent.scheduler.meters.cpu_meter import LASTS_S
from components.node_agent.scheduler.permit import ContainerPermit
from components.node_agent.scheduler.plan import CPU
from components.node_agent.scheduler.rules.budget import is_worth, rounded_down
from components.node_agent.scheduler.rules.cpu_rule import BELOW_ALL_PRIORITIES, Party

WAITING_SHARE: Final = 0.15
"""Background jobs give when a service waits for this share of its time. Its own threads cause a third of that."""
RELIEVED_SHARE: Final = 0.8
"""The lower ranks give until the processors are this busy. Just below full, the next request would wait again."""
RETURN_PER_S: Final = 0.01
"""With each second in which no higher rank has waited, the lower ranks may fill this much more of the node."""
QUICK_RETURN_PER_S: Final = 0.05
"""The same for background jobs that gave for a single thread, which needed their CPU only for its backlog."""


def weight_protects(threads: int, awake_s: float) -> bool:
    """Return whether its weight is enough against the other services, and for the backlog from before a raise.

    A single thread that still gets to sleep does all its work. Several threads may queue behind each other.
    """
    return threads == 1 and awake_s < LASTS_S


def needs_idle_processor(threads: int, *, has_backlog: bool) -> bool:
    """Return whether background jobs give for a service that waits.

    A single thread that sleeps between its requests, and is not throttled, makes up for any wait by itself.
    """
    return threads > 1 or has_backlog


def hindrance_by_others(threads: int, hindrance: float, donors_share: float) -> float:
    """Return the part of a service's `hindrance` that counts as evidence against the lower ranks.

    Several threads may wait behind each other, so only the share that the donors can have caused counts. A single
    thread waits only for others. If the donors are a real part of those, all of its waiting counts.
    """
    if threads == 1 and donors_share >= WAITING_SHARE:
        return hindrance
    return min(hindrance, donors_share)


def possible_gain(member: ContainerPermit, threads: int, limit: float, usage: float) -> float:
    """Return the most CPU in use that helps a service which waits. Several threads also need idle processors.

    Its next raise counts, because that can come only when it gets enough of a processor to be throttled.
    """
    if threads > 1:
        return math.inf
    after_raise = min(limit * member.factor, member.cpu.maximum or 0)
    return max(limit, after_raise) - usage


def above_background(service: Party) -> Party:
    """Return the service with a rank at which only the background jobs give to it."""
    return service._replace(priority=BELOW_ALL_PRIORITIES)


def returned_share(calm_s: float, waiting_threads: int, *, is_background: bool) -> float:
    """Return the share of the processors that has come back, when a higher rank last waited `calm_s` ago."""
    is_quick = is_background and waiting_threads == 1
    return calm_s * (QUICK_RETURN_PER_S if is_quick else RETURN_PER_S)


def room_for_lower_ranks(size: float, used: float, returned: float = 0.0) -> float:
    """Return how much more of `size` the lower ranks may use, when the share `returned` has come back."""
    return size * (RELIEVED_SHARE + returned) - used


def relief(
    waiting: Party, excess: float, neighbours: Mapping[str, Party], used: Mapping[str, float]
) -> dict[str, int]:
    """Return the lower limits with which the neighbours use `excess` less. Equals give the same share."""

    def turn(container_id: str) -> tuple[bool, int]:
        neighbour = neighbours[container_id]
        return neighbour.role != "job", neighbour.priority

    above_floor = {}
    for container_id, neighbour in neighbours.items():
        amount = min(used[container_id], neighbour.limit) - neighbour.floor
        if neighbour.gives_to(waiting) and amount > 0:
            above_floor[container_id] = amount

    lowered = {}
    for _turn, group in groupby(sorted(above_floor, key=turn), turn):
        if excess <= 0:
            break
        equals = list(group)
        together = sum(above_floor[container_id] for container_id in equals)
        given_share = min(1.0, excess / together)
        for container_id in equals:
            neighbour = neighbours[container_id]
            kept = math.floor((1 - given_share) * above_floor[container_id])
            limit = max(neighbour.floor, rounded_down(CPU, neighbour.floor + kept))
            if is_worth(CPU, limit, neighbour.limit):
                lowered[container_id] = limit
        excess -= together
    return lowered
