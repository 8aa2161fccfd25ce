"""A container that takes memory or CPU on order. The orders are the functions of `PROGRAM`."""

from concurrent.futures import ThreadPoolExecutor

from tests.bench.compare.peak_programs import PYTHON, Piped
from tests.bench.drive.contenders import ONE_LABEL

PROGRAM = '''
import mmap, os, random, select, time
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

def grow(mib_per_s, until_mib):
    began = time.monotonic()
    for step in range(1, round(until_mib - used_mib()) + 1):
        take(1)
        if (wait_s := began + step / mib_per_s - time.monotonic()) > 0:
            time.sleep(wait_s)

def approach(limit_mib):
    """Each step takes a fiftieth of the room, so the limit is always a tenth of a second away."""
    while (room := limit_mib - used_mib()) > 3 and not select.select([go], [], [], 0.002)[0]:
        take(max(room, 8) / 50)

def spin():
    while not select.select([go], [], [], 0)[0]:
        pass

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

while line := os.read(go, 100).split():
    globals()[line[0].decode()](*map(float, line[1:]))
    if line[0] not in (b"approach", b"spin"):  # the next order ends these two, and answers for them
        os.write(done, b"0\\n")
'''


class Worker(Piped):
    """It has started when this returns. It has one label, unless `labels` says otherwise."""

    def __init__(self, podman, name, *, labels=ONE_LABEL, **how):
        super().__init__(
            podman, name, PYTHON, "-S", "/srv/main.py", files={"main.py": PROGRAM}, labels=labels, **how
        )
        assert not self.do("rest").killed, f"{name} did not start"


def start_all(stack, start, names):
    """Start containers side by side. Returns them by name."""
    with ThreadPoolExecutor(4) as pool:
        return dict(zip(names, map(stack.enter_context, pool.map(start, names)), strict=True))
