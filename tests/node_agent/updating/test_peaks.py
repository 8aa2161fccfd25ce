"""A limit must leave room for what a container used a moment ago, not only for what it uses now."""

from components.node_agent.meters import REMEMBERED_S, MemoryUse, RecentPeaks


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


def test_what_waits_to_be_written_needs_room_until_it_is_written() -> None:
    peaks = RecentPeaks()
    assert peaks.seen(MemoryUse(4, reclaimable=100, unwritten=60), 0.0) == 64
    assert peaks.seen(MemoryUse(4, reclaimable=100), 1.0) == 4
