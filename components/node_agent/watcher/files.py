"""Stores the shared state and the plan, as two files in a directory that is kept in memory.

They must outlive only the two processes, because limits that Podman does not know end with the machine. The files
of an earlier boot of the machine are ignored for the same reason.

Both processes keep both files open. If somebody removes them, the first process to notice writes them again.
"""

import errno
import fcntl
import gc
import json
import os
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

from components.node_agent.scheduler.plan import Plan, State, empty_state
from components.node_agent.watcher.ports import LockLostError
from components.node_agent.watcher.takeover import Takeover

VERSION: Final = 3
READABLE_VERSIONS: Final = (2, VERSION)
"""Version 2 lacks only `in_scope`, which a note need not have."""
STATE_BYTES: Final = 4096
"""The state is padded to this size, so that overwriting it needs no new page in a full file system."""
LOCK_WITHIN_S: Final = 2.0
LOCK_RETRY_S: Final = 0.0002
SWITCH_S: Final = 0.00005
"""Python's switch interval while the lock is held. The usual one is 5 ms."""
_MACHINE_BOOT: Final = "/proc/sys/kernel/random/boot_id"


def machine_boot() -> str:
    """Return a text that differs after each boot of the machine."""
    with open(_MACHINE_BOOT, encoding="ascii") as boot:
        return boot.read().strip()


