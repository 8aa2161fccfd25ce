"""A memory peak in words, and its place among the episodes. `why`, `history` and the page all show these."""

from collections.abc import Iterable, Iterator, Sequence

from components.common.measurement._memory_peaks import MemoryPeak
from components.tools.episodes.episode import Episode, EpisodeState
from components.tools.episodes.explanation import Line
from components.tools.episodes.kills import KILL_SLACK_MS, describe_kills
from components.tools.overview.words import lasting
from schemas.diagnosis import Bottleneck
from schemas.limits import MEMORY


def describe_peak(peak: MemoryPeak) -> str:
    """Such as "peaked at 183 MiB, above its baseline of 64 MiB; raised in time"."""
    result = describe_kills(peak.oom_kills, None, None) if peak.oom_kills else "raised in time"
    return f"peaked at {MEMORY.words(peak.highest)}, above its baseline of {MEMORY.words(peak.baseline)}; {result}"


def duration_of(peak: MemoryPeak) -> str:
    """How long the usage was above the baseline. Samples are a second apart, so it is no more exact than that."""
    if peak.lasted_ms is None:
        return "its end was not recorded" if peak.interrupted else "it has not ended"
    return f"about {lasting(round(peak.lasted_ms, -3))}" if peak.lasted_ms >= 2000 else "3 s or less"


def lines_of_peak(peak: MemoryPeak) -> Iterator[Line]:
    """The answer of `why`, below its headline."""
    yield "lasted", duration_of(peak)
    if not peak.oom_kills:
        baseline = MEMORY.words(peak.baseline)
        yield "result", f"the raise saved it: at its baseline of {baseline} it would have run out of memory"


def coincides(episode: Episode, peak: MemoryPeak) -> bool:
    """Whether an episode of the same workload was open while the peak grew."""
    if (episode.node, episode.workload_id) != (peak.node, peak.workload_id):
        return False
    return episode.covers(peak.since) or peak.since <= episode.since <= peak.since + peak.grew_ms + KILL_SLACK_MS


def is_part_of(episode: Episode, peak: MemoryPeak) -> bool:
    """Whether an episode only saw the peak approach a limit. The peak then tells the whole story."""
    if (worst := episode.worst) is None or worst.is_app_metric:
        return False
    about_memory = worst.metric == "memory_percent" or episode.covers(peak.since)
    unhindered = all(one.bottleneck in (Bottleneck.MEMORY_LIMIT, Bottleneck.NONE) for one in episode.diagnoses[:1])
    return about_memory and unhindered and not episode.killed and coincides(episode, peak)


def beside_peaks(episodes: Iterable[Episode], peaks: Sequence[MemoryPeak]) -> list[Episode]:
    """The episodes that are no part of one of these peaks."""
    return [episode for episode in episodes if not any(is_part_of(episode, peak) for peak in peaks)]


def outranks(peak: MemoryPeak, episode: Episode | None) -> bool:
    """Whether `why` explains this peak instead of the last episode.

    A program that fills memory is often throttled for a moment. That matters less than its rescue, unless it goes
    on or the program's own metric has suffered from a measured cause.
    """
    if episode is None or is_part_of(episode, peak):
        return True
    if episode.state is EpisodeState.OPEN:
        return False
    if episode.covers(peak.since):
        return not (
            episode.killed or (episode.worst and episode.worst.is_app_metric and episode.cause_is_measured)
        )
    return episode.since < peak.since
