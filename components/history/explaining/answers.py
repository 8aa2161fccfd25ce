"""Composes the answer of `why` from a cause and from what is so now. It does no I/O, and ranks nothing."""

from components.history.ends import EndCause, RecordedEnd
from components.history.explaining.causes import RECENT_KILL_MS, WorkloadFacts, coincides, is_part_of
from components.history.explaining.checkpoints import answer_for_restore, make_restorable, note_on_checkpoint
from components.history.explaining.deployed import Remedy, give_heap
from components.history.explaining.explanation import advise, describe_cause, headline, how_long, lines_of
from components.history.explaining.peaks import describe_peak, lines_of_peak
from components.history.explaining.present import Answer, is_seen, notes_on_limits, present_answer
from components.history.explaining.remedies import LEVELS_OFF, against_leak, mend_leak, raise_maximum, remedy_for
from components.signals.memory_peaks import MemoryPeak
from components.views.findings.attention import attention
from components.views.findings.bursts import CrowdedBursts, crowded_bursts
from components.views.findings.cause import EpisodeCause, Subject, cause_of
from components.views.findings.conditions import DEGRADED, KILLS
from components.views.findings.heaps import HeapCrash
from components.views.findings.notes import describe_restarts
from components.views.state.episode import BY_HAND, Episode, EpisodeState
from components.views.state.newest import Key
from components.views.state.overview import Overview
from components.views.words.kills import MEMORY_LIMIT
from components.views.words.moments import EventTime, utc
from components.views.words.quantities import listed
from components.wording.limits import for_people
from schemas.messages.diagnosis import Bottleneck
from schemas.messages.node import Heap


def render(key: Key, facts: WorkloadFacts, cause: EpisodeCause, overview: Overview | None, now_ms: int) -> Answer:
    """Return the answer for a cause. Without `overview`, nothing is known about the present."""
    answer = _of_cause(key, facts, cause, overview, now_ms)
    if overview is None:
        return answer
    explains_restore = answer.end is not None and answer.end.failed_restore
    if not explains_restore and (note := note_on_checkpoint(overview, key)):
        answer.add_line("note", note)
    if loop := overview.measures.report_of(key).restarts:
        answer.add_line("restarts", describe_restarts(loop))
    if overview.unknown_mode:
        answer.add_line("mode", overview.unknown_mode)
    if not facts.may_hang and (crowded := crowded_bursts(overview, key)):
        _add_bursts(answer, crowded)
    if key in overview.degraded and key[0] in overview.sources:
        for source in overview.sources[key[0]].sources:
            if source.workload_id == key[1] and source.note:
                answer.add_line("source", f"{source.reads or source.address}: {source.note}")
    answer.needs = _needs(key, cause, overview, now_ms)
    repeats = [("note", text) for _, text in answer.lines if any(text in need for need in answer.needs)]
    answer.lines = [line for line in answer.lines if line not in repeats]
    return answer


def _needs(key: Key, cause: EpisodeCause, overview: Overview, now_ms: int) -> list[str]:
    """Return the lines of `status` on a workload, its node and the system, except what `cause` explains."""
    episode = cause.episode if cause.subject is Subject.EPISODE else None
    explained = {
        KILLS: cause.subject is Subject.KILL or (episode and episode.killed),
        DEGRADED: episode and episode.state is EpisodeState.OPEN,
    }
    names = (None, key[1], overview.measures.stable_name_of(key))
    return [
        need.text
        for need in attention(overview, now_ms)
        if need.node in (None, key[0]) and need.workload in names and not explained.get(need.key.partition(" ")[0])
    ]


def _add_bursts(answer: Answer, crowded: CrowdedBursts) -> None:
    """Add the line on crowded bursts. Their remedy comes first, unless the answer is about another matter."""
    if not crowded.setting or (answer.remedy and answer.cause != Bottleneck.NODE_FULL):
        answer.add_line("bursts", str(crowded))
        return
    answer.add_line("bursts", crowded.cause)
    if not (answer.remedy and answer.remedy.paste.startswith("overcommit")):
        answer.remedy = Remedy(crowded.advice, crowded.setting)
        place = answer.lines.index(("bursts", crowded.cause)) + 1
        others = (("or" if label == "you can" else label, text) for label, text in answer.lines[place:])
        answer.lines[place:] = [*advise(answer.remedy), *others]


def _of_cause(
    key: Key, facts: WorkloadFacts, cause: EpisodeCause, overview: Overview | None, now_ms: int
) -> Answer:
    demand = overview.demands.get(key) if overview else None
    rising = demand.rising if demand else None
    explained = facts.kill if cause.subject is Subject.KILL else cause.episode
    match cause.subject:
        case Subject.CRASH if facts.crash and overview:
            return _of_crash(key, facts.crash, cause.episode, overview, now_ms)
        case Subject.CRASH if facts.end and facts.end.failed_restore:
            runs_again = overview is not None and overview.measures.report_of(key).running
            answer = answer_for_restore(facts.end, runs_again=runs_again)
        case Subject.CRASH if facts.end:
            present_heap = overview.measures.report_of(key).heap if overview else None
            answer = answer_for_end(facts.end, cause.episode, present_heap)
        case Subject.PEAK if facts.peak:
            answer = _of_peak(key, facts.peak, cause, overview)
        case Subject.KILL | Subject.EPISODE if explained:
            answer = _of_episode(key, explained, cause, overview)
        case _ if overview:
            return present_answer(overview, key, now_ms)
        case _:
            return Answer(key, f"no episode of {key[1]} on {key[0]} is kept for that time")
    if overview is not None:
        _add_present(answer, overview, now_ms)
        _add_growth(answer, cause, overview)
    if facts.leak and not cause.leak:
        answer.add_line("also", for_people(str(facts.leak)))
    elif rising and rising.killed:
        answer.add_line("also", str(rising))
    return answer


