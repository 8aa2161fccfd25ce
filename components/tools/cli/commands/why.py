"""`why`: what holds a workload back now, or held it back in its last episode."""

import json
import time
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from difflib import get_close_matches
from pathlib import Path
from textwrap import wrap
from typing import Final, NamedTuple

from rich.console import Console
from rich.text import Text

from components.action_controller.journal import Ending
from components.common.labels.merging import policy_for
from components.common.measurement._memory_peaks import MemoryPeak
from components.common.messaging.pauses import Pause
from components.common.settings import Settings
from components.tools.cli.commands.status import MEASURED_WITHIN_S
from components.tools.cli.connection import Session, now_ms, subscriptions_to
from components.tools.cli.errors import CliError, UsageError
from components.tools.cli.journals import as_kept, belongs_to_broker, kept_pauses
from components.tools.cli.options import Configured, Data, Json, Node, Workload
from components.tools.cli.past import (
    Until,
    incomplete,
    no_history,
    read_episodes,
    read_file,
    read_kills,
    read_last_instant,
    read_missed_raises,
    read_peaks,
    remark,
)
from components.tools.cli.screen import console, printable
from components.tools.episodes.deployed import Remedy
from components.tools.episodes.episode import Episode, EpisodeState
from components.tools.episodes.explanation import (
    Line,
    advice_on,
    advise,
    cause_of,
    document_of,
    headline,
    how_long,
    lines_of,
    missed_raise_of,
    next_run,
    utc,
)
from components.tools.episodes.missed_raises import MissedRaise
from components.tools.episodes.peaks import coincides, describe_peak, is_part_of, lines_of_peak, outranks
from components.tools.episodes.present import (
    Answer,
    absent_role,
    crash_answer,
    is_seen,
    notes_on_limits,
    open_episode,
    present_answer,
)
from components.tools.episodes.recorder import NEWS_WITHIN_S
from components.tools.episodes.remedies import remedy_for
from components.tools.episodes.store import Filter, read_workloads
from components.tools.overview.diagnoses import some_of
from components.tools.overview.instant import describe_instant
from components.tools.overview.newest import Key
from components.tools.overview.overview import RETAINED, Overview
from components.tools.overview.words import listed
from schemas.diagnosis import Bottleneck
from schemas.limits import ROOMS, Limits
from schemas.metrics import ContainerMetrics
from schemas.node import ContainerReport
from schemas.performance import WorkloadHealth
from schemas.wording import for_people

INDENT: Final = 12
RECORDED_WITHIN_S: Final = NEWS_WITHIN_S + 0.5
RECENT_KILL_MS: Final = 600_000
"""An OOM kill up to this long before an episode is mentioned with it."""
RESTART_MS: Final = 30_000
"""An episode that begins this soon after an OOM kill, is the restart, unless it has a metric and a cause."""


class Memory(NamedTuple):
    """What the history has about a workload's memory, beside its episodes and kills."""

    missed: Mapping[int | None, MissedRaise] = {}
    """Why no instant raise prevented a kill, by the time of that kill."""
    peak: MemoryPeak | None = None


def why(
    settings: Configured,
    workload: Workload,
    node: Node = None,
    as_json: Json = False,
    *,
    until: Until = None,
    data: Data = None,
) -> None:
    """Say why a workload is slow, or was in its last episode.

    Without a broker it reads the data folder alone. --until chooses an earlier episode.
    """
    settings = as_kept(settings, data)
    path: Path | None = settings.history_file
    overview = _present(settings, workload) if data is None and until is None else None
    if overview is not None and not belongs_to_broker(
        settings, settings.history.database or settings.policy_manager.database
    ):
        path = None
    key = _find(workload, node, overview, path, settings)
    wanted = Filter(limit=1, node=key[0], workload=key[1], until_ms=until)
    kept, kill = _recorded(path, wanted, workload, optional=overview is not None)
    if kept and kept[0].state is EpisodeState.OPEN and data is None:
        if overview is not None and key not in overview.degraded:
            # The episode has just ended or just begun, between the look at the broker and the look at the file.
            time.sleep(RECORDED_WITHIN_S)
            overview = _present(settings, workload)
            kept, kill = _recorded(path, wanted, workload, optional=overview is not None)
        elif until is not None:
            overview = _present(settings, workload)
    memory, instant = _about_instant_raises(path, wanted, is_copy=data is not None)
    found = answer(key, overview, kept[0] if kept else None, kill, settings, memory=memory)
    if (peak := memory.peak) is not None and found.peak is None:
        found.peak = peak
        _add_line(found, "peak", f"from {utc(peak.since)} UTC it {describe_peak(peak)}")
    if instant is not None:
        verb, text = describe_instant(instant.final)
        _add_line(found, "instant", f"last {verb} at {utc(instant.at_ms)} UTC: {text}")
    if path and (lack := incomplete(path)):
        remark(lack)
    if kept is None:
        remark(no_history(settings.history_file))
    if as_json:
        print(json.dumps(found.document()))
    else:
        show(found, console())


