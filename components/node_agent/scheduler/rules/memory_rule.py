"""The rules for memory. Usage is the memory that the kernel cannot reclaim.

1. A container keeps its usage plus a margin, and at least its floor. The margin is 40 ms of its recent growth, and
   at least 12 MiB. With a usage of 100 MiB that grows by 500 MiB/s, it keeps 120 MiB.
2. When it grows to within an eighth of its limit, or to within 40 ms of it, its limit is multiplied by `factor`,
   as far as the node has free memory. A raise takes longer on a large node, so that time is at least 0.2 ms for
   each container of the node. Once it has grown into its margin, it needs its usage plus two margins.
   With a brake, the first of them is at least the brake's band, so that the brake can stay above the usage.
3. If free memory does not cover that need, its neighbours give what they hold above what they keep, the largest
   surplus first. They give for the need alone, and only preallocation goes for the multiplication too.
   Lenders come last. That takes an action, so they are proposed to give for the whole multiplication.
   They also give when the limits and the floors exceed the node, as after the start of a new container.
4. A need that is about to kill outranks the margins of the same and lower ranks. That is so if the container is
   still within 40 ms or 4 MiB of its limit. They then give a third of their margins, so that it has its own. If
   that leaves it less than two thirds, they give a second third. What they keep counts from the top of their
   usage's small swings, because they will need that part again. They get their margins back when there is room.
5. Needs that arise at the same moment are served by priority.
6. Nothing else returns early. A limit is divided by `factor` when the result has sufficed for `restore_after_s`.

`room.py` has the order of rule 3. `steps/memory_raise.py` applies rules 3 and 4, and `steps/looking.py` rule 5.
"""

import math
from typing import Final, NamedTuple

from components.capacity.steps import one_step_up
from components.node_agent.scheduler.meters.memory_meter import SHORTEST_SPAN_S, MemoryMeter
from components.node_agent.scheduler.readings import Memory
from components.node_agent.scheduler.writes import AssumedMemory, Evidence

LOOKAHEAD_S: Final = 0.04
"""That is four readings, because the watcher may have to wait for a processor."""
LOOKAHEAD_EACH_S: Final = 0.0002
"""A raise reads every limit of the node, and may first wait while the agent stores a plan of all containers."""
MIN_MARGIN_MIB: Final = 12
"""A program that was at rest can fill about this much before its next reading."""
LAST_MIB: Final = 4
"""This is the last third of that margin, which no neighbour gets."""
ROOM_SHARE: Final = 1 / 8
"""A growing container is raised when less than this share of its limit is left."""


class MemoryNeed(NamedTuple):
    """The memory raise that the watcher's own readings call for. The permit's `need` is something else."""

    wanted: int
    """The limit that it gets from free or preallocated memory."""
    needed: int
    """The limit up to which neighbours give any unused memory. It is the present one while the margin is free."""
    evidence: Evidence


class MarginShares(NamedTuple):
    """One round of rule 4, in shares of each container's own margin."""

    taker: float
    """The container in need takes until it has this much."""
    neighbours: float
    """Each neighbour keeps at least this much."""


MARGIN_ROUNDS: Final = (MarginShares(taker=1, neighbours=2 / 3), MarginShares(taker=2 / 3, neighbours=1 / 3))


def margin(meter: MemoryMeter) -> float:
    """Return the margin of rule 1."""
    return max(MIN_MARGIN_MIB, LOOKAHEAD_S * meter.rate)


def lowest_safe_limit(meter: MemoryMeter, margin_share: float = 1.0) -> int:
    """Return what a container keeps under rule 1, or under rule 4 with a share of its margin."""
    whole_margin = margin(meter)
    kept_margin = min(whole_margin, meter.swing + margin_share * whole_margin)
    # Cache that is not on disk yet counts, because the kernel may kill for it.
    return math.ceil(meter.used + meter.unwritten + kept_margin)


def lowest_safe_limit_at_rest(memory: Memory) -> int:
    """Apply rule 1 to a single reading, which shows no growth."""
    return math.ceil(memory.resident + memory.swapped + memory.unwritten + MIN_MARGIN_MIB)


def lowest_safe_limit_now(assumed: AssumedMemory, memory: Memory) -> int:
    """Apply rule 1 again, to the reading that the executor makes just before a decrease."""
    used = memory.resident + memory.swapped
    rate = (used - assumed.used) / SHORTEST_SPAN_S
    return math.ceil(used + memory.unwritten + max(assumed.margin, LOOKAHEAD_S * rate))


def need_of(meter: MemoryMeter, factor: float, containers: int, first_raise: int, band: int) -> MemoryNeed | None:
    """Apply rule 2 to one of a node's `containers`. Return None if it has not grown close to its limit.

    `band` is that of its brake, or 0 if it has none.
    """
    rate = meter.rate
    if not (rate and meter.has_grown):
        return None
    lookahead_s = max(LOOKAHEAD_S, LOOKAHEAD_EACH_S * containers)
    wanted = meter.limit
    while wanted - meter.used < max(ROOM_SHARE * wanted, lookahead_s * rate):
        wanted = max(wanted + 1, one_step_up(wanted, factor))
    if wanted == meter.limit:
        return None

    needed = meter.limit
    first_margin = max(margin(meter), band)
    if meter.used + first_margin > meter.limit:
        needed = math.ceil(meter.used + first_margin + margin(meter))
    evidence = Evidence(used_memory=meter.reported_usage, growth_mib_s=round(meter.sustained_rate))
    return MemoryNeed(max(wanted, first_raise), min(needed, wanted), evidence)


def is_about_to_be_killed(meter: MemoryMeter, limit: int) -> bool:
    """Return whether rule 4 applies to a growing container that can get no more than `limit` under rule 3."""
    return limit - meter.used < max(LAST_MIB, LOOKAHEAD_S * meter.rate)


def step_back(meter: MemoryMeter, floor: int, factor: float, after_s: float, usable_share: float) -> int | None:
    """Apply rule 6. Return the lower limit that has sufficed for `after_s`, or None if there is none.

    A limit suffices while at most `usable_share` of it is used. Call this after each reading, because it also
    keeps the meter's `needed_at` up to date.
    """
    lower = max(floor, math.floor(meter.limit / factor))
    if meter.used + meter.unwritten > min(usable_share, 1 - ROOM_SHARE) * lower:
        meter.needed_at = meter.read_at
    if lower >= meter.limit or meter.read_at - meter.needed_at < after_s or meter.has_recent_high:
        return None
    meter.needed_at = meter.read_at
    return lower
