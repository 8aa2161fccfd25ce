"""A program that takes memory or CPU on order, and the pipes that carry the orders.

The emulated board uses this too, so it imports only the standard library.
"""

import contextlib
import os
import select
import time

PYTHON = "/usr/bin/python3"
KILLED_CODE = 137
"""A shell's exit code for a command that got SIGKILL."""

PROGRAM = '''
import _thread, itertools, mmap, os, random, select, sys, time
go, done, kept = os.open("/pipes/go", os.O_RDONLY), os.open("/pipes/done", os.O_WRONLY), []

def used_mib():
    with open("/proc/self/statm") as file:
        _, resident, shared, *_ = map(int, file.read().split())
    return (resident - shared) * mmap.PAGESIZE / 2**20

def take(mib):
    kept.append(mmap.mmap(-1, int(mib * 2**20), mmap.MAP_PRIVATE | mmap.MAP_POPULATE))

def burn(seconds):
    until = time.process_time() + seconds
    while time.process_time() < until:
        pass

def rest():
    kept.clear()

def grow(mib_per_s, until_mib, ends_at=float("inf")):
    began = time.monotonic()
    for step in range(1, round(until_mib - used_mib()) + 1):
        if time.monotonic() > ends_at:
            return 1
        take(1)
        if (wait_s := began + step / mib_per_s - time.monotonic()) > 0:
            time.sleep(wait_s)

def peak(mib_per_s, until_mib, ends_at):
    """It ends on time even if it was too slow to reach its height, and then answers 1."""
    before, code = len(kept), grow(mib_per_s, until_mib, ends_at)
    time.sleep(max(0, ends_at - time.monotonic()))
    del kept[before:]
    return code

def record(mib_per_s):
    """From now on, write files of 64 MiB and keep the last four."""
    def write():
        for number in itertools.count():
            with open(f"/pipes/recording-{number % 4}", "wb", buffering=0) as file:
                for _ in range(256):
                    file.write(bytes(2**18))
                    time.sleep(0.25 / mib_per_s)
            if os.path.exists(oldest := f"/pipes/recording-{(number + 1) % 4}"):
                os.remove(oldest)
    _thread.start_new_thread(write, ())

def lock_file(mib):
    with open("/pipes/locked", "w+b") as file:
        file.truncate(int(mib * 2**20))
        kept.append(mmap.mmap(file.fileno(), 0, mmap.MAP_SHARED | 0x2000, mmap.PROT_READ))  # MAP_LOCKED

def fill_pipes(mib):
    for _ in range(int(16 * mib)):
        os.write(os.pipe()[1], bytes(2**16))

def reuse_freed(mib):
    take(mib)
    kept[-1].madvise(mmap.MADV_FREE)
    kept[-1][::mmap.PAGESIZE] = b"x" * (len(kept[-1]) // mmap.PAGESIZE)

def approach(limit_mib):
    """Each step takes a fiftieth of the room, so the limit is always a tenth of a second away."""
    while (room := limit_mib - used_mib()) > 3 and not select.select([go], [], [], 0.002)[0]:
        take(max(room, 8) / 50)

def spin(mib_per_s=0):
    began = time.monotonic()
    while not select.select([go], [], [], 0)[0]:
        if len(kept) < mib_per_s * (time.monotonic() - began):
            take(1)

def bursts(seed, least_s, most_s):
    chance = random.Random(seed)
    while not time.sleep(chance.uniform(2, 8)):
        burn(chance.uniform(least_s, most_s))

def uneven(seed, most_cpus):
    chance = random.Random(seed)
    while cpus := chance.uniform(0.001, most_cpus):
        for _ in range(chance.randint(5, 30)):
            burn(cpus / 10)
            time.sleep((1 - cpus) / 10)

for name, *numbers in map(str.split, sys.argv[1:]):
    globals()[name](*map(float, numbers))
for line in map(bytes.split, open(go, "rb", buffering=0)):
    code = globals()[line[0].decode()](*map(float, line[1:]))
    if line[0] not in (b"approach", b"spin"):  # the next order ends these two, and answers for them
        os.write(done, b"%d\\n" % (code or 0))
'''


def restarting(*first_orders):
    """A shell script that starts the program again after each kill. The OOM killer prefers it to the shell."""
    program = " ".join((PYTHON, "-S", "/srv/main.py", *(f"'{order}'" for order in first_orders)))
    return f"while :; do (echo 1000 >/proc/self/oom_score_adj; exec {program}); echo $? >/pipes/done; done"


class Pipes(contextlib.ExitStack):
    """A container mounts `folder` at /pipes. It reads orders from `go`, and answers each with a line in `done`."""

    def __init__(self, folder):
        super().__init__()
        self.folder, self._pipes = folder, {}
        for end in ("go", "done"):
            os.mkfifo(folder / end)
            self._pipes[end] = os.open(folder / end, os.O_RDWR)
            self.callback(os.close, self._pipes[end])

    def begin(self, *words):
        self._began = time.monotonic()
        os.write(self._pipes["go"], " ".join(map(str, words)).encode() + b"\n")

    def fileno(self):
        return self._pipes["done"]

    def codes(self, within_s=0):
        """The answers since the last call. It waits this long for the first one."""
        ready = select.select([self], [], [], within_s)[0]
        return list(map(int, os.read(self.fileno(), 4096).split())) if ready else []