def _recorded(
    path: Path | None, wanted: Filter, given_name: str, *, optional: bool
) -> tuple[list[Episode] | None, WorkloadHealth | None]:
    """The last episode in a list, which is None without a history, and the last OOM kill.

    Raises CliError if the history cannot be read, unless it is `optional`.
    """
    if path is None:
        return None, None
    try:
        kept = read_episodes(path, wanted) or read_episodes(path, replace(wanted, workload=given_name))
        return kept, next(iter(read_kills(path, wanted)), None)
    except CliError as error:
        if not optional:
            raise
        remark(f"the history is left out: {error}")
        return None, None


def _about_instant_raises(path: Path | None, wanted: Filter, *, is_copy: bool) -> tuple[Memory, Ending | None]:
    """Why the last kill was not prevented, the last peak, and the last instant change."""
    with suppress(CliError):  # `_recorded` has reported a history that cannot be read
        if path is not None:
            peak = next(iter(read_peaks(path, wanted, is_copy=is_copy)), None)
            return Memory(read_missed_raises(path, wanted), peak), read_last_instant(path, wanted)
    return Memory(), None


def _add_line(found: Answer, label: str, text: str) -> None:
    """Put a line before the remedies."""
    place = next((at for at, line in enumerate(found.lines) if line[0] == "you can"), len(found.lines))
    found.lines.insert(place, (label, text))


def answer(
    key: Key,
    overview: Overview | None,
    last: Episode | None,
    kill: WorkloadHealth | None = None,
    settings: Settings | None = None,
    *,
    memory: Memory | None = None,
) -> Answer:
    """Explain the open episode. Without one, explain the last episode or OOM kill, or else the present state.

    `last` and `kill` are from the history. Without `overview`, nothing is known about the present.
    """
    memory = memory or Memory()
    if overview is None:
        if last is not None and last.state is EpisodeState.OPEN:
            last.state = EpisodeState.INTERRUPTED
        return _past_answer(key, None, last, kill, settings, memory=memory) or Answer(
            key, f"no episode of {key[1]} on {key[0]} is kept for that time"
        )
    if key in overview.degraded:
        last = open_episode(overview, key, last, now_ms())
    elif last is not None and last.state is EpisodeState.OPEN:
        last.end_not_recorded = not absent_role(overview)
        last.state = EpisodeState.ENDED if last.end_not_recorded else EpisodeState.INTERRUPTED
    if crash := crash_answer(overview, key):
        if last is not None and now_ms() - last.since <= RECENT_KILL_MS:
            crash.lines.insert(1, ("also", f"{how_long(last)} from {utc(last.since)} UTC: {cause_of(last)}"))
            crash.episode = last
        return crash
    return _present_or_past(key, overview, last, kill, settings, memory=memory)


def _present_or_past(
    key: Key,
    overview: Overview,
    last: Episode | None,
    kill: WorkloadHealth | None,
    settings: Settings | None,
    *,
    memory: Memory,
) -> Answer:
    """Explain the last episode or OOM kill with a line on the present, or else the present alone."""
    present, health = present_answer(overview, key, now_ms()), overview.health.get(key)
    if health is not None and health.oom_kills:
        kill = health
    elif health is not None and health.starving:
        return present
    if (found := _past_answer(key, overview, last, kill, settings, memory=memory)) is None:
        return present
    now = present.headline.removeprefix(f"{key[1]} on {key[0]} ")
    is_open = (
        found.episode is not None and found.episode.state is EpisodeState.OPEN and is_seen(overview, key, now_ms())
    )
    added = [] if is_open else [("now", listed(now, dict(present.lines).get("kernel")))]
    after_kill = int(found.lines[0][0] == "killed")
    found.lines[after_kill:after_kill] = added + notes_on_limits(overview, key)
    return found


