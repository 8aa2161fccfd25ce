"""How long to wait before a retry."""

from typing import Final

from tenacity import RetryCallState, Retrying, wait_exponential, wait_fixed, wait_random_exponential

FIRST_S: Final = 0.1
SLOWEST_S: Final = 10.0
STEADY_S: Final = 1.0
"""A connection that lasted this long is stable: the broker did not drop it because of our first packets."""
_WITH_JITTER: Final = wait_fixed(FIRST_S) + wait_random_exponential(FIRST_S, SLOWEST_S - FIRST_S)


def pause_after(failures: int, first_s: float, longest_s: float) -> float:
    """Seconds to wait after so many failures in a row: `first_s` after the first, then twice as long each time."""
    return wait_exponential(first_s, longest_s)(_state_after(failures))


class Backoff:
    """Growing pauses with full jitter, so that the clients of a fleet do not all reconnect at the same moment."""

    def __init__(self) -> None:
        self._failures = 0

    def pause(self, stood_s: float) -> float:
        """Seconds to wait after an attempt that lasted `stood_s`. A stable attempt makes the pause short again."""
        self._failures = 1 if stood_s >= STEADY_S else self._failures + 1
        return _WITH_JITTER(_state_after(self._failures))


def _state_after(failures: int) -> RetryCallState:
    """We use only tenacity's pauses. Its loops sleep, and a component must return instead."""
    state = RetryCallState(Retrying(), None, (), {})
    state.attempt_number = failures
    return state
