"""When an instant change has lasted long enough to be reported to Podman. Pure.

During that call, the container can give nothing to a neighbour, and a peak of its own can be cut off. The call
also takes CPU that the services may need. So it waits until the node's limits are at rest, and it is not busy.
"""

from collections.abc import Collection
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


def due_at(state: State, key: str, names: Collection[str]) -> float:
    """When the limits `names` of the container `key` are reported."""
    notes = state["notes"]
    own_at = max(notes[key][name]["at"] for name in names)
    every = [(one, name, note) for one, noted in notes.items() for name, note in noted.items()]
    node_at = max(note["at"] for _, _, note in every)
    others = [(one, name, note) for one, name, note in every if one != key and node_at - note["at"] < LATEST_S]
    is_shared = MEMORY in names and any(name == MEMORY for _, name, _ in others)
    in_turn = (
        (note["at"], one) for one, _, note in others if not note["recorded"] or own_at - note["at"] < QUIET_S
    )
    older = {one for at, one in in_turn if (at, one) < (own_at, key)}
    quiet_at = max(node_at, state.get("busy_at", node_at)) + (SHARED_QUIET_S if is_shared else QUIET_S)
    turn_s = len(older) * APART_S
    return min(quiet_at + turn_s, own_at + LATEST_S + min(turn_s, QUIET_S))
