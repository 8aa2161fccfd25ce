"""The CPU law. Pure. Amounts are in millicores.

1. A service that its limit holds back gets that limit times `factor`, from free CPU first. One that only waits for
   a processor gets nothing.
2. Then its neighbours give what they do not use, until all have the same slack. With 1600m for usages of 700m and
   500m, the limits become 900m and 700m. A neighbour always keeps a tenth more than it uses, and its busiest
   recent period. One that waits for a processor whenever it does not run has nothing unused.
3. Then jobs of the same or a lower priority give what they have above their baselines.
4. If it is still held back after half a second, services of a lower priority give what they use, a tenth of its
   limit at a time, down to their baselines. Equals share evenly. The winner gives back only when
   another tenth is unused, or every dip in its usage would move both limits.
5. Nothing else moves CPU that is in use. So when all demands fit, the limits come to rest.

The lowest priority gives first, and among equals the one with the most to give. `cpu_meter.py` finds out who is
held back, and what each uses. The permit has each container's floor and maximum.
"""

import math
from bisect import bisect_left
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from components.node_agent.watcher.budget import STEP, WORTH, is_worth, rounded_down, rounded_up
from components.node_agent.watcher.cpu_meter import WHOLE_CPU, Shortage, Usage
from components.node_agent.watcher.plan import CPU, CpuRole, Transfer

SMALLEST_CHANGE: Final = 2 * STEP[CPU]
"""The control plane takes two limits for the same if they differ by less."""
BURST_MARGIN: Final = 2.0
"""Against a mere burst, a neighbour keeps this multiple of its own largest one. With less, they would trade."""


class Party(NamedTuple):
    """A container that gets or gives CPU."""

    limit: int
    floor: int
    priority: int
    role: CpuRole | None
    """None: its permit is from an older release, whose PolicyManager carries out rules 3 and 4."""
    usage: Usage | None = None
    """None: it has nothing unused, or that is not known."""


Attainable = Callable[[Mapping[str, int]], int]
"""Returns the highest limit that fits for the taker, if some neighbours have these limits."""


def transfer(
    taker: Party, short: Shortage, wanted: int, neighbours: Mapping[str, Party], attainable: Attainable
) -> Transfer:
    """Apply the law for a container that is held back."""
    step = rounded_up(CPU, taker.limit + max(SMALLEST_CHANGE, math.ceil(WORTH * taker.limit)))
    smallest = min(wanted, taker.limit + SMALLEST_CHANGE if short.lasts else step)

    def unused(other: Party, target: int) -> int:  # rule 2
        if other.usage is None:
            return other.limit
        bursts = 0 if short.has_queue else min(BURST_MARGIN * other.usage.busiest_of_minute, wanted)
        slack = max(WORTH * other.usage.mean, target - short.usage)
        keeps = math.ceil(max(other.usage.mean + slack, other.usage.busiest, bursts))
        has_won = other.usage.was_short_for_long and other.priority > taker.priority
        return other.limit if has_won and not is_worth(CPU, keeps, other.limit) else keeps

    def of_jobs(other: Party, _target: int) -> int:  # rule 3
        gives = taker.role == "service" and other.role == "job" and other.priority <= taker.priority
        return other.floor if gives else other.limit

    def in_use(other: Party, target: int) -> int:  # rule 4
        if not (taker.role == other.role == "service" and other.priority <= taker.priority):
            return other.limit
        return other.floor if other.priority < taker.priority else other.floor + target - taker.floor

    limit, lowered = _highest(smallest, wanted, (unused, of_jobs), neighbours, attainable)
    if short.lasts and limit < (most := min(step, wanted)):
        limit, lowered = _highest(smallest, most, (unused, of_jobs, in_use), neighbours, attainable)
    return Transfer(wanted, smallest, lowered)


def next_limit(short: Shortage, factor: float) -> int:
    """A queue skips the last small step. Just below a whole CPU it would drain slowly, but be hardly throttled."""
    wanted = math.ceil(short.limit * factor)
    reaches_whole_cpu = (
        short.limit + SMALLEST_CHANGE <= WHOLE_CPU and wanted * (factor if short.has_queue else 1) > WHOLE_CPU
    )
    return WHOLE_CPU if reaches_whole_cpu else rounded_up(CPU, wanted)


_Keeps = Callable[[Party, int], int]
"""Returns what a neighbour keeps under one rule, if the taker gets this limit."""


def _highest(
    smallest: int, most: int, rules: tuple[_Keeps, ...], neighbours: Mapping[str, Party], attainable: Attainable
) -> tuple[int, dict[str, int]]:
    """The highest limit that the rules pay for, with the new limits of those who give; 0: there is none."""

    def kept(other: Party, target: int, among: tuple[_Keeps, ...]) -> int:
        lowest = rounded_up(CPU, max(other.floor, min(keeps(other, target) for keeps in among)))
        return lowest if lowest + min(SMALLEST_CHANGE, WORTH * lowest) <= other.limit else other.limit

    def is_too_high(target: int) -> bool:
        return attainable({key: kept(other, target, rules) for key, other in neighbours.items()}) < target

    targets = [*range(smallest, most, STEP[CPU]), most]
    if is_too_high(smallest):
        return 0, {}
    target, lowered = targets[bisect_left(targets, True, key=is_too_high) - 1], dict[str, int]()
    for rule in rules:
        lowest = {key: kept(other, target, (rule,)) for key, other in neighbours.items()}
        rank = {key: (one.priority, lowest[key] - one.limit) for key, one in neighbours.items()}
        for key in sorted(rank, key=rank.__getitem__):
            has, got = lowered.get(key, neighbours[key].limit), attainable(lowered)
            if got < target and lowest[key] < has and attainable(lowered | {key: lowest[key]}) > got:
                lowered[key] = max(lowest[key], rounded_down(CPU, has - max(SMALLEST_CHANGE, target - got)))
    return target, lowered
