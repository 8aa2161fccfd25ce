"""The enums and ranks that PolicyManager and the watcher share. This module imports only the standard library."""

from enum import StrEnum
from typing import Final

BASELINE_RANK: Final = 101
"""The priority of a new container's baseline, and of a manual action that waits. No workload's is so high."""
FLOOR_RANK: Final = 102
"""The priority of a container that is below its floor. It is the highest."""


class NeedKind(StrEnum):
    """Why a container needs a higher limit. This decides which neighbours must give up capacity."""

    FLOOR = "FLOOR"
    """The container's limit is below its floor."""
    QUEUE = "QUEUE"
    """The container's CPU limit holds it back all the time."""
    BOOST = "BOOST"
    """Its CPU limit holds it back during its start-up boost, for which its owner has said how much it needs."""
    ANNOUNCED = "ANNOUNCED"
    """Its application has announced a peak. Nothing has been measured yet."""


class Standing(StrEnum):
    """What a service's own metric shows. This decides who gives it CPU that is in use, and to whom it gives."""

    IN_TIME = "IN_TIME"
    """It meets its thresholds."""
    LATE = "LATE"
    """It misses one of them."""
    IN_DOUBT = "IN_DOUBT"
    """It is late, and no better for its CPU raise. That raise may be needless, so it is the first to go."""


class Purpose(StrEnum):
    """Why the agent proposes to change a limit."""

    SHORTAGE = "SHORTAGE"
    """The limit holds its container back, or its memory is about to reach the limit."""
    NEED = "NEED"
    """The change answers the `need` in the permit."""
    ROOM = "ROOM"
    """Another container needs the capacity."""
    RETURN = "RETURN"
    """A raise has been unused for long enough."""
    REST = "REST"
    """There is room to move the limit to `rest`, its target in the permit."""
    LOAN = "LOAN"
    """The limit of a background job follows the amount of idle CPU."""
