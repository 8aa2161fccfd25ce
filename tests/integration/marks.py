"""Marks that say whether a test runs with instant raises. An unmarked test has them, as users do."""

import pytest

without_instant = pytest.mark.parametrize("instant", [False], ids=["ordinary"], indirect=True)
"""For a test of steps that the chain takes only with `instant = false`."""
both_ways = pytest.mark.parametrize("instant", [True, False], ids=["instant", "ordinary"], indirect=True)


def only_without_instant(difference):
    """For a test that cannot pass with the defaults. `difference` says what users see instead."""
    assert isinstance(difference, str), "say how the defaults differ"
    return without_instant
