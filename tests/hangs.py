"""A pytest plugin that ends hanging programs, and adds the logs of running programs to each failure.

pytest-timeout interrupts a test only once, and not at all after a failure. So a clean-up could wait for ever.
"""

import os
import signal
import subprocess
import threading
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

HANG_S = 300.0
"""Beside other heavy work, a program of 20 s can take ten times as long."""
BUILDS_FROM_S = 900
"""A test with such a time-out builds images or boots machines. Its programs may run for minutes."""
LOG_BYTES = 3000


def log_tails(processes):
    """The ends of the files to which these processes write their errors."""
    tails = {}
    for process in processes:
        stderr = Path(f"/proc/{process.pid}/fd/2")
        with suppress(OSError):
            if stderr.is_file() and stderr.stat().st_nlink:  # pytest's own capture has no name
                with stderr.open("rb") as log:
                    log.seek(max(0, log.seek(0, os.SEEK_END) - LOG_BYTES))
                    tails[stderr.readlink()] = log.read(LOG_BYTES).decode(errors="replace")
    return "\n".join(f"--- {file}\n{tail}" for file, tail in tails.items() if tail)


def _wait_or_kill(child, wait, timeout):
    if timeout is not None or threading.current_thread() is not threading.main_thread():
        return wait(timeout)
    try:
        return wait(HANG_S)
    except subprocess.TimeoutExpired as expired:
        output = ((expired.stdout or b"") + (expired.stderr or b""))[-LOG_BYTES:].decode(errors="replace")
    family = []
    with suppress(psutil.NoSuchProcess):
        family = [parent := psutil.Process(child.pid), *parent.children(recursive=True)]
    output += log_tails(family)
    for process in family:
        with suppress(psutil.NoSuchProcess):
            process.kill()
    child.wait(HANG_S)
    pytest.fail(f"{child.args} did not end within {HANG_S:g} s, and was killed\n{output}")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item):
    """Give a time-out to each wait for a child process that has none."""
    wait, communicate = subprocess.Popen.wait, subprocess.Popen.communicate

    def bounded_wait(child, timeout=None):
        return _wait_or_kill(child, lambda seconds: wait(child, seconds), timeout)

    def bounded_communicate(child, input=None, timeout=None):  # noqa: A002 - Popen's name
        return _wait_or_kill(child, lambda seconds: communicate(child, input, seconds), timeout)

    marker = item.get_closest_marker("timeout")
    with pytest.MonkeyPatch.context() as patch:
        if not marker or marker.args[0] < BUILDS_FROM_S:
            patch.setattr(subprocess.Popen, "wait", bounded_wait)
            patch.setattr(subprocess.Popen, "communicate", bounded_communicate)
        return (yield)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup():
    """Let pytest-timeout's alarm repeat."""
    signal.setitimer(signal.ITIMER_REAL, signal.getitimer(signal.ITIMER_REAL)[0], HANG_S)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown():
    """Set a new alarm where a failure has cancelled pytest-timeout's."""
    if signal.getitimer(signal.ITIMER_REAL)[0] or threading.current_thread() is not threading.main_thread():
        return (yield)
    handler = signal.signal(signal.SIGALRM, lambda *_: pytest.fail(f"the teardown hung for {HANG_S:g} s"))
    signal.setitimer(signal.ITIMER_REAL, HANG_S, HANG_S)
    try:
        return (yield)
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, handler)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    report = yield
    if report.failed and (tails := log_tails(psutil.Process().children(recursive=True))):
        report.sections.append(("logs of running programs", tails))
    return report
