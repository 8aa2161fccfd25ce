"""For all tests."""

import gc
import os
import signal
import sys
from collections import Counter

import pytest
from hypothesis import HealthCheck, settings

pytest_plugins = ["tests.hangs"]

# Many CI images set this. Each of the hundreds of processes that tests start would compile piriscale anew.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
sys.dont_write_bytecode = False

# Tests run side by side, so how long an example takes says nothing.
settings.register_profile(
    "side by side", settings.default, deadline=None, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("side by side")

if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    # A shell without job control starts what runs in the background like this, and children would inherit it: no
    # Ctrl-C would reach them.
    signal.signal(signal.SIGINT, signal.default_int_handler)
if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN:
    # The same under nohup, where `piriscale reload` would reach no child. A handler is not inherited.
    signal.signal(signal.SIGHUP, lambda *_: None)

ALONE = {
    "test_demo.py",
    "test_ecu.py",
    "test_lending.py",
    "test_recommend.py",
    "test_relief.py",
    "test_sharing.py",
    "test_sources.py",
}
"""The files of tests/system in which busy containers must get the CPU that their limits allow."""
LONG = {"test_kills.py", "test_mixes.py", "test_outages.py", "test_outputs.py", "test_working_set.py"}
"""Files that begin first with --no-loadscope-reorder, so that no worker ends long after the others."""


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Thousands of tests and their modules stay to the end. The garbage collector need not search them."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


@pytest.hookimpl(tryfirst=True)  # before `-m` selects
def pytest_collection_modifyitems(items):
    items.sort(key=lambda item: item.path.name not in LONG)
    for item in items:
        if item.path.parent.name == "system" and item.path.name in ALONE:
            item.add_marker("alone")
        if item.get_closest_marker("alone") or item.get_closest_marker("extended"):
            item.add_marker("slow")


def pytest_terminal_summary(terminalreporter):
    """Say what was left out, one line for each reason. pytest's own list has one for each test."""
    reasons = Counter(
        one.longrepr[2].removeprefix("Skipped: ") for one in terminalreporter.stats.get("skipped", ())
    )
    if reasons:
        terminalreporter.section("left out")
    for reason, count in reasons.most_common():
        terminalreporter.line(f"{count:5} × {reason}")
