"""Scenes: faults in an order that chance finds too seldom. They check nothing; the invariants are the same."""

from typing import Final

from tests.simulation.scenes import actions, containers, losses, peaks, pods, writes
from tests.simulation.scenes.stage import Scene

SCENES: Final = (*actions.SCENES, *writes.SCENES, *containers.SCENES, *losses.SCENES, *peaks.SCENES, *pods.SCENES)


def scene_of(seed: int) -> Scene | None:
    """Even seeds play the scenes in turn. Odd ones are left to chance alone."""
    return None if seed % 2 else SCENES[(seed // 2 - 1) % len(SCENES)]
