"""The rules for sharing a node that the control plane and the watcher both apply. Pure.

It imports only the standard library, as the watcher must. The module is private, so its names are no promise.
"""

from typing import Final

BUSY_MARGIN: Final = 2.0
"""Against a neighbour, a service keeps this multiple of its CPU usage, up to an equal share.

On a busy node a service waits for a processor, so its usage can be far below its load.
"""
