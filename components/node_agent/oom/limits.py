"""The memory limit under which a process was killed. Pure. Amounts are in MiB.

The watcher can move a limit several times between two readings by the agent, and a dead run cannot be read again.
"""

from collections.abc import Iterable
from typing import Final

from components.node_agent.runtime import MemoryStep

STEPS_KEPT: Final = 1024
"""For the whole node. A step is needed only until its container's next reading."""
STALE_S: Final = 1.0
"""A reading may not show a step that was made this long before it."""
FULL_MIB: Final = 2
"""With so little room, the kernel may have chosen a victim before the step, and count the kill only after it."""


def limit_at_kill(last_read: int | None, kills: int, steps: Iterable[MemoryStep]) -> int | None:
    """The limit at the next kill of a run that had `kills` and the limit `last_read`. None: no step followed."""
    limit = None
    for step in steps:
        if limit or step.before == last_read:
            if step.oom_kills > kills:
                return step.before
            limit = step.before if step.before - step.used < FULL_MIB else step.after
    return limit
