"""Gives the answer of `why` about the present: an open episode, or how a workload is watched. It does no I/O."""

from dataclasses import dataclass, field
from typing import Any, Final

from components.history.ends import RecordedEnd
from components.history.explaining.deployed import Remedy, describe_switch, give_label
from components.history.explaining.explanation import Line, advise, document_of
from components.history.explaining.kernel import evidence_of, hindrance_of, missing_limits, remedies_for_unwatched
from components.history.explaining.remedies import NO_SAMPLES, SILENT_SOURCE, against_hang
from components.history.outages import RecordedOutage
from components.runtime.messaging.presence import CONTROL_PLANE, away
from components.signals.memory_peaks import MemoryPeak
from components.views.findings.bursts import crowded_bursts
from components.views.findings.conditions import condition_of, describe_silent_sources
from components.views.findings.notes import on_limits, recurring_misses, unsupported
from components.views.state.episode import BY_HAND, Episode, LimitChange
from components.views.state.newest import Key
from components.views.state.overview import Overview
from components.views.state.silence import MAY_HANG
from components.views.words.announcements import describe_announcement
from components.views.words.decisions import refusal_of
from components.views.words.diagnoses import some_of
from components.views.words.floors import describe_floors
from components.views.words.limit_statuses import describe_limit_status
from components.views.words.other_limits import ENDED_WITH_FULL_SHM
from components.views.words.quantities import describe_miss_rate, describe_misses, describe_threshold, listed
from components.wording.limits import for_people
from schemas.limits import CPU, ROOMS, Limits
from schemas.messages.allocation import WorkloadDemand
from schemas.messages.metrics import ContainerUse
from schemas.messages.performance import WatchedBy

_WITHOUT_THRESHOLD: Final[dict[str | None, str]] = {
    WatchedBy.USE: "it is watched by its use alone, as a job, so it gets no weight and keeps no CPU for a peak",
    WatchedBy.CALLER: "it is helped as a service only while one that depends on it is late",
}


@dataclass
class Answer:
    """An answer is all that `why` says about one workload."""

    key: Key
    headline: str
    lines: list[Line] = field(default_factory=list)
    cause: str | None = None
    """This is a `Bottleneck`, HEAP, CRASH, NO_SAMPLES or NO_THRESHOLD.

    It is None if the workload was not late, or if no cause was recorded.
    """
    remedy: Remedy | None = None
    episode: Episode | None = None
    peak: MemoryPeak | None = None
    """Its newest memory peak."""
    needs: list[str] = field(default_factory=list)
    """What `status` asks attention for, unless the headline is about it."""
    end: RecordedEnd | None = None
    """Its newest failed end."""
    outages: list[RecordedOutage] = field(default_factory=list)
    """The outages in which its newest OOM kill or failed end happened."""

    def add_line(self, label: str, text: str) -> None:
        """Put a line before the remedies."""
        place = next((at for at, line in enumerate(self.lines) if line[0] == "you can"), len(self.lines))
        self.lines.insert(place, (label, text))

    def document(self) -> dict[str, Any]:
        """Return it as JSON for scripts, which expect the headline first."""
        lines = (*(("attention", need) for need in self.needs), *self.lines)
        return {
            "node": self.key[0],
            "workload_id": self.key[1],
            "cause": self.cause,
            "remedy": self.remedy and {"text": self.remedy.text, "paste": self.remedy.paste},
            "episode": self.episode and document_of(self.episode),
            "peak": self.peak and self.peak.model_dump(exclude_none=True),
            "end": self.end and self.end.document(),
            "outages": [outage.model_dump(mode="json", exclude_none=True) for outage in self.outages],
            "text": [self.headline, *(f"{label}: {text}" if label else text for label, text in lines)],
        }


def open_episode(overview: Overview, key: Key, stored: Episode | None, now_ms: int) -> Episode | None:
    """Return the episode that the broker shows as open. Unless it is stored, its plan stands for its raises."""
    state = overview.degraded[key]
    demand = overview.demands.get(key)
    episode = overview.record.episode_of(key)
    if episode is None or episode.episode_id != state.episode_id:  # the state only reports an ending
        return stored
    if episode is not stored:
        episode = episode.model_copy(deep=True, update={"partial": True})
        episode.refusal = refusal_of(state) if state.reason else ""
        if demand is not None and not (raised := _raised_limits(demand)).empty:
            episode.raised[key[1]] = LimitChange(before=demand.baseline, after=raised)
    if episode.is_late and not episode.resumed and is_seen(overview, key, now_ms):
        episode.late_ms = max(episode.late_ms, now_ms - episode.since)
    return episode


def _raised_limits(demand: WorkloadDemand) -> Limits:
    """Return the limits that are above the workload's own, apart from those that preallocation has set."""
    above = demand.given.at_least(demand.baseline).unlike(demand.baseline)
    preallocated = {name for name, kind in ROOMS.items() if demand.preallocated and kind.room(demand.preallocated)}
    return above.unlike(demand.preallocation_target or Limits()).only(above.by_name.keys() - preallocated)


def notes_on_limits(overview: Overview, key: Key) -> list[Line]:
    """Return what the agent says of a container's limits, what it has on request, and what no raise can cure."""
    decisions = map(describe_limit_status, overview.limit_statuses_of(key))
    lines = [("agent", decision) for decision in decisions if decision]
    if request := describe_floors(overview.workloads.get(key)):
        lines.append(("request", request))
    if announcement := describe_announcement(overview.demands.get(key)):
        lines.append(("request", announcement))
    # On a node that does not support a kind of limit, such a limit may be there without being visible.
    state = None if unsupported(overview, key) else overview.workloads.get(key)
    notes = [missing_limits(state.actual)] if state and overview.is_service(key) else []
    notes += [note.text for note in on_limits(overview, key)]
    return lines + [("note", text) for text in notes if text]


