"""What the watcher and the tools must both know of the brake. Like the watcher, it imports no other package."""

from typing import Final

BRAKE_AFTER_S: Final = 10.0
"""A run has no brake for this long after its start."""
