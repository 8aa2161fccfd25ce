"""What is explained about a workload, and its cause. Pure. `why`, `history` and the page only render the result.

`find_cause` is the one ranking. Lost work comes before lateness, and lateness before a rescue.
"""

import math
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import Final

from components.common.measurement.garbage_collector import Collector, suspect_collector
from components.common.measurement.memory_peaks import MemoryPeak
from components.common.measurement.ramps import is_short_ramp
from components.common.refusal_wording import diagnosis_of
from components.tools.overview.diagnoses import RELIEVED_BY_A_RAISE
from components.tools.overview.episode import Episode, EpisodeState
from components.tools.overview.heaps import HeapCrash
from components.tools.overview.kills import KILL_SLACK_MS, MEMORY_LIMIT, Obstacle
from schemas.allocation import Leak
from schemas.diagnosis import Bottleneck, Detail, Diagnosis
from schemas.metrics import OomCause
from schemas.performance import RaiseVerdict

RECENT_KILL_MS: Final = 600_000
"""An OOM kill up to this long before an episode or a peak is mentioned instead of it, or with it."""
RESTART_MS: Final = 30_000
"""An episode that begins this soon after an OOM kill, is the restart, unless it has a metric and a cause."""
LEAK_SHARE: Final = 0.8
"""A kill belongs to a leak if its limit is at least this share of what the leak has reached."""
_OTHERS_MEMORY: Final[dict[OomCause | None, Bottleneck]] = {
    OomCause.PARENT: Bottleneck.PARENT_LIMIT,
    OomCause.NODE: Bottleneck.NODE_FULL,
}
_NO_SHORTAGE: Final = (Bottleneck.NONE, Bottleneck.PAUSED, Bottleneck.OBSERVING)


class Subject(Enum):
    """What an answer is about."""

    CRASH = auto()
    PRESENT = auto()
    PEAK = auto()
    KILL = auto()
    """An OOM kill outside any episode."""
    EPISODE = auto()


class Kind(Enum):
    """A cause. The earlier one wins."""

    HEAP = auto()
    NODE_MEMORY = auto()
    LEAK = auto()
    WATCHER_DOWN = auto()
    NO_ROOM = auto()
    """The node, or the pod, unit or slice, had nothing left for an instant raise."""
    KILLED_AT_START = auto()
    KILLED_BEFORE_RAISE = auto()
    SWITCHED_OFF = auto()
    MAY_HANG = auto()
    """Its samples stopped while it was spinning."""
    NOT_RECORDED = auto()
    RECOVERED_BY_ITSELF = auto()
    COLLECTOR = auto()
    """It is short of CPU while its memory is at the soft limit of its garbage collector."""
    RAISED_IN_VAIN = auto()
    BOTTLENECK = auto()
    """The first diagnosis says it all."""


@dataclass(frozen=True)
class Facts:
    """What is known of one workload. `history` and the page know only the episode of a row."""

    episode: Episode | None
    """The last one, with the kills that belong to it."""
    kill: Episode | None = None
    """The last OOM kill, unless it belongs to that episode."""
    killed_at: int | None = None
    """When the last OOM kill happened, wherever it belongs."""
    peak: MemoryPeak | None = None
    crash: HeapCrash | None = None
    leak: Leak | None = None
    """The leak that is reported now."""
    starving: bool = False
    """Whether it is throttled now while nothing watches it, and has no recent kill."""


@dataclass(frozen=True)
class Cause:
    """The result of the ranking."""

    subject: Subject
    kind: Kind
    episode: Episode | None = None
    """The last episode, unless a later kill has made it irrelevant."""
    diagnoses: tuple[Diagnosis, ...] = ()
    """The decisive one first."""
    beside: Diagnosis | None = None
    """What else held back a workload that was OOM-killed."""
    leak: Leak | None = None
    collector: Collector | None = None
    """Set also if a collector is only conceivable, and so is not the cause that is named."""
    earlier_kill: Episode | None = None

    @property
    def bottleneck(self) -> Bottleneck | None:
        """The code of the cause for scripts."""
        return self.diagnoses[0].bottleneck if self.diagnoses else None


