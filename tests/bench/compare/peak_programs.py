"""Real programs that wait in their containers, and then need much more memory at once."""

import contextlib
import ctypes
import functools
import json
import os
import select
import shlex
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from tests.bench.compare.orders import KILLED_CODE, PYTHON, Pipes
from tests.bench.drive.counters import CGROUP_V1
from tests.fixtures import programs
from tests.fixtures.vehicle_programs import installed
from tests.fixtures.waiting import eventually

ENDS_WITHIN_S = 120
OPTIONS = ("--network=none", "--shm-size=512m")


class Ending(NamedTuple):
    killed: bool
    took_s: float


class Piped(Pipes):
    """A container that reads orders from /pipes/go, and writes a line to /pipes/done at the end of each."""

    def __init__(self, podman, name, *command, options=(), **how):
        super().__init__(Path(tempfile.mkdtemp(dir=podman.directory)))
        options = [f"--volume={self.folder}:/pipes", *OPTIONS, *options]
        self.box = programs.program(podman, name, *command, options=options, **how)
        self.box.directory("memory")  # it cannot be found after the container's end
        self._process = ctypes.CDLL(None).pidfd_open(self.box.pid, 0)  # not every build of Python has it in `os`
        assert self._process >= 0, f"{name} has ended"
        self.callback(os.close, self._process)

    @property
    def has_ended(self):
        return bool(select.select([self._process], [], [], 0)[0])

    def ending(self, within_s):
        """How the last order ended, or None if it is still under way after this time."""
        ready = select.select([self._pipes["done"], self._process], [], [], within_s)[0]
        if not ready:
            return None
        took_s = time.monotonic() - self._began
        code = int(os.read(self._pipes["done"], 16)) if self._pipes["done"] in ready else KILLED_CODE
        assert code in (0, KILLED_CODE), f"exit code {code}: {self.box.podman.command('logs', self.box.name)}"
        return Ending(code == KILLED_CODE, took_s)

    def finish(self):
        ending = self.ending(ENDS_WITHIN_S)
        assert ending, f"{self.box.name} did not end within {ENDS_WITHIN_S} s"
        return ending

    def do(self, *words):
        self.begin(*words)
        return self.finish()


class Command(Piped):
    """A shell runs one command for each order. The kernel's OOM killer prefers that, so the container stays.

    Another process in the container holds `steady_mib` all the time.
    """

    def __init__(self, podman, name, command, *, steady_mib=0, client=None, **how):
        self._client = client
        steady = f"{one_read(steady_mib, '/dev/stdout')} | /bin/busybox sleep 100000 &" if steady_mib else ""
        once = f"(echo 1000 >/proc/self/oom_score_adj; {command}); echo $? >/pipes/done"
        script = f"{steady} while read _ </pipes/go; do {once}; done"
        super().__init__(podman, name, "/bin/busybox", "sh", "-c", script, **how)
        eventually(lambda: self.box.memory_in_use >= steady_mib << 20, f"{name} holds its steady memory")

    def peak(self):
        self.begin()
        return (self._client and self._client(self)) or self.finish()


class MainProcess(contextlib.ExitStack):
    """Each peak is a run of a container whose main process is the command.

    A `known` container already runs, idle, and its first peak is a restart. Otherwise that peak creates it.
    """

    def __init__(self, podman, name, command, *, known, client=None, **how):
        super().__init__()
        self._podman, self._name, self._client = podman, name, client
        self.folder = Path(tempfile.mkdtemp(dir=podman.directory))
        script = f"[ -e /pipes/peak ] || exec /bin/busybox sleep 100000; exec {command.removeprefix('exec ')}"
        how["options"] = [f"--volume={self.folder}:/pipes", *OPTIONS]
        self._create = lambda: programs.program(podman, name, "/bin/busybox", "sh", "-c", script, **how)
        self._box = self._create() if known else None

    def peak(self):
        (self.folder / "peak").touch()
        if self._box:
            self._podman.command("restart", "--time=0", self._name)
        else:
            self._box = self._create()
        self._began = time.monotonic()
        self._wait = self.enter_context(self._podman.spawn("wait", self._name, stdout=subprocess.PIPE))
        self.callback(self._wait.kill)
        ending = (self._client and self._client(self)) or self.ending(ENDS_WITHIN_S)
        assert ending, f"{self._name} did not end within {ENDS_WITHIN_S} s"
        return ending

    def ending(self, within_s):
        if not select.select([self._wait.stdout], [], [], within_s)[0]:
            return None
        code = int(self._wait.stdout.read().split()[-1])
        assert code in (0, KILLED_CODE), f"exit code {code}: {self._podman.command('logs', self._name)}"
        return Ending(code == KILLED_CODE, time.monotonic() - self._began)


