"""How one resource of one node is shared. Pure."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import IntEnum


class Tier(IntEnum):
    """The order in which capacity is given out, after the floors."""

    BASELINE = 0
    KEPT = 1
    WAITING = 2
    DEMAND = 3
    SPARE = 4


@dataclass(frozen=True, kw_only=True)
class Claim:
    """What one workload asks of a resource. Each number is a limit, not an amount on top of another."""

    name: str
    priority: int
    floor: int
    """What the workload keeps whatever others need."""
    baseline: int = 0
    """What the workload needs of its baseline."""
    kept: int = 0
    """What the workload gives up only for the baseline of another."""
    need: int = 0
    """Its demand without the spare."""
    urgent: bool = False
    """Whether the workload's own metric calls for that. Otherwise it is only busy."""
    idle: int = 0
    """The baseline of a lender that does not need it."""
    spare: int = 0
    """Its demand with the spare, as far as it has that."""
    margin: int = 0
    """The part of that which it gives up for applications, but not for a job."""

    def levels(self, last_application: int) -> Iterator[tuple[tuple[int, ...], int]]:
        """Each limit that it asks for, with its rank. A lower rank is served first.

        `last_application` is the lowest priority of an urgent claim.
        """
        yield (Tier.BASELINE, -self.priority), self.baseline
        yield (Tier.KEPT, -self.priority), self.kept
        yield (Tier.DEMAND, -self.priority, 0 if self.urgent else 2), self.need
        yield (Tier.DEMAND, -last_application, 1), self.margin
        yield (Tier.DEMAND, -self.priority, 3), self.idle
        yield (Tier.SPARE, -self.priority), self.spare


def allocate(capacity: int, claims: Collection[Claim], waiting: Sequence[int] = ()) -> dict[str, int]:
    """The limit of each workload. `waiting` has the amounts that people's actions wait for, the first first."""
    shares: dict[str, int] = {}
    ranks: defaultdict[tuple[int, ...], dict[str, int]] = defaultdict(dict, {(Tier.WAITING,): {}})
    last_application = min((claim.priority for claim in claims if claim.urgent), default=0)
    for claim in claims:
        shares[claim.name] = claim.floor
        for rank, level in claim.levels(last_application):
            ranks[rank][claim.name] = level
    free = max(0, capacity - sum(shares.values()))
    for rank, levels in sorted(ranks.items()):
        for amount in waiting if rank == (Tier.WAITING,) else ():
            free -= amount if amount <= free else 0  # an action is granted whole or not at all
        for name, more in _max_min_fair_parts(
            free, {name: level - shares[name] for name, level in levels.items()}
        ):
            shares[name] += more
            free -= more
    return shares


def _max_min_fair_parts(free: int, lacks: Mapping[str, int]) -> Iterator[tuple[str, int]]:
    """Max-min fairness: equal parts, and what a small need leaves goes to the larger ones."""
    needs = sorted((lack, name) for name, lack in lacks.items() if lack > 0)
    for served, (lack, name) in enumerate(needs):
        part = min(lack, free // (len(needs) - served))
        free -= part
        yield name, part
