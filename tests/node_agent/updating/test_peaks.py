"""A limit must leave room for what a container used a moment ago, not only for what it uses now."""

import mmap

import pytest

from components.node_agent.meters import HUGE_PAGE_BYTES, REMEMBERED_S, MemoryUse, RecentPeaks, WorkingSet
from components.node_agent.runtime import Enforced
from schemas.limits import Limits

MIB = 2**20
FAULTS_PER_MIB = MIB // mmap.PAGESIZE


def test_a_container_that_uses_little_now_is_remembered_for_what_it_used_a_moment_ago() -> None:
    peaks = RecentPeaks()
    peaks.seen(MemoryUse(64), 0.0)
    assert peaks.seen(MemoryUse(4), 1.0) == 64
    assert peaks.seen(MemoryUse(16), 2.0) == 64


def test_what_was_freed_a_minute_ago_may_be_taken_away() -> None:
    peaks = RecentPeaks()
    peaks.seen(MemoryUse(64), 0.0)
    peaks.seen(MemoryUse(32), 1.0)
    assert peaks.seen(MemoryUse(4), REMEMBERED_S + 0.5) == 32
    assert peaks.seen(MemoryUse(4), REMEMBERED_S + 1.5) == 4


def test_growth_is_seen_at_once() -> None:
    peaks = RecentPeaks()
    peaks.seen(MemoryUse(4), 0.0)
    assert peaks.seen(MemoryUse(64), 1.0) == 64


def test_what_was_used_before_the_first_look_counts_for_a_minute() -> None:
    """An agent that has just started has not looked before."""
    peaks = RecentPeaks()
    assert peaks.seen(MemoryUse(4, highest=64), 0.0) == 64
    assert peaks.seen(MemoryUse(4, highest=64), REMEMBERED_S + 1) == 4


def test_what_was_used_between_two_looks_counts() -> None:
    peaks = RecentPeaks()
    peaks.seen(MemoryUse(4, highest=8), 0.0)
    assert peaks.seen(MemoryUse(4, highest=64), REMEMBERED_S + 1) == 64


def test_what_can_be_taken_back_needs_no_room() -> None:
    assert RecentPeaks().seen(MemoryUse(4, reclaimable=100, highest=110), 0.0) == 10


def test_what_waits_to_be_written_needs_room_under_a_lower_limit_but_is_no_peak() -> None:
    reading = Enforced(Limits(), memory_bytes=4 * MIB, unwritten_bytes=60 * MIB)
    assert (reading.memory_needed, reading.memory_peak) == (64, 4)


def use(cache_mib, highest_mib, faults, **more):
    return MemoryUse(
        3 * MIB, cache_mib * MIB, highest=highest_mib * MIB, cache=cache_mib * MIB, faults=faults, **more
    )


@pytest.mark.parametrize(
    ("caches", "faults", "huge_faults", "peak_mib"),
    [
        ((60, 20), FAULTS_PER_MIB, 0, 4),
        ((60, 20), 80 * FAULTS_PER_MIB, 0, 80),
        ((60, 20), 50, 80 * MIB // HUGE_PAGE_BYTES, 80),
        ((0, 0), 1, 0, 100),
    ],
    ids=["a deleted file", "a spike that pushed out cache", "a spike of huge pages", "a file in /dev/shm"],
)
def test_a_high_water_mark_counts_unless_deleted_cache_explains_it(caches, faults, huge_faults, peak_mib):
    peaks = RecentPeaks()
    peaks.seen(use(caches[0], caches[0] + 3, 1000), 0.0)
    assert peaks.seen(use(caches[1], 100, 1000 + faults, huge_faults=huge_faults), 1.0) == peak_mib * MIB


def test_the_mark_of_a_recorder_that_ran_before_the_agent_is_no_peak():
    assert RecentPeaks().seen(use(50, 228, 10**7, unwritten=20 * MIB), 0.0) == 3 * MIB


@pytest.mark.parametrize(("reached_limit", "mib"), [(True, 3), (False, 47)])
def test_unwritten_pages_that_the_limit_made_active_are_no_working_set(reached_limit, mib):
    writing = use(60, 64, 1000, reused=44 * MIB, unwritten=48 * MIB)
    assert WorkingSet().measure(writing, 0.0, reached_limit=reached_limit) == mib * MIB


def test_file_names_that_the_kernel_has_dropped_are_no_peak():
    peaks = RecentPeaks()
    peaks.seen(MemoryUse(2 * MIB, reclaimable=20 * MIB, highest=22 * MIB, faults=500), 0.0)
    assert peaks.seen(MemoryUse(2 * MIB, highest=64 * MIB, faults=500), 1.0) == 2 * MIB


@pytest.mark.parametrize(("names_before", "peak_mib"), [(50, 2), (60, 72)], ids=["growing names", "a real peak"])
def test_nor_are_the_growing_names_of_a_program_with_many_page_faults(names_before, peak_mib):
    peaks = RecentPeaks()
    for now, (names, highest) in enumerate([(names_before, names_before + 2), (60, 62), (0, 72)]):
        use = MemoryUse(2 * MIB, names * MIB, highest=highest * MIB, faults=100 * FAULTS_PER_MIB * now)
        peak = peaks.seen(use, now)
    assert peak == peak_mib * MIB


@pytest.mark.parametrize(
    ("unwritten", "reads", "active", "mib"),
    [(30, 1, 0, 3), (30, 3, 0, 253), (30, 1, 120, 253), (0, 1, 0, 253)],
    ids=["read once", "read three times", "a database with cache hits", "a neighbour wrote"],
)
def test_the_first_read_of_a_download_is_no_working_set(unwritten, reads, active, mib):
    meter, pages = WorkingSet(), 600 * MIB // mmap.PAGESIZE
    meter.measure(use(0, 3, 0), 0.0)
    meter.measure(use(250, 256, 0, unwritten=unwritten * MIB, dirtied=pages), 1.0)
    reading = use(250, 256, 0, dirtied=pages, refaults=reads * pages, reused=active * MIB)
    assert meter.measure(reading, 2.0) == mib * MIB
