"""For all tests."""

import gc
import os
import signal
import sys
from collections import Counter

import pytest
from hypothesis import HealthCheck, settings

pytest_plugins = ["tests.built_commands", "tests.hangs", "tests.selection"]

# Many CI images set this. Each of the hundreds of processes that tests start would compile piriscale anew.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
sys.dont_write_bytecode = False

# Tests run side by side, so how long an example takes says nothing. Every run draws the same examples.
settings.register_profile(
    "side by side", settings.default, deadline=None, derandomize=True, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("side by side")

if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    # A shell without job control starts what runs in the background like this, and children would inherit it: no
    # Ctrl-C would reach them.
    signal.signal(signal.SIGINT, signal.default_int_handler)
if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:
    # The same under nohup, where `piriscale reload` would reach no child. A handler is not inherited.
    signal.signal(signal.SIGHUP, lambda *_: None)


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Thousands of tests and their modules stay to the end. The garbage collector need not search them."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


def pytest_terminal_summary(terminalreporter):
    """Say what was left out, one line for each reason. pytest's own list has one for each test."""
    reasons = Counter(
        one.longrepr[2].removeprefix("Skipped: ") for one in terminalreporter.stats.get("skipped", ())
    )
    if reasons:
        terminalreporter.section("left out")
    for reason, count in reasons.most_common():
        terminalreporter.line(f"{count:5} × {reason}")