def find_cause(facts: Facts) -> Cause:
    """Choose what to explain, and name its cause."""
    episode, kill, peak = facts.episode, facts.kill, facts.peak
    if facts.crash:
        return Cause(Subject.CRASH, Kind.HEAP, episode)
    if facts.starving:
        return Cause(Subject.PRESENT, Kind.NOT_RECORDED)
    relevant = None if episode is None or (kill and _is_outdated(episode, kill)) else episode
    if peak and _rescue_comes_first(peak, facts):
        leak = facts.leak if facts.leak and not facts.leak.killed else None
        during = episode if episode and coincides(episode, peak) else relevant
        own_limit = Diagnosis(bottleneck=Bottleneck.MEMORY_LIMIT, limit=MEMORY_LIMIT)
        return Cause(Subject.PEAK, Kind.LEAK if leak else Kind.BOTTLENECK, during, (own_limit,), leak=leak)
    if kill and (relevant is None or _follows_from(relevant, kill, peak)):
        return replace(cause_of(kill), subject=Subject.KILL, episode=relevant)
    if episode is None:
        return Cause(Subject.PRESENT, Kind.NOT_RECORDED)
    return replace(cause_of(episode), earlier_kill=kill if kill and _precedes(kill, episode) else None)


def cause_of(episode: Episode) -> Cause:
    """The part of `find_cause` that looks at one episode."""
    decisive = _decisive(episode)
    if episode.killed:
        longest_first = sorted(episode.findings.values(), key=lambda one: -one.late_ms)
        others = (*decisive, *(one for finding in longest_first for one in finding.diagnoses))
        leak = _fatal_leak(episode)
        diagnoses, beside = _with_kill_first(episode, decisive), next(filter(_is_about_cpu, others), None)
        kind = _kind_of_kill(episode, leak)
        if kind is Kind.LEAK and leak and leak.held_back and beside:  # its queue has filled its memory
            return Cause(Subject.EPISODE, Kind.BOTTLENECK, episode, (beside, diagnoses[0]), leak=leak)
        return Cause(Subject.EPISODE, kind, episode, diagnoses, beside, leak)
    fills_memory = any(map(_is_about_usage, decisive[:1]))
    leak = episode.leak if fills_memory and episode.leak and not episode.leak.killed else None
    if episode.leak and episode.leak.held_back and any(map(_is_about_cpu, decisive)):
        leak, decisive = None, tuple(sorted(decisive, key=_is_about_cpu, reverse=True))
    diagnosed = {one.bottleneck for finding in episode.findings.values() for one in finding.diagnoses}
    busy = not diagnosed.isdisjoint((Bottleneck.CPU_LIMIT, Bottleneck.THREADS))
    collector = (
        suspect_collector(episode.memory_used, episode.baseline.memory_limit, episode.heap) if busy else None
    )
    kind = _kind_of_lateness(episode, decisive, leak, collector)
    return Cause(Subject.EPISODE, kind, episode, decisive, leak=leak, collector=collector)


def _fatal_leak(episode: Episode) -> Leak | None:
    """The leak that was reported at the time of a kill, if it explains that kill."""
    if (leak := episode.leak) is None:
        return None
    reached = (episode.killed_under_mib or leak.to_mib) >= LEAK_SHARE * leak.to_mib
    return leak if reached and not is_short_ramp(leak.to_mib - leak.from_mib, leak.mib_per_s) else None