def _note_on_ending(overview: Overview, key: Key) -> list[Line]:
    """Return the note for a container that ended with a full /dev/shm, unless it had finished its work."""
    is_full = overview.measures.ended_with_full_shm(key) and overview.measures.report_of(key).exit_code != 0
    return [("note", ENDED_WITH_FULL_SHM)] if is_full else []


def is_seen(overview: Overview, key: Key, now_ms: int) -> bool:
    """Return whether an open episode is still measured. Its retained state stays when the measurements stop."""
    is_fresh = all(watched.fresh for watched in overview.watched_of(key))
    return is_fresh and not (absent_role(overview) or _absence(overview, key, now_ms))


def absent_role(overview: Overview) -> str | None:
    """Return a component of the control plane that does not run, or None if all run."""
    return next((role for role in CONTROL_PLANE if all(map(away, overview.instances(role).values()))), None)


def _absence(overview: Overview, key: Key, now_ms: int) -> str:
    if key not in overview.workloads:
        return "no container of that name runs"
    if not (condition := condition_of(overview, key, now_ms)).in_force:
        return condition.word
    return "frozen by podman" if overview.measures.report_of(key).paused else ""


def present_answer(overview: Overview, key: Key, now_ms: int) -> Answer:
    """Return how a workload is watched now. It is called "in time" only if something measures it."""
    who = f"{key[1]} on {key[0]}"
    if absent := absent_role(overview):
        remedy = Remedy("see what is missing", "piriscale status")
        return Answer(key, f"{who} is not looked after: {absent} does not run", advise(remedy), None, remedy)
    if absence := _absence(overview, key, now_ms):
        return Answer(key, f"{who} is not measured: {absence}", _note_on_ending(overview, key))
    use = overview.measures.uses.get(key)
    sample = use if isinstance(use, ContainerUse) else None
    notes = notes_on_limits(overview, key)
    if sample:
        notes.insert(0, ("kernel", evidence_of(sample)))
    if (own := overview.workloads[key].policy) and own.untouchable:
        notes.insert(0, ("note", describe_switch(overview.measures.deployment_of(key) or BY_HAND)))
    if overview.watched_of(key):
        return _with_metric(overview, key, notes, now_ms)
    return _without_metric(overview, key, sample, notes)


def _with_metric(overview: Overview, key: Key, notes: list[Line], now_ms: int) -> Answer:
    """Return the answer for a running workload that has a threshold on a metric of its own."""
    who = f"{key[1]} on {key[0]}"
    watched = overview.watched_of(key)
    thresholds = ("metric", f"it would count as late with {' or '.join(map(describe_threshold, watched))}")
    if silent := [metric.metric for metric in watched if not metric.fresh]:
        silence = describe_silent_sources(overview, key, now_ms)
        cause = ("cause", f"{silence or 'no samples'}, so piriscale cannot see whether it is late")
        if not silence and (reason := overview.health[key].silence):
            notes = [("note", reason), *notes]
        remedy = SILENT_SOURCE if silence else NO_SAMPLES
        if overview.record.may_hang(key):
            cause = ("cause", MAY_HANG)
            remedy = against_hang(key[1])
        lines = [thresholds, cause, *notes, *advise(remedy)]
        return Answer(key, f"{who} has no samples of {some_of(silent)}", lines, "NO_SAMPLES", remedy)
    if rates := [("metric", describe_miss_rate(metric)) for metric in recurring_misses(overview, key)]:
        return Answer(key, f"{who} is late again and again", [*rates, *notes])
    if misses := [("metric", text) for text in map(describe_misses, watched) if text]:
        return Answer(key, f"{who} may be late", [*misses, *notes])
    exception = ", except in its bursts" if crowded_bursts(overview, key) else ""
    return Answer(key, f"{who} is in time{exception}", [thresholds, *notes])


def _without_metric(overview: Overview, key: Key, sample: ContainerUse | None, notes: list[Line]) -> Answer:
    who = f"{key[1]} on {key[0]}"
    watched_by = overview.health[key].watched_by if key in overview.health else None
    if watched_by == WatchedBy.KERNEL:
        metric = (
            "metric",
            "it would count as late if it were throttled, or waited for a processor, memory or its files",
        )
        return Answer(key, f"{who} is a service that the kernel does not hold back", [metric, *notes])
    deployment = overview.measures.deployment_of(key) or BY_HAND
    hindrance = hindrance_of(sample) if sample else ""
    if (demand := overview.demands.get(key)) and demand.held_for:
        twice = CPU.show(2 * (demand.baseline.cpu_limit or 0))
        remedy = give_label(deployment, "cpu-max", twice).after("choose that maximum, and")
        lines = [("cause", listed(hindrance, "it does not borrow beside a Pullpiri Policy")), *notes]
        return Answer(key, f"{who} is a background job", [*lines, *advise(remedy)], "NO_THRESHOLD", remedy)
    if overview.is_background(key):
        reason = for_people(overview.demands[key].not_borrowing or "it borrows the CPU that others leave idle")
        lines = [("cause", listed(hindrance, reason)), *notes]
        return Answer(key, f"{who} is a background job", lines, "NO_THRESHOLD")
    cause = _WITHOUT_THRESHOLD.get(watched_by, "no threshold, so piriscale cannot see whether it is late")
    remedy, *others = remedies_for_unwatched(key[1], overview.workloads[key].policy, deployment)
    lines = [("cause", listed(hindrance, cause)), *notes, *advise(remedy)]
    lines += (*advise(other, "or") for other in others)
    return Answer(key, f"{who} has no threshold on a metric of its own", lines, "NO_THRESHOLD", remedy)
