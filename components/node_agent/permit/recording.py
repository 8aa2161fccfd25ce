"""When an instant change has lasted long enough to be reported to Podman. Pure.

During that call, the container can give nothing to a neighbour, and a peak of its own can be cut off. The call
also takes CPU that the services may need. So it waits until the node's limits are at rest, and it is not busy.
"""

import math
from bisect import bisect_left, bisect_right
from collections.abc import Collection
from operator import itemgetter
from typing import Final

from components.node_agent.watcher.plan import MEMORY, State

QUIET_S: Final = 5.0
"""The change, and every limit of the node, must have stood for this long."""
SHARED_QUIET_S: Final = 10.0
"""The same for a memory limit if a neighbour has had a peak too, because the next one is then likely to follow."""
APART_S: Final = 1.0
"""A change waits this much longer for each older one. On one processor, six calls at once take far longer."""
LATEST_S: Final = 30.0
"""On a node that never rests or is always busy, a change is reported when it has stood for this long.

It still waits up to `QUIET_S` for its turn, because a transfer changes several limits at the same moment.
"""
_CHANGES_MAX: Final = 2 * (round(LATEST_S / APART_S) + 1)
"""Behind this many changes, of which a container has up to two, `LATEST_S` decides anyway."""


class Turns:
    """The changes of a node in their order, at one moment."""

    def __init__(self, state: State) -> None:
        self._notes = state["notes"]
        every = [
            (note["at"], key, name, note) for key, noted in self._notes.items() for name, note in noted.items()
        ]
        node_at = max((at for at, *_ in every), default=-math.inf)
        recent = [one for one in every if node_at - one[0] < LATEST_S]
        self._active_at = max(node_at, state.get("busy_at", node_at))
        self._with_memory = {key for _, key, name, _ in recent if name == MEMORY}
        self._unrecorded = sorted((at, key) for at, key, _, note in recent if not note["recorded"])
        self._recorded = sorted((at, key) for at, key, _, note in recent if note["recorded"])

    def due_at(self, key: str, names: Collection[str]) -> float:
        """When the limits `names` of the container `key` are reported."""
        own_at = max(self._notes[key][name]["at"] for name in names)
        is_shared = MEMORY in names and any(one != key for one in self._with_memory)
        quiet_at = self._active_at + (SHARED_QUIET_S if is_shared else QUIET_S)
        turn_s = self._older(key, own_at) * APART_S
        return min(quiet_at + turn_s, own_at + LATEST_S + min(turn_s, QUIET_S))

    def _older(self, key: str, own_at: float) -> int:
        """How many other containers come first. A recorded change counts only if it is from the same peak."""
        first = bisect_right(self._recorded, own_at - QUIET_S, key=itemgetter(0))
        older = set[str]()
        for changes, start in ((self._unrecorded, 0), (self._recorded, first)):
            end = min(bisect_left(changes, (own_at, key)), start + _CHANGES_MAX)
            older.update(one for _, one in changes[start:end])
        return len(older - {key})
