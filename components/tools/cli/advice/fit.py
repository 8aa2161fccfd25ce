"""Whether the advised limits fit their node."""

from collections.abc import Callable, Iterable, Iterator, Sequence

from schemas.capacity import kept_for_host
from schemas.limits import ROOMS, Limits
from schemas.resources import NodeCapacity, ResourceState
from schemas.sizing import Recommendation


def key_of(one: Recommendation | ResourceState) -> tuple[str, str]:
    """Node and workload."""
    return one.node, one.workload_id


def combined(chosen: Sequence[Recommendation], how: Callable[[Iterable[int]], int]) -> Limits:
    """The `sum` or the `max` of each advised limit."""
    return Limits(**{name: how(one.recommended.number(name) or 0 for one in chosen) or None for name in ROOMS})


class Nodes:
    """The capacity of the nodes, and the containers that run on them."""

    def __init__(self, heard: Sequence[object]) -> None:
        """`heard`: the retained messages."""
        self._capacities = {one.node: one for one in heard if isinstance(one, NodeCapacity)}
        self._running = {key_of(one) for one in heard if isinstance(one, ResourceState) and one.actual is not None}
        self.advised = [one for one in heard if isinstance(one, Recommendation)]

    def runs(self, one: Recommendation) -> bool:
        """Whether its container runs. That is assumed where nothing is known of the node."""
        return key_of(one) in self._running or one.node not in self._capacities

    def lacks(self, node: str, chosen: Iterable[Recommendation]) -> dict[str, int] | None:
        """By limit, what a node lacks if the chosen advice is applied; None: its capacity is not known.

        The other containers count with their baselines, and so does a limit for which there is no advice.
        """
        if node not in self._capacities:
            return None
        applied = set(map(key_of, chosen))
        limits = [
            one.current.merged(one.recommended) if key_of(one) in applied else one.current
            for one in self.advised
            if one.node == node and self.runs(one)
        ]
        most = self._capacities[node].grantable.less(kept_for_host(self._capacities[node]))
        over = {
            name: sum(one.number(name) or 0 for one in limits) - kind.room(most) for name, kind in ROOMS.items()
        }
        return {name: amount for name, amount in over.items() if amount > 0}

    def lack_in_words(self, node: str, chosen: Iterable[Recommendation]) -> str:
        """Such as "1 CPU and 64 MiB"; empty: it lacks nothing, or that is not known."""
        return " and ".join(ROOMS[name].words(amount) for name, amount in (self.lacks(node, chosen) or {}).items())

    def warnings(self, chosen: Sequence[Recommendation]) -> Iterator[str]:
        """A sentence for each node that the advice does not fit, or for which that cannot be checked."""
        for node in sorted({one.node for one in chosen}):
            if node not in self._capacities:
                yield f"whether these limits fit {node} was not checked, because its capacity is not known"
            elif lack := self.lack_in_words(node, chosen):
                yield f"these limits do not fit {node}: it lacks {lack}; lower some, or move a container"

    def as_json(self, chosen: Sequence[Recommendation]) -> list[dict[str, object]]:
        """The nodes of the chosen advice. `fits` is None where that is not known."""
        found = {node: self.lacks(node, chosen) for node in sorted({one.node for one in chosen})}
        return [
            {"node": node, "fits": None if lacks is None else not lacks, "lacks": lacks or {}}
            for node, lacks in found.items()
        ]
