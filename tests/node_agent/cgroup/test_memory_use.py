"""Memory in use is what the kernel cannot take back: real containers that hold memory of one kind each."""

import sys
import time
from pathlib import Path

import pytest

from components.node_agent.meters import StrainMeter
from schemas.enums import Reason
from tests.fixtures.podman import Box, MakeBox
from tests.node_agent.updater import MARGIN_MIB, Updater, used_mib, wait_for

MIB = 1024 * 1024
HELD_MIB = 40
LIMIT_MIB = 96
SMALL_MIB = 12
"""What a container of a few small processes needs at most."""

READER = f"dd if=/dev/urandom of=/f bs=1M count={HELD_MIB}; while true; do /bin/busybox cat /f > /dev/null; done"
SHARED = f"dd if=/dev/zero of=/dev/shm/f bs=1M count={HELD_MIB}; /bin/busybox sleep 1000"
RECORDER = """\
until [ -e /begin ]; do /bin/busybox sleep 0.1; done
/bin/busybox dd if=/dev/zero of=/index bs=64k count=32
for i in 1 2 3 4 5; do
    /bin/busybox dd if=/dev/zero of=/$i bs=64k count={blocks}; /bin/busybox rm -f /$((i - {kept}))
    /bin/busybox sleep 0.3
done
: > /end; /bin/busybox sleep 1000"""
NAMES = """\
mkdir /d; i=0
while [ $i -lt 25000 ]; do : > /d/$i; i=$((i+1)); done
while true; do /bin/busybox find /d > /dev/null; /bin/busybox sleep 0.2; done"""
LOCKED = f"""\
import ctypes, mmap, time
with open("/f", "w+b") as file:
    file.truncate({HELD_MIB} << 20)
    held = mmap.mmap(file.fileno(), 0)
start = ctypes.addressof(ctypes.c_char.from_buffer(held))
assert ctypes.CDLL(None).mlock(ctypes.c_void_p(start), ctypes.c_size_t(len(held))) == 0
open("/ready", "w").close()
time.sleep(1000)
"""
REUSED = f"""\
import mmap, time
held = mmap.mmap(-1, {HELD_MIB} << 20, flags=mmap.MAP_PRIVATE)
pages = bytes([1]) * (len(held) // mmap.PAGESIZE)
held[::mmap.PAGESIZE] = pages
held.madvise(8)  # MADV_FREE, which some builds of Python do not name
held[::mmap.PAGESIZE] = pages
open("/ready", "w").close()
time.sleep(1000)
"""


def shell(box: MakeBox, script: str, *options: str) -> Box:
    return box(None, "sh", "-c", f"/bin/busybox {script}", memory_mib=LIMIT_MIB, options=list(options))


def test_a_file_that_is_read_over_and_over_is_no_use(box: MakeBox, update: Updater) -> None:
    """All of it is active page cache. Told as use, it would bring a scaling that cures nothing."""
    container = shell(box, READER)
    wait_for(lambda: _active_file(container) > (HELD_MIB - 4) * MIB, "the file is all active page cache")
    assert used_mib(update, container) < SMALL_MIB
    assert container.memory_in_use > HELD_MIB * MIB
    result = update(container, memory_limit=MARGIN_MIB + SMALL_MIB)
    assert result.success, result.message
    assert container.memory == (MARGIN_MIB + SMALL_MIB) * MIB


def test_who_reads_more_than_fits_is_at_its_limit_all_the_time_and_not_short_of_memory(
    box: MakeBox, update: Updater
) -> None:
    meter, told = StrainMeter(), list[int | None]()
    container = update.runtime.resolve(shell(box, READER.replace(f"count={HELD_MIB}", "count=200")).name)

    def hits() -> int:
        counters = update.runtime.read(container).counters
        strain = meter.strain(container, counters, time.monotonic(), container.started_at)
        told.append(strain.memory_limit_hits)
        return counters.memory_limit_hits or 0

    wait_for(lambda: hits() > 0, "it came to its limit")
    before = hits()
    wait_for(lambda: hits() > before + 10, "it comes to it again and again")
    assert not any(told)


@pytest.mark.parametrize(("limit_mib", "segment_mib", "kept"), [(64, 48, 1), (64, 80, 0), (256, 48, 2)])
def test_a_recorder_that_deletes_its_old_files_has_no_peak_and_no_shortage(
    box, update, limit_mib, segment_mib, kept
):
    script = RECORDER.format(blocks=16 * segment_mib, kept=kept)
    started = box(None, "sh", "-c", script, memory_mib=limit_mib)
    container, meter, seen = update.runtime.resolve(started.name), StrainMeter(), []
    root = Path(f"/proc/{container.pid}/root")
    meter.strain(container, update.runtime.read(container).counters, time.monotonic(), 0)
    (root / "begin").touch()

    def has_ended() -> bool:
        time.sleep(0.1)
        ended, reading = (root / "end").exists(), update.runtime.read(container)
        strain = meter.strain(container, reading.counters, time.monotonic(), 0)
        seen.append((reading.memory_peak, reading.working_set_bytes // MIB, strain.memory_limit_hits or 0))
        return ended

    wait_for(has_ended, "it has written its files", 120)
    peak, working_set, hits = map(max, zip(*seen, strict=True))
    assert (peak < SMALL_MIB, working_set < SMALL_MIB, hits) == (True, True, 0), seen


def test_a_file_in_memory_is_use(box: MakeBox, update: Updater) -> None:
    container = shell(box, SHARED, "--shm-size", f"{HELD_MIB + 1}m")
    wait_for(lambda: used_mib(update, container) >= HELD_MIB, "the file is told as use")
    assert update(container, memory_limit=HELD_MIB + MARGIN_MIB - 1).reason is Reason.BELOW_USAGE


@pytest.mark.parametrize("program", [LOCKED, REUSED], ids=["a locked file", "MADV_FREE pages in use again"])
def test_pages_that_look_like_cache_but_cannot_be_dropped_are_usage(box, update, program):
    mounts = {"/usr", "/lib", "/lib64", str(Path(sys.base_prefix).resolve())}
    volumes = [option for path in mounts if Path(path).is_dir() for option in ("--volume", f"{path}:{path}:ro")]
    python = f"exec {Path(sys.executable).resolve()} -c '{program}'"
    options = ["--cap-add", "IPC_LOCK", *volumes]
    container = box(None, "sh", "-c", python, memory_mib=LIMIT_MIB, options=options)
    wait_for(Path(f"/proc/{update.runtime.resolve(container.name).pid}/root/ready").exists, "it holds the pages")
    wait_for(lambda: used_mib(update, container) >= HELD_MIB, "they are reported as usage")
    assert update(container, memory_limit=HELD_MIB + MARGIN_MIB - 1).reason is Reason.BELOW_USAGE


def test_names_of_files_that_the_kernel_remembers_are_no_use(box: MakeBox, update: Updater) -> None:
    """Directory entries and inodes, tens of MiB after a walk through many files, go when room is needed."""
    container = shell(box, NAMES)
    wait_for(lambda: container.memory_in_use > (HELD_MIB - 10) * MIB, "many names are remembered")
    assert used_mib(update, container) < SMALL_MIB
    result = update(container, memory_limit=MARGIN_MIB + SMALL_MIB)
    assert result.success, result.message


def _active_file(container: Box) -> int:
    lines = container.value("memory", "memory.stat").splitlines()
    return max(int(line.split()[1]) for line in lines if line.startswith(("active_file", "total_active_file")))
