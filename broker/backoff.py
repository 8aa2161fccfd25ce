"""How long to wait before a retry."""

import random
from typing import Final

FIRST_S: Final = 0.1
SLOWEST_S: Final = 10.0
STEADY_S: Final = 1.0
"""A connection that lasted this long is stable: the broker did not drop it because of our first packets."""


class Backoff:
    """Growing pauses with full jitter, so that the clients of a fleet do not all reconnect at the same moment."""

    def __init__(self, chance: random.Random | None = None) -> None:
        self._chance = chance or random.Random()  # noqa: S311 - spreads load, not for security
        self._ceiling_s = FIRST_S

    def pause(self, stood_s: float) -> float:
        """Seconds to wait after an attempt that lasted `stood_s`. A stable attempt makes the pause short again."""
        if stood_s >= STEADY_S:
            self._ceiling_s = FIRST_S
        self._ceiling_s = min(self._ceiling_s * 2, SLOWEST_S)
        return self._chance.uniform(FIRST_S, self._ceiling_s)
