"""OOM kills in words."""

from collections.abc import Sequence
from typing import Final

from components.common._kill_limits import earlier_limits
from schemas.limits import MEMORY
from schemas.metrics import OomCause

MEMORY_LIMIT: Final = "memory_limit"
KILL_SLACK_MS: Final = 2000
"""A kill this close to an episode belongs to it. The agent reports kills with its next sample, once a second."""


def describe_kills(
    number: int, cause: OomCause | None, limit_mib: int | None, *, likely: bool = False, limits: Sequence[int] = ()
) -> str:
    """Such as "1 process was killed for lack of memory at its own limit of 64 MiB". `limits` has each kill's."""
    count = "1 process was" if number == 1 else f"{number} processes were"
    killed = f"{count}{' probably' * likely} killed for lack of memory{earlier_limits(limits)}"
    size = f" of {MEMORY.words(limit_mib)}" if limit_mib else ""
    match cause:
        case OomCause.CONTAINER:
            return f"{killed} at its own limit{size}"
        case OomCause.PARENT:
            return f"{killed} at the limit{size} of its pod, unit or slice"
        case OomCause.NODE:
            return f"{killed} on its node"
    return f"{killed} under a limit{size}" if size else killed