def _kind_of_kill(episode: Episode, leak: Leak | None) -> Kind:
    below_maximum = episode.obstacle is not Obstacle.MAXIMUM
    at_start = bool(episode.missed_raise and episode.missed_raise.at_start and episode.killed_under_mib)
    ranked = (
        (Kind.NODE_MEMORY, episode.oom_cause is OomCause.NODE),
        (Kind.LEAK, leak is not None),
        (Kind.WATCHER_DOWN, episode.obstacle is Obstacle.WATCHER_DOWN),
        (Kind.NO_ROOM, episode.obstacle is Obstacle.POOL_EMPTY),
        (Kind.KILLED_AT_START, below_maximum and at_start),
        (Kind.KILLED_BEFORE_RAISE, below_maximum and episode.killed_before_raise),
    )
    return next((kind for kind, applies in ranked if applies), Kind.BOTTLENECK)


def _kind_of_lateness(
    episode: Episode, diagnoses: tuple[Diagnosis, ...], leak: Leak | None, collector: Collector | None
) -> Kind:
    own_limit = any(one.bottleneck in RELIEVED_BY_A_RAISE for one in diagnoses[:1])
    verdict = episode.effect.judged if own_limit and episode.effect else None
    ranked = (
        (Kind.LEAK, leak is not None),
        (Kind.SWITCHED_OFF, episode.switched_off),
        (Kind.MAY_HANG, episode.may_hang and not any(map(_is_about_usage, diagnoses[:1]))),
        (Kind.NOT_RECORDED, not diagnoses),
        (Kind.RECOVERED_BY_ITSELF, verdict is RaiseVerdict.NEEDLESS),
        (Kind.COLLECTOR, collector is not None and collector.soft_limit is not None),
        (Kind.RAISED_IN_VAIN, verdict is RaiseVerdict.DID_NOT_HELP),
    )
    return next((kind for kind, applies in ranked if applies), Kind.BOTTLENECK)


# The diagnoses of one episode.


def _decisive(episode: Episode) -> tuple[Diagnosis, ...]:
    """The present diagnoses while the workload is late. Afterwards those under which it was late longest."""
    findings = episode.findings
    # After a raise that helped, "nothing is short" only describes the wait for the next good sample.
    helped = episode.effect is not None and episode.effect.helped
    longest_first = sorted(findings, key=lambda one: (helped and one is Bottleneck.NONE, -findings[one].late_ms))
    ranked = (episode.present if episode.is_late else None, episode.raised_for if episode.cured else None)
    found = next((findings[one].diagnoses for one in (*ranked, *longest_first) if one and one in findings), ())
    # A starved job is diagnosed only for a moment. It still explains more than "nothing is short".
    neighbours = findings.get(Bottleneck.NEIGHBOURS)
    if found and found[0].bottleneck is Bottleneck.NONE and neighbours is not None:
        return neighbours.diagnoses if neighbours.diagnoses[0].detail == Detail.STARVED_JOB else found
    return found


def _with_kill_first(episode: Episode, found: tuple[Diagnosis, ...]) -> tuple[Diagnosis, ...]:
    """PolicyManager's diagnoses, led by one that explains the kill.

    The agent knows best at which bound its raises ended. PolicyManager sees only the state after the kill, and
    may name the CPU alone, or nothing at all. If it says why the memory limit was not raised, that comes next.
    """
    if (episode.memory_raised_to or 0) > (episode.killed_under_mib or math.inf):  # no maximum held it back then
        found = tuple(one for one in found if (one.bottleneck, one.limit) != (Bottleneck.MAXIMUM, MEMORY_LIMIT))
    missed, of_memory = episode.missed_raise, list(filter(_is_about_usage, found))
    if missed and missed.obstacle is Obstacle.MAXIMUM:
        first = Diagnosis(bottleneck=Bottleneck.MAXIMUM, evidence=missed.text, limit=MEMORY_LIMIT)
    elif missed and missed.obstacle is Obstacle.POOL_EMPTY:
        first = diagnosis_of(MEMORY_LIMIT, missed.text, tuple(missed.holders or ()), missed.parent)
    elif of_memory and not episode.killed_by_other_limit and not _is_about_cpu(found[0]):
        return found
    else:
        bottleneck = _OTHERS_MEMORY.get(episode.oom_cause, Bottleneck.MEMORY_LIMIT)
        first = Diagnosis(bottleneck=bottleneck, evidence=episode.kills_in_words, limit=MEMORY_LIMIT)
    return (first, *filter(_is_about_cpu, found))


