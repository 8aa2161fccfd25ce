"""Writes a memory limit below a cgroup's page cache, without blocking the watcher for long.

The kernel reclaims the cache inside that write, and may wait for a disk. So a thread makes the write, and is
interrupted if it takes too long. Under cgroup v2 the limit is then in force already, and the container reclaims
the rest itself. Under v1 the limit stays, and the next attempt has less to reclaim.
"""

import _thread
import errno
import os
import signal
from contextlib import suppress
from typing import Final

WITHIN_S: Final = 0.015
INTERRUPT: Final = signal.SIGURG
"""The kernel ignores this signal unless the process has a handler for it."""

_writing: set[str] = set()


def allow_interrupts() -> None:
    """Call this once, in the main thread."""
    signal.signal(INTERRUPT, lambda _signal, _frame: None)


def write(path: str, text: str) -> None:
    """The caller reads the limit back. Raises OSError while an earlier write to this file is still blocked."""
    if path in _writing:
        raise OSError(errno.EBUSY, "the kernel still reclaims for an earlier limit", path)
    descriptor = os.open(path, os.O_WRONLY | os.O_TRUNC)
    written, may_end = _thread.allocate_lock(), _thread.allocate_lock()

    def run() -> None:
        with suppress(OSError):
            os.write(descriptor, text.encode())
        _writing.discard(path)
        written.release()
        with may_end:
            os.close(descriptor)

    written.acquire()
    with may_end:
        _writing.add(path)
        thread = _thread.start_new_thread(run, ())
        if not written.acquire(timeout=WITHIN_S):
            # Python repeats an interrupted write. That must not reach the cgroup, which may be raised again by
            # then.
            with open(os.devnull, "wb") as nowhere:
                os.dup2(nowhere.fileno(), descriptor)
            signal.pthread_kill(thread, INTERRUPT)
