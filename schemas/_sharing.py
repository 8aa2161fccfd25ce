"""The rules for sharing a node that the control plane and the watcher both apply. Pure.

It imports only the standard library, as the watcher must. The module is private, so its names are no promise.
"""

from collections.abc import Iterable, Sequence
from typing import Final

BUSY_MARGIN: Final = 2.0
"""Against a neighbour, a service keeps this multiple of its CPU usage, up to an equal share.

On a busy node a service waits for a processor, so its usage can be far below its load.
"""

Share = tuple[int, Sequence[tuple[str, int | None]]]
"""What a container takes of one resource, and the id and limit of each pod or slice above it, outermost first."""


def sum_of_shares(shares: Iterable[Share]) -> int:
    """What containers take together. The members of a pod or slice take at most its limit."""
    result, groups = 0, dict[str, list[Share]]()
    for taken, parents in shares:
        if parents:
            groups.setdefault(parents[0][0], []).append((taken, parents))
        else:
            result += taken
    for group in groups.values():
        inside = sum_of_shares((taken, parents[1:]) for taken, parents in group)
        # Some members may have an old report of the parent's limit, so the largest counts.
        limits = (parents[0][1] for _, parents in group)
        result += min(inside, max(inside if limit is None else limit for limit in limits))
    return result
