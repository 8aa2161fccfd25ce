"""When an instant change has lasted long enough to be reported to Podman. Pure.

During that call, the container can give no memory to a neighbour, and a peak of its own can be cut off. So the
call waits until the node's memory limits are at rest.
"""

from collections.abc import Collection, Mapping
from typing import Final

from components.node_agent.watcher.plan import MEMORY, Note

QUIET_S: Final = 5.0
"""The change, and every memory limit of the node, must have stood for this long."""
SHARED_QUIET_S: Final = 10.0
"""The same for a memory limit if a neighbour has had a peak too, because the next one is then likely to follow."""
APART_S: Final = 1.0
"""A change waits this much longer for each older one. On one processor, six calls at once take far longer."""
LATEST_S: Final = 30.0
"""On a node that never rests, a change is reported when it has stood for this long."""


def due_at(notes: Mapping[str, Mapping[str, Note]], key: str, names: Collection[str]) -> float:
    """When the limits `names` of the container `key` are reported. `notes` are those of the whole node."""
    own_at = max(notes[key][name]["at"] for name in names)
    memory = {one: noted[MEMORY] for one, noted in notes.items() if MEMORY in noted}
    node_at = max([own_at, *(note["at"] for note in memory.values())])
    others = {one: note for one, note in memory.items() if one != key and node_at - note["at"] < LATEST_S}
    quiet_s = SHARED_QUIET_S if others and MEMORY in names else QUIET_S
    older = sum(not note["recorded"] and (note["at"], one) < (own_at, key) for one, note in others.items())
    return min(node_at + quiet_s + older * APART_S, own_at + LATEST_S)
