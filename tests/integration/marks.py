"""Marks that say whether a test runs with instant raises. An unmarked test has them, as users do."""

import pytest

without_instant = pytest.mark.parametrize("instant", [False], ids=["ordinary"], indirect=True)
"""For a test of steps that the chain takes only with `instant = false`."""
both_ways = pytest.mark.parametrize("instant", [True, False], ids=["instant", "ordinary"], indirect=True)


def fails_with_instant(reason):
    """Run a test both ways, and expect it to fail with instant raises."""
    fails = pytest.param(True, marks=pytest.mark.xfail(reason=reason, strict=True))
    return pytest.mark.parametrize("instant", [fails, False], ids=["instant", "ordinary"], indirect=True)