def _past_answer(
    key: Key,
    overview: Overview | None,
    last: Episode | None,
    kill: WorkloadHealth | None,
    settings: Settings | None,
    *,
    memory: Memory,
) -> Answer | None:
    """Explain the last episode, or the last OOM kill or rescue if that came later; None: there is none."""
    killed_at, peak = (kill and kill.killed_at) or 0, memory.peak
    found = _episode_or_kill_answer(key, overview, last, kill, settings, memory=memory)
    if (
        peak
        and not peak.oom_kills
        and not (kill and peak.since - killed_at <= RECENT_KILL_MS)
        and outranks(peak, last)
    ):
        episode = found.episode if found else None
        return _peak_answer(key, peak, last if last and coincides(last, peak) else episode)
    return found


def _episode_or_kill_answer(
    key: Key,
    overview: Overview | None,
    last: Episode | None,
    kill: WorkloadHealth | None,
    settings: Settings | None,
    *,
    memory: Memory,
) -> Answer | None:
    """Explain the last episode, or the last OOM kill if that came later; None: there is neither."""
    killed_at, (missed, peak) = (kill and kill.killed_at) or 0, memory
    if kill is not None and (last is None or (killed_at > last.since and not last.covers(killed_at))):
        return _kill_answer(key, overview, kill, settings, missed.get(killed_at))
    if last is None:
        return None
    _note_remedies_taken(last, overview, settings)
    earlier: list[Line] = []
    if kill is not None and (last.oom_kills or last.has_kill(kill)):
        last.add_kills(kill, 0 if last.oom_kills else 1, last.missed_raise or missed.get(killed_at))
    elif kill is not None and not last.killed and last.since - killed_at <= RECENT_KILL_MS:
        at_restart = last.since - killed_at <= RESTART_MS and last.state is not EpisodeState.OPEN
        if at_restart and not last.cause_is_measured:
            return _kill_answer(key, overview, kill, settings, missed.get(killed_at))
        if (peak and is_part_of(last, peak)) or (at_restart and not (last.worst and last.worst.is_app_metric)):
            return replace(_kill_answer(key, overview, kill, settings, missed.get(killed_at)), episode=last)
        earlier = [("killed", f"before that, by {utc(killed_at)} UTC, {Episode.of_kill(kill).kills_in_words}")]
    lines = [*earlier, *lines_of(last)]
    return Answer(key, headline(last), lines, document_of(last)["cause"], remedy_for(last), last)


def _peak_answer(key: Key, peak: MemoryPeak, episode: Episode | None) -> Answer:
    """Explain a rescue. `episode` is the last one, which ended before the peak or was open during it."""
    lines = [("began", f"{utc(peak.since)} UTC"), *lines_of_peak(peak)]
    if episode is not None and not coincides(episode, peak):
        lines.append(("earlier", f"{how_long(episode)} from {utc(episode.since)} UTC: {cause_of(episode)}"))
    elif episode is not None and not is_part_of(episode, peak):
        lines.append(("also", f"{how_long(episode)}: {cause_of(episode)}"))
    remedy = Remedy(
        "see the limits that it would need without raises",
        f"piriscale recommend --node {key[0]} --workload {key[1]}",
    )
    title = f"{key[1]} on {key[0]} {describe_peak(peak)}"
    return Answer(key, title, [*lines, *advise(remedy)], Bottleneck.MEMORY_LIMIT, remedy, episode, peak)


def _kill_answer(
    key: Key,
    overview: Overview | None,
    kill: WorkloadHealth,
    settings: Settings | None,
    missed: MissedRaise | None,
) -> Answer:
    """Explain an OOM kill that belongs to no episode. Releases before 0.5.0 name its limit only in their text."""
    episode = Episode.of_kill(kill, missed)
    _note_remedies_taken(episode, overview, settings)
    text = for_people(kill.attention) if kill.attention and not kill.oom_cause else episode.kills_in_words
    desired = overview.workloads[key].desired if overview and key in overview.workloads else None
    done = [("done", raised)] if desired and (raised := next_run(episode, desired.memory_limit)) else []
    lines = [("killed", text), ("cause", cause_of(episode)), *missed_raise_of(episode), *done, *advice_on(episode)]
    return Answer(key, headline(episode), lines, document_of(episode)["cause"], remedy_for(episode))


