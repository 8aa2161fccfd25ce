"""The shared state and the plan, as two files in a directory that is kept in memory.

They must outlive only the two processes, because limits that Podman does not know end with the machine. The files
of an earlier boot of the machine are ignored for the same reason.
"""

import errno
import fcntl
import json
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from components.node_agent.watcher.plan import Plan, State, empty_state

VERSION: Final = 2
STATE_BYTES: Final = 4096
"""The state is padded to this size, so that overwriting it needs no new page in a full file system."""
LOCK_WITHIN_S: Final = 2.0
LOCK_RETRY_S: Final = 0.0002
_MACHINE_BOOT: Final = "/proc/sys/kernel/random/boot_id"


def machine_boot() -> str:
    """A text that differs after each boot of the machine."""
    with open(_MACHINE_BOOT, encoding="ascii") as boot:
        return boot.read().strip()


class SharedFiles:
    """Implements `Store` for one thread at a time. The kernel releases the lock of a process that dies."""

    def __init__(self, directory: str) -> None:
        self._state_path, self._plan_path = f"{directory}/instant.json", f"{directory}/instant-plan.json"
        self._file = -1
        self._size = 0
        self._origin = ""

    @property
    def exists(self) -> bool:
        """Whether an agent has had a permit before."""
        return os.path.exists(self._state_path)

    @contextmanager
    def locked(self) -> Iterator[State]:
        """Raises TimeoutError if the other process hangs while it has the lock."""
        if self._file < 0:
            self._origin = f"{VERSION} {machine_boot()}"
            os.makedirs(os.path.dirname(self._state_path), 0o700, exist_ok=True)
            self._file = os.open(self._state_path, os.O_RDWR | os.O_CREAT, 0o600)
        self._lock()
        try:
            yield self._load()
        finally:
            fcntl.flock(self._file, fcntl.LOCK_UN)

    def _lock(self) -> None:
        give_up = time.monotonic() + LOCK_WITHIN_S
        while True:
            try:
                return fcntl.flock(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                if time.monotonic() > give_up:
                    raise TimeoutError(f"{self._state_path} stays locked by another process") from None
                time.sleep(LOCK_RETRY_S)

    def _load(self) -> State:
        self._size = os.fstat(self._file).st_size
        try:
            stored = json.loads(os.pread(self._file, self._size, 0))
            state: State = stored["state"] if stored["origin"] == self._origin else empty_state()
        except (ValueError, KeyError, TypeError):  # it is new
            return empty_state()
        return state

    def save(self, state: State) -> None:
        """Overwrite the file in one call."""
        body = json.dumps({"origin": self._origin, "state": state}).encode().ljust(max(self._size, STATE_BYTES))
        if len(body) > self._size:  # a full file system must not take only the first part of the new text
            os.posix_fallocate(self._file, 0, len(body))
        self._size = len(body)
        os.pwrite(self._file, body, 0)

    def load_plan(self) -> Plan:
        """The plan that was saved last."""
        with open(self._plan_path, "rb") as file:
            try:
                plan: Plan = json.load(file)
            except ValueError as error:
                raise OSError(errno.EIO, "the plan is damaged", self._plan_path) from error
        return plan

    def save_plan(self, plan: Plan) -> None:
        """Overwrite the plan."""
        descriptor = os.open(self._plan_path, os.O_WRONLY | os.O_CREAT, 0o600)
        with open(descriptor, "wb") as file:
            file.write(json.dumps(plan).encode().ljust(os.fstat(descriptor).st_size))

    def close(self) -> None:
        """Close the file."""
        if self._file >= 0:
            os.close(self._file)
            self._file = -1
