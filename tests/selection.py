"""A pytest plugin that sorts the tests into the everyday run and the stages of `.ci/run`."""

import re
import subprocess

import pytest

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
THOROUGH = {
    ("integration", "test_demand.py"),
    ("integration", "test_gate.py"),
    ("integration", "test_headroom.py"),
    ("integration", "test_one_label.py"),
    ("integration", "test_preallocation.py"),
    ("integration", "test_processor_sets.py"),
    ("integration", "test_ranges.py"),
    ("integration", "test_second_tries.py"),
    ("simulation", "test_simulation.py"),
}
"""Files whose simulated scenes together take too long for the everyday run."""
LONG = {"test_kills.py", "test_outages.py", "test_working_set.py"}
"""Files that begin first with --no-loadscope-reorder, so that no worker ends long after the others."""
REAL_PROCESS = re.compile(r"(.*/)?(mosquitto|podman|tmux)|.*cli\.main import main.*", re.DOTALL)
"""A word of a command that starts Mosquitto, Podman, a terminal or piriscale."""


@pytest.fixture(scope="session")
def real_processes():
    """Whatever starts a real process asks for this. Its tests are then `thorough`, unless they are `smoke`."""


@pytest.hookimpl(tryfirst=True)  # before `-m` selects
def pytest_collection_modifyitems(items):
    items.sort(key=lambda item: item.path.name not in LONG)
    for item in items:
        if item.path.parent.name == "system" and item.path.name in ALONE:
            item.add_marker("alone")
        if item.get_closest_marker("alone") or item.get_closest_marker("extended"):
            item.add_marker("slow")
        if (item.path.parent.name, item.path.name) in THOROUGH:
            item.add_marker("thorough")
        if "real_processes" in item.fixturenames and not item.get_closest_marker("smoke"):
            item.add_marker("thorough")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup(item):
    return (yield from _without_real_processes(item))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    return (yield from _without_real_processes(item))


def _without_real_processes(item):
    """Fail an everyday test that has started a real process. It fails afterwards, as any thread may start one."""
    if any(item.get_closest_marker(name) for name in ("slow", "thorough", "smoke")):
        return (yield)
    start, started = subprocess.Popen.__init__, []

    def noted_start(child, args, *rest, **options):
        words = args if isinstance(args, list | tuple) else [args]
        started.extend(word for word in map(str, words) if REAL_PROCESS.fullmatch(word))
        start(child, args, *rest, **options)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(subprocess.Popen, "__init__", noted_start)
        result = yield
    if started:
        pytest.fail(f"what starts {started[0]} must ask for the fixture real_processes", pytrace=False)
    return result
