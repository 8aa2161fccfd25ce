"""Puts a memory peak into words. `why`, `history` and the page all show these."""

from collections.abc import Iterable, Iterator, Sequence

from components.history.ends import describe_lost_raise
from components.history.explaining.causes import is_part_of
from components.history.explaining.explanation import Line
from components.signals.memory_peaks import MemoryPeak
from components.views.state.episode import Episode
from components.views.words.kills import describe_kills
from components.views.words.quantities import lasting
from schemas.limits import MEMORY


def describe_peak(peak: MemoryPeak) -> str:
    """Return a text such as "peaked at 183 MiB, above its baseline of 64 MiB; raised in time"."""
    result = "checkpointed above the limit that a restore gets" if peak.restored_with else "raised in time"
    if peak.oom_kills:
        result = describe_kills(peak.oom_kills, None, None)
    return f"peaked at {MEMORY.words(peak.highest)}, above its baseline of {MEMORY.words(peak.baseline)}; {result}"


def duration_of(peak: MemoryPeak) -> str:
    """Say how long the usage was above the baseline.

    Samples are a second apart, so it is no more exact than that.
    """
    if peak.lasted_ms is None:
        return "its end was not recorded" if peak.interrupted else "it has not ended"
    return f"about {lasting(round(peak.lasted_ms, -3))}" if peak.lasted_ms >= 2000 else "3 s or less"


def lines_of_peak(peak: MemoryPeak) -> Iterator[Line]:
    """Yield the answer of `why`, below its headline. Until a peak has ended, it may be the beginning of a leak."""
    yield "lasted", duration_of(peak)
    if peak.restored_with:
        yield "result", f"it ran until its checkpoint, but {describe_lost_raise(peak.restored_with)}"
    elif not peak.oom_kills:
        result = "the raise has kept it running so far" if peak.lasted_ms is None else "the raise saved it"
        yield (
            "result",
            f"{result}: at its baseline of {MEMORY.words(peak.baseline)} it would have run out of memory",
        )


def beside_peaks(episodes: Iterable[Episode], peaks: Sequence[MemoryPeak]) -> list[Episode]:
    """Return the episodes that are no part of one of these peaks."""
    return [episode for episode in episodes if not any(is_part_of(episode, peak) for peak in peaks)]