def _note_remedies_taken(episode: Episode, overview: Overview | None, settings: Settings | None) -> None:
    """Note what a person has done since the episode, so that it is not advised again."""
    key = (episode.node, episode.workload_id)
    if overview is not None and key in overview.demands:
        episode.needs_no_switch = frozenset((overview.demands[key].preallocation_target or Limits()).numbers)
    if overview is not None:
        episode.add_deployments(overview.measures)
        if (state := overview.workloads.get(key)) and state.policy and state.policy.untouchable:
            episode.needs_no_switch = frozenset(ROOMS)
            # The agent may lack the model that has this label. Only a switched-off workload is never diagnosed.
            episode.switched_off |= not episode.findings and not episode.raised
    if settings is None:
        return
    pauses = kept_pauses(settings)
    if overview is None:  # a pause may use a stable name, so any on its node may be its own
        on_node = Pause(True, episode.node)
        episode.pause_ended = pauses is not None and not any(one.paused and one.meets(on_node) for one in pauses)
        return
    if pauses is not None:
        overview.pauses_are(pauses)
    episode.pause_ended = overview.pauses_known and overview.pause_of(key) is None
    episode.lenders += [
        name
        for (node, name), state in overview.workloads.items()
        if node == episode.node and policy_for(settings, name, state.policy).lend
    ]


def show(found: Answer, screen: Console) -> None:
    """Print an answer. What is to be pasted stays one line."""
    screen.print(found.headline, style="bold")
    for label, text in found.lines:
        parts = [printable(text)]
        if label and screen.is_terminal:
            parts = wrap(parts[0], max(INDENT, screen.width - INDENT), break_on_hyphens=False)
        style = {"cause": "bold yellow", "": "cyan"}.get(label, "")
        body = f"\n{' ' * INDENT}".join(parts)
        screen.print(Text.assemble((f"  {label}".ljust(INDENT), "dim"), (body, style)), soft_wrap=True)


def _present(settings: Settings, workload: str) -> Overview | None:
    """The present picture; None: there is no broker, but a history. Raises CliError if there is neither."""
    try:
        with Session(
            settings.broker, (*subscriptions_to(*RETAINED), *subscriptions_to(ContainerMetrics, qos=0))
        ) as session:
            overview = session.overview()
            samples = session.until(time.monotonic() + MEASURED_WITHIN_S)
            while _awaits_sample(overview, workload) and (sample := next(samples, None)) is not None:
                overview.update(sample.decoded, now_ms())
            return overview
    except CliError as error:
        if not read_file(settings.history_file, lambda: True):
            raise CliError(f"{error}. And {no_history(settings.history_file)}", error.code) from error
        remark(f"the broker is not reached, so this is from {settings.history_file} alone")
        return None


def _awaits_sample(overview: Overview, name: str) -> bool:
    """Whether the kernel's evidence is still to come. An open episode has its own."""
    keys = {(node, overview.measures.name_of(node, name)) for node in overview.nodes} - overview.degraded.keys()
    return any(isinstance(overview.measures.uses.get(key), ContainerReport) for key in keys)


def _find(name: str, node: str | None, overview: Overview | None, path: Path | None, settings: Settings) -> Key:
    """The workload that a name means: a present one, else one of the history. Raises CliError."""
    known: set[Key] = set()
    if overview is not None:
        known = {*overview.workloads, *overview.degraded}
        if found := _on_node([key for key in known if key[1] == overview.measures.name_of(key[0], name)], node):
            return found
    past = read_file(path, lambda: read_workloads(path)) if path else None
    if past is None and overview is None:
        raise CliError(no_history(settings.history_file))
    known.update(past or ())
    if found := _on_node([key for key in known if key[1] == name], node):
        return found
    if overview is None and path and (lack := incomplete(path)):
        raise CliError(lack)
    raise _not_found(name, node, known, has_broker=overview is not None)


def _not_found(name: str, node: str | None, known: Collection[Key], *, has_broker: bool) -> CliError:
    names = sorted({key[1] for key in known if node in (None, key[0])})
    near = [one for one in names if name in one] or get_close_matches(name, names) or names
    problem = (
        "is no known workload" if has_broker else "has no episode: it was in time, or lacked threshold or samples"
    )
    return CliError(
        listed(f"{name!r}{f' on {node!r}' if node else ''} {problem}", f"try {some_of(near)}" if near else "")
    )


def _on_node(keys: Collection[Key], node: str | None) -> Key | None:
    found = sorted(key for key in keys if node in (None, key[0]))
    if len(found) > 1:
        raise UsageError(f"which node? --node is one of {', '.join(key[0] for key in found)}")
    return found[0] if found else None
