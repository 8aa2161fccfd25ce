"""A cap on CPU time, which tells linear from quadratic work however busy the machine is."""

import signal
from contextlib import contextmanager

import pytest


@contextmanager
def cpu_cap(seconds, what):
    """Fails the test after this much CPU time."""

    def fail(*_):
        pytest.fail(f"{what} took more than {seconds} s of CPU time", pytrace=False)

    before = signal.signal(signal.SIGVTALRM, fail)
    signal.setitimer(signal.ITIMER_VIRTUAL, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)
        signal.signal(signal.SIGVTALRM, before)
