"""The words that PolicyManager and the watcher share. It imports only the standard library."""

from enum import StrEnum
from typing import Final

BASELINE_RANK: Final = 101
"""The baseline of a new container, and a manual action that waits, come before every priority."""
FLOOR_RANK: Final = 102
"""A container that is below its floor comes before those too."""


class NeedKind(StrEnum):
    """Why a container needs a higher limit. That decides who gives."""

    FLOOR = "FLOOR"
    """It is below its floor."""
    QUEUE = "QUEUE"
    """Its CPU limit holds it back all the time."""
    BOOST = "BOOST"
    """The same during its start-up boost, so its owner has said how much it needs."""


class Purpose(StrEnum):
    """What a proposal is for."""

    SHORTAGE = "SHORTAGE"
    """The limit holds its container back."""
    NEED = "NEED"
    """It answers the permit's `need`."""
    ROOM = "ROOM"
    """Another container needs the capacity."""
    RETURN = "RETURN"
    """A raise has been unused for long enough."""
    REST = "REST"
    """There is room for the limit's `rest`."""
    LOAN = "LOAN"
    """A background job follows the idle CPU."""