def _is_about_usage(diagnosis: Diagnosis) -> bool:
    """Whether a diagnosis is about the memory that cannot be reclaimed."""
    return diagnosis.limit == MEMORY_LIMIT and diagnosis.bottleneck is not Bottleneck.PAGE_CACHE


def _is_about_cpu(diagnosis: Diagnosis) -> bool:
    """Whether a diagnosis names a shortage that is independent of a kill."""
    about_memory = diagnosis.limit == MEMORY_LIMIT or diagnosis.bottleneck is Bottleneck.MEMORY_LIMIT
    return not about_memory and diagnosis.bottleneck not in _NO_SHORTAGE


# An episode beside a kill or a peak.


def _is_measured(episode: Episode) -> bool:
    """Whether a shortage or a kill was seen, and no verdict contradicts it."""
    cause = cause_of(episode)
    contradicted = cause.kind in (Kind.RECOVERED_BY_ITSELF, Kind.RAISED_IN_VAIN)
    return cause.bottleneck not in (None, Bottleneck.NONE) and not contradicted


def _precedes(kill: Episode, episode: Episode) -> bool:
    return not episode.killed and episode.since - kill.since <= RECENT_KILL_MS


def _is_restart(episode: Episode, kill: Episode) -> bool:
    soon = episode.since - kill.since <= RESTART_MS
    return soon and _precedes(kill, episode) and episode.state is not EpisodeState.OPEN


def _is_outdated(episode: Episode, kill: Episode) -> bool:
    """Whether the kill came after the episode, or the episode is only a restart without any shortage."""
    return kill.since > episode.since or (_is_restart(episode, kill) and not _is_measured(episode))


def _follows_from(episode: Episode, kill: Episode, peak: MemoryPeak | None) -> bool:
    """Whether an episode only shows the run after a kill as it starts, or as it fills its memory again."""
    refills = peak is not None and _precedes(kill, episode) and is_part_of(episode, peak)
    return refills or (_is_restart(episode, kill) and not episode.has_app_metric)


def _rescue_comes_first(peak: MemoryPeak, facts: Facts) -> bool:
    """Whether a peak without a kill is explained instead of the last episode.

    A program that fills memory is often throttled for a moment. That matters less than its rescue, unless it goes
    on, its collector is the reason, or the program's own metric has suffered from a measured cause.
    """
    episode = facts.episode
    if peak.oom_kills or (facts.killed_at is not None and peak.since - facts.killed_at <= RECENT_KILL_MS):
        return False
    if episode is None or is_part_of(episode, peak):
        return True
    if episode.state is EpisodeState.OPEN:
        return False
    if episode.covers(peak.since):
        suffered = episode.has_app_metric and _is_measured(episode)
        return not (episode.killed or suffered or cause_of(episode).kind is Kind.COLLECTOR)
    return episode.since < peak.since


def coincides(episode: Episode, peak: MemoryPeak) -> bool:
    """Whether an episode of the same workload was open while the peak grew."""
    if (episode.node, episode.workload_id) != (peak.node, peak.workload_id):
        return False
    return episode.covers(peak.since) or peak.since <= episode.since <= peak.since + peak.grew_ms + KILL_SLACK_MS


def is_part_of(episode: Episode, peak: MemoryPeak) -> bool:
    """Whether an episode only saw the peak approach a limit. The peak then tells the whole story."""
    if (worst := episode.worst) is None or worst.is_app_metric or episode.killed or not coincides(episode, peak):
        return False
    about_memory = worst.metric == "memory_percent" or episode.covers(peak.since)
    return about_memory and cause_of(episode).bottleneck in (None, Bottleneck.MEMORY_LIMIT, Bottleneck.NONE)