def _add_present(answer: Answer, overview: Overview, now_ms: int) -> None:
    key = answer.key
    present = present_answer(overview, key, now_ms)
    now = present.headline.removeprefix(f"{key[1]} on {key[0]} ")
    is_open = answer.episode and answer.episode.state is EpisodeState.OPEN and is_seen(overview, key, now_ms)
    added = [] if is_open else [("now", listed(now, dict(present.lines).get("kernel")))]
    place = 1 if answer.lines[0][0] == "killed" else 0  # a kill stays the first line
    answer.lines[place:place] = added + notes_on_limits(overview, key)


def _add_growth(answer: Answer, cause: EpisodeCause, overview: Overview) -> None:
    """Add a second remedy while memory still grows, because a leak and a warm-up look the same then."""
    demand = overview.demands.get(answer.key)
    is_about_memory = any(diagnosis.limit == MEMORY_LIMIT for diagnosis in cause.diagnoses[:1])
    if not (demand and answer.remedy and is_about_memory) or "killed" in dict(answer.lines):
        return
    if cause.leak and cause.leak.maximum and not cause.leak.held_back:
        deployment = overview.measures.deployment_of(answer.key) or BY_HAND
        answer.lines += advise(raise_maximum(deployment, MEMORY_LIMIT, cause.leak.maximum, LEVELS_OFF), "or")
    elif demand.rising and not (demand.rising.killed or cause.leak):
        place = answer.lines.index(advise(answer.remedy)[0])
        answer.remedy = answer.remedy.after("once it has levelled off,")
        answer.lines[place] = advise(answer.remedy)[0]
        answer.lines += advise(mend_leak(answer.key[1]), "or")


def _in_short(episode: Episode, *, dated: bool = True) -> str:
    when = f" from {utc(episode.since)} UTC" if dated else ""
    return f"{how_long(episode)}{when}: {describe_cause(episode, cause_of(episode))}"


def _of_crash(key: Key, crash: HeapCrash, last: Episode | None, overview: Overview, now_ms: int) -> Answer:
    remedy = give_heap(overview.measures.deployment_of(key) or BY_HAND, crash)
    recent = last if last and now_ms - last.since <= RECENT_KILL_MS else None
    lines = [("cause", crash.cause)]
    if recent:
        lines.append(("also", _in_short(recent)))
    lines += advise(remedy)
    title = f"{key[1]} on {key[0]} crashed with exit code {crash.exit_code}"
    return Answer(key, title, lines, "HEAP", remedy, recent)


def answer_for_end(end: RecordedEnd, last: Episode | None, present_heap: Heap | None = None) -> Answer:
    """Return the answer for a crash. Where a full heap and another error both fit, each gets its remedy."""
    log = Remedy("see its log, unless its container was removed", f"podman logs --tail 50 {end.workload_id}")
    remedies = [log]
    if end.cause in (EndCause.HEAP, EndCause.HEAP_OR_ERROR) and (crash := end.heap_crash):
        larger_heap = give_heap(end.deployment or BY_HAND, crash)
        present_mib = (present_heap.size if present_heap else None) or 0
        has_larger_heap = crash.heap_mib is not None and present_mib >= crash.heap_mib
        if not has_larger_heap:
            remedies = [larger_heap] if crash.is_likely or not crash.variable else [log, larger_heap]
    lines = [("cause", end.cause_in_words)]
    if last is not None and end.at - last.since <= RECENT_KILL_MS:
        lines.append(("also", _in_short(last)))
    lines += advise(remedies[0])
    for other in remedies[1:]:
        lines += advise(other, "or")
    title = f"{end.workload_id} on {end.node} {end.failure}, {EventTime(end.at)}"
    cause = "HEAP" if end.cause is EndCause.HEAP else "CRASH"
    return Answer((end.node, end.workload_id), title, lines, cause, remedies[0], last, end=end)


def _of_peak(key: Key, peak: MemoryPeak, cause: EpisodeCause, overview: Overview | None) -> Answer:
    lines = [("began", f"{utc(peak.since)} UTC"), *lines_of_peak(peak)]
    episode = cause.episode
    if episode is not None and not coincides(episode, peak):
        lines.append(("earlier", _in_short(episode)))
    elif episode is not None and not is_part_of(episode, peak):
        lines.append(("also", _in_short(episode, dated=False)))
    recommend = f"piriscale recommend --node {key[0]} --workload {key[1]} --fixed"
    remedy = Remedy("see the limits that it would need without raises", recommend)
    if peak.restored_with:
        deployment = overview.measures.deployment_of(key) if overview else None
        remedy = make_restorable(deployment, peak.restored_with, peak.highest)
    if cause.leak:
        remedy = against_leak(*key, cause.leak)
        lines.append(("cause", for_people(str(cause.leak))))
    title = f"{key[1]} on {key[0]} {describe_peak(peak)}"
    return Answer(key, title, [*lines, *advise(remedy)], cause.bottleneck, remedy, episode, peak)


def _of_episode(key: Key, episode: Episode, cause: EpisodeCause, overview: Overview | None) -> Answer:
    desired = overview.workloads[key].desired if overview and key in overview.workloads else None
    lines = list(lines_of(episode, cause, desired.memory_limit if desired else None))
    return Answer(key, headline(episode), lines, cause.bottleneck, remedy_for(episode, cause), cause.episode)