def _follow(path: str, file: int) -> int:
    """Return a descriptor of the file that is at `path` now. `file` is the one so far, or -1.

    If that file was removed, the new one gets its text, unless the other process has filled it already.
    While no new file can be made, both processes go on with the one that was removed.
    """
    size = 0
    with suppress(FileNotFoundError):
        at_path = os.stat(path)
        if file >= 0 and os.path.samestat(at_path, os.fstat(file)):
            return file
        size = at_path.st_size
    text = b""
    if file >= 0 and not size:
        text = _whole_text(file)
    try:
        os.makedirs(os.path.dirname(path), 0o700, exist_ok=True)
        if text:
            with open(os.open(f"{path}.new", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as copy:
                copy.write(text)
            os.rename(f"{path}.new", path)
    except OSError:
        if text:
            return file
        raise
    opened = os.open(path, os.O_RDWR | os.O_CREAT, 0o600)
    if text:
        os.ftruncate(file, 0)  # After a second removal, the other process must not bring this text back.
    if file >= 0:
        os.close(file)
    return opened


def _is_replaced(path: str, file: int) -> bool:
    """Return whether another file is at `path`."""
    try:
        return not os.path.samestat(os.stat(path), os.fstat(file))
    except FileNotFoundError:
        return False


def _whole_text(file: int) -> bytes:
    return os.pread(file, os.fstat(file).st_size, 0)


@contextmanager
def _short_turns() -> Iterator[None]:
    """Keep the agent's other threads from prolonging its turn, which it may then lose to the watcher.

    After each system call, a thread waits for the interpreter until a busy thread has had a whole switch interval.
    """
    usual_s = sys.getswitchinterval()
    sys.setswitchinterval(SWITCH_S)
    try:
        yield
    finally:
        if usual_s > 2 * SWITCH_S:  # Otherwise another thread has shortened it, and restores it.
            sys.setswitchinterval(usual_s)


@contextmanager
def _without_collections() -> Iterator[None]:
    """Put off the garbage collection, which stops all threads of the agent for a long time."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


class SharedFiles:
    """Implements `Store` for one thread at a time. The kernel releases the lock of a process that dies."""

    def __init__(self, directory: str, *, takes_over: bool = False) -> None:
        """The watcher `takes_over` a lock that the agent has, because a memory raise cannot wait."""
        self._takes_over = takes_over
        self._takeover: Takeover | None = None
        self._state_path = f"{directory}/instant.json"
        self._plan_path = f"{directory}/instant-plan.json"
        self._file = -1
        self._plan_file = -1
        self._directory = -1
        self._size = 0
        self._boot = ""
        self._prepared: tuple[Plan, bytes] | None = None

    @property
    def exists(self) -> bool:
        """Whether an agent has had a permit before."""
        return os.path.exists(self._state_path)

    def hold_directory(self) -> None:
        """Lock the directory until `close`, which tells other agents that it is in use."""
        self._directory = os.open(os.path.dirname(self._state_path), os.O_RDONLY | os.O_DIRECTORY)
        fcntl.flock(self._directory, fcntl.LOCK_SH)

    @contextmanager
    def locked(self) -> Iterator[State]:
        """Take the lock, and return the state. Raises TimeoutError if the other process hangs with the lock.

        The block ends with LockLostError if the watcher has taken the lock over.
        """
        if self._file < 0:
            self._boot = machine_boot()
            self._file = _follow(self._state_path, -1)
        with _short_turns(), _without_collections():
            self._lock()
            try:
                # If the file was replaced meanwhile, the lock that counts is that of the new one.
                while not self._takeover and (file := _follow(self._state_path, self._file)) != self._file:
                    self._file = file
                    self._lock()
                self._plan_file = _follow(self._plan_path, self._plan_file)
                yield self._load()
                if not self._takes_over and _is_replaced(self._state_path, self._file):
                    raise LockLostError(f"the watcher has taken over the lock of {self._state_path}")
            finally:
                self._unlock()

    def _lock(self) -> None:
        give_up_at = time.monotonic() + LOCK_WITHIN_S
        while True:
            try:
                return fcntl.flock(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                if self._takes_over and self._take_over():
                    return None
                if time.monotonic() > give_up_at:
                    raise TimeoutError(f"{self._state_path} stays locked by another process") from None
                time.sleep(LOCK_RETRY_S)

    def _take_over(self) -> bool:
        """Return False if the agent is saving at this very moment, or if no file can be made."""
        text = _whole_text(self._file)
        if self._parse(text) is None or _is_replaced(self._state_path, self._file):
            return False
        try:
            takeover = Takeover(self._state_path, self._file, text)
        except OSError:
            return False
        # The agent relies on all that it has saved before the replacement, so the copy must not lack any of it.
        if _whole_text(self._file) != text:
            takeover.give_back()
            return False
        self._takeover = takeover
        self._file = takeover.copy
        return True

    def _unlock(self) -> None:
        if self._takeover:
            self._file = self._takeover.give_back()
            self._takeover = None
        else:
            fcntl.flock(self._file, fcntl.LOCK_UN)

    def _load(self) -> State:
        self._size = os.fstat(self._file).st_size
        return self._parse(os.pread(self._file, self._size, 0)) or empty_state()

    def _parse(self, text: bytes) -> State | None:
        """Return the state in a text, or None if that is empty, damaged or from an earlier boot."""
        try:
            # A process may have stopped between enlarging the file and writing the longer text.
            stored = json.loads(text.rstrip(b"\0"))
            origins = [f"{version} {self._boot}" for version in READABLE_VERSIONS]
            state: State | None = stored["state"] if stored["origin"] in origins else None
        except ValueError, KeyError, TypeError:
            return None
        return state

    def peek(self) -> State | None:
        """Return the state that was saved last, without the lock. Return None if it takes the lock to know it."""
        if self._file < 0:
            return None
        status = os.fstat(self._file)
        # Only the holder of the lock may write a removed file again, or follow one that was replaced.
        if not status.st_nlink or _is_replaced(self._state_path, self._file):
            return None
        text = os.pread(self._file, status.st_size, 0)
        # A reading during a write can have parts of both texts.
        if text != os.pread(self._file, status.st_size + 1, 0):
            return None
        return self._parse(text)

    def save(self, state: State) -> None:
        """Overwrite the file in one call."""
        if self._takeover:
            self._takeover.keep()
            self._takeover = None
        origin = f"{VERSION} {self._boot}"
        body = json.dumps({"origin": origin, "state": state}).encode().ljust(max(self._size, STATE_BYTES))
        if len(body) > self._size:  # A full file system must not take only the first part of the new text.
            os.posix_fallocate(self._file, 0, len(body))
        self._size = len(body)
        os.pwrite(self._file, body, 0)

    def load_plan(self) -> Plan:
        """Return the plan that was saved last."""
        try:
            plan: Plan = json.loads(_whole_text(self._plan_file))
        except ValueError as error:
            raise OSError(errno.EIO, "the plan is damaged", self._plan_path) from error
        return plan

    def prepare_plan(self, plan: Plan) -> None:
        """Encode the plan that is saved next. For 500 members that takes 10 ms."""
        self._prepared = (plan, json.dumps(plan).encode())

    def save_plan(self, plan: Plan) -> None:
        """Overwrite the plan."""
        prepared = self._prepared
        self._prepared = None
        text = prepared[1] if prepared and prepared[0] is plan else json.dumps(plan).encode()
        with open(self._plan_file, "wb", closefd=False) as file:
            file.seek(0)
            file.write(text.ljust(os.fstat(self._plan_file).st_size))

    def close(self) -> None:
        """Close the files."""
        for file in (self._file, self._plan_file, self._directory):
            if file >= 0:
                os.close(file)
        self._file = -1
        self._plan_file = -1
        self._directory = -1