def _fill(redis):
    """Send 30,000 values of 4 kB, and end the server. Returns its ending if it never listened."""
    request = b"*3\r\n$3\r\nSET\r\n$5\r\n%05d\r\n$4000\r\n" + b"x" * 4000 + b"\r\n"
    with socket.socket(socket.AF_UNIX) as client:
        while client.connect_ex(str(redis.folder / "redis")):
            if ending := redis.ending(0.002):
                return ending
        client.settimeout(ENDS_WITHIN_S)
        with contextlib.suppress(ConnectionError), client.makefile("rb") as reader:
            for first in range(0, 30_000, 100):
                client.sendall(b"".join(request % key for key in range(first, first + 100)))
                assert (b"+OK\r\n" * 100).startswith(reader.read(500)), "Redis refused a value"
            client.sendall(b"SHUTDOWN NOSAVE\r\n")
            reader.read()
    return None


def highest_mib(box):
    """The most memory that the container has used; None if it has ended."""
    with contextlib.suppress(OSError):
        return int(box.value("memory", "memory.max_usage_in_bytes" if CGROUP_V1 else "memory.peak")) / 2**20
    return None


def one_read(mib, target="/dev/null"):
    """The command that fills this much memory with a single system call."""
    return f"{installed('dd', 'coreutils')} if=/dev/zero of={target} bs={mib}M count=1"


@functools.cache
def _places():
    places = ({"id": n, "name": f"place {n}", "lat": n / 7, "lon": n / 9} for n in range(400_000))
    return json.dumps(list(places))


def _cached(command, package, *arguments):
    """A program's path. It runs once here, or the first container would pay for the page cache of its files."""
    subprocess.run([path := installed(command, package), *arguments], check=True, capture_output=True, timeout=60)
    return path


def _redis(podman, name, kind=Command, **how):
    command = (
        f"{_cached('redis-server', 'redis-server', '--version')} --port 0 --unixsocket /pipes/redis >/dev/null"
    )
    return kind(podman, name, command, client=_fill, **how)


def _ffmpeg(podman, name, kind=Command, **how):
    ffmpeg = _cached("ffmpeg", "ffmpeg", "-version")
    source = "-f lavfi -i testsrc2=s=1920x1080:r=30 -frames:v 30"
    command = f"{ffmpeg} -nostdin -v error {source} -c:v libx264 -preset veryfast -f null -"
    return kind(podman, name, command, **how)


def _python(podman, name, kind=Command, **how):
    command = shlex.join([PYTHON, "-c", "import json; json.load(open('/srv/places.json'))"])
    return kind(podman, name, command, files={"places.json": _places()}, **how)


def _node(podman, name, kind=Command, **how):
    script = "Array.from({length: 16}, () => Buffer.alloc(1920 * 1080 * 4, 1))"
    return kind(podman, name, shlex.join([_cached("node", "nodejs", "-e", "0"), "-e", script]), **how)


def _sqlite(podman, name, kind=Command, **how):
    table = "CREATE TABLE tiles AS SELECT value, randomblob(1000) FROM generate_series(1, 120000)"
    return kind(podman, name, shlex.join([installed("sqlite3", "sqlite3"), ":memory:", table]), **how)


def _xz(podman, name, kind=Command, **how):
    command = f"{installed('xz', 'xz-utils')} -6 -T1 </srv/input >/dev/null"
    return kind(podman, name, command, files={"input": os.urandom(6_000_000)}, **how)


def _read(podman, name, kind=Command, **how):
    return kind(podman, name, one_read(120), **how)


def _cp(podman, name, kind=Command, **how):
    """The copy has no name, so its memory is free again as soon as cp has ended or was killed."""
    unnamed = "exec 3>/dev/shm/copy; /bin/busybox rm /dev/shm/copy"
    command = f"{unnamed}; exec {installed('cp', 'coreutils')} /srv/input /proc/self/fd/3"
    return kind(podman, name, command, files={"input": b"x" * (120 << 20)}, **how)


class Program(NamedTuple):
    start: Callable
    """Takes the arguments of `programs.program` without a command, and returns a `Command` or another `kind`."""
    created_mib: int
    """About half of what its peak needs."""


PROGRAMS = {
    "redis": Program(_redis, 80),
    "ffmpeg": Program(_ffmpeg, 128),
    "python": Program(_python, 80),
    "node": Program(_node, 64),
    "sqlite": Program(_sqlite, 64),
    "xz": Program(_xz, 48),
    "read": Program(_read, 64),
    "cp": Program(_cp, 64),
}
