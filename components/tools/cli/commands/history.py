"""`history`: how scalings ended and what was decided, as tables or as JSON."""

import json
from collections.abc import Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Annotated, Any, Final

import typer
from pydantic import BaseModel
from rich.text import Text

from components.common.database.storage import StorageError
from components.common.measurement.memory_peaks import MemoryPeak
from components.common.settings import Settings
from components.tools.cli.bundles.copies import Data
from components.tools.cli.data_folder import as_kept
from components.tools.cli.errors import CliError
from components.tools.cli.options import Configured, Json, Needs, OneWorkload, Scope, one_workload
from components.tools.cli.past import HistoryFile, Notice, Since, Until, no_history, read_file
from components.tools.cli.screen import console, remark, show_table, styled
from components.tools.episodes.explanation import (
    describe_cause,
    document_of,
    how_long,
    raises_of,
    sparkline,
    utc,
    verdict_of,
)
from components.tools.episodes.missed import caught_up, databases_of
from components.tools.episodes.peaks import beside_peaks, describe_peak, duration_of
from components.tools.episodes.store import Filter, read_dropped
from components.tools.overview.actions import Action
from components.tools.overview.cause import cause_of
from components.tools.overview.decisions import name_of_cause, proposal_of, refusal_of, result_of, why_of
from components.tools.overview.episode import Episode
from components.tools.overview.kills import ListedKill, describe_kills
from components.tools.overview.steps import name_of_outcome
from components.tools.overview.words import describe_indicators, joined, listed
from schemas.enums import CauseType, EventOutcome, Reason
from schemas.performance import PerfEffect, PerfOutcome
from schemas.scaling import OURS, ScalingStatus
from schemas.wording import for_people

LIMIT: Final = 20
LIMIT_SINCE: Final = 200
LIMIT_MAX: Final = 10_000

_Row = tuple[Any, ...]
"""A time, a node, a workload, and further cells."""


@dataclass(frozen=True)
class Entry:
    """One scaling, or what was decided about one performance event."""

    at_ms: int
    end: ScalingStatus | PerfOutcome
    effect: PerfEffect | None
    limits: str = ""
    why: str = ""
    """Why its sender asked for it."""
    asked_by: str = ""
    observed: bool = False
    """Whether it is an automatic decision that was only shown."""
    more: dict[str, Any] = field(default_factory=dict)
    """Further fields for scripts."""

    @property
    def needs(self) -> bool:
        """Whether it was not done, or did not help."""
        done = self.end.outcome == EventOutcome.COMPLETED
        idle = self.end.outcome == EventOutcome.NOT_REQUIRED and self.end.reason is None
        in_vain = self.effect is not None and self.effect.is_app_metric and self.effect.judged.in_vain
        return not (done or idle or self.end.reason is Reason.SUPERSEDED) or in_vain or self.observed

    def row(self, times: int = 1) -> _Row:
        """For people."""
        end, count = self.end, f" ({times} ×)" if times > 1 else ""
        about = (self.at_ms, end.node, end.workload_id)
        if self.observed:
            but = f"but {refusal_of(end)}" if end.outcome == EventOutcome.REJECTED else ""
            return *about, Text(f"observed{count}", "cyan"), "", listed(self.why, but), self.asked_by
        suffix = " (dry run)" if getattr(end, "dry_run", False) else count
        word = name_of_outcome(str(end.outcome), end.reason)
        outcome = Text(f"{word}{suffix}", styled(word))
        if end.outcome == EventOutcome.NOT_REQUIRED:
            outcome = Text(f"{'gave up' if end.reason is Reason.NO_EFFECT else 'not scaled'}{suffix}", "yellow")
        return (
            *about,
            outcome,
            self.limits,
            listed(self.why, refusal_of(end), result_of(self.effect)),
            self.asked_by,
        )

    def document(self) -> dict[str, Any]:
        """For scripts."""
        effect = {"effect": _plain(self.effect)} if self.effect else {}
        return {"at_ms": self.at_ms, **_plain(self.end), **self.more, **effect}


def history(
    settings: Configured,
    name: OneWorkload = None,
    *,
    limit: Annotated[
        int | None, typer.Option(min=1, max=LIMIT_MAX, help="How many of the latest: 20, and 200 with --since.")
    ] = None,
    node: Scope = None,
    workload: Scope = None,
    needs: Needs = False,
    as_json: Json = False,
    since: Since = None,
    until: Until = None,
    episodes: Annotated[bool, typer.Option("--episodes", help="Only lateness and memory peaks.")] = False,
    data: Data = None,
) -> None:
    """Show how scalings ended, and whether they helped.

    It covers seven days by default. It reads the data folder, so run it on the components' machine, or on a copy.
    """
    workload = one_workload(name, workload)
    limit = limit or (LIMIT if since is None else LIMIT_SINCE)
    wanted = Filter(limit=limit, node=node, workload=workload, needs=needs, since_ms=since or 0, until_ms=until)
    settings = as_kept(settings, data)
    file = HistoryFile(settings.history_file, is_copy=data is not None)
    if lack := file.incomplete():
        remark(lack)
    parts = {} if episodes else _entries(settings, wanted)
    if peaks := file.peaks(wanted):
        parts["peaks"] = peaks
    if not episodes and (kills := file.each_kill(wanted)):
        parts["kills"] = kills
    if episodes or since is not None or until is not None:
        found = file.episodes(wanted)
        if found is None and episodes:
            raise CliError(no_history(settings.history_file))
        parts["episodes"] = found
        if any(len(part or ()) == limit for part in parts.values()):
            remark(f"these are the latest {limit}; --limit, --until or --workload show others")
        for kind, number, until_ms in read_file(file.path, lambda path: read_dropped(path, wanted.since_ms)) or ():
            remark(f"{number} {kind}s up to {utc(until_ms)} UTC were dropped to keep within [history] max_size")
    if as_json:
        print(json.dumps(parts, default=_document))
    else:
        _show_parts(parts)


def _document(one: Episode | MemoryPeak | ListedKill | Entry | Notice) -> dict[str, Any]:
    if isinstance(one, Episode):
        return document_of(one)
    return one.document() if isinstance(one, Entry) else _plain(one)


def _show_parts(parts: Mapping[str, Any]) -> None:
    if kills := parts.get("kills"):
        _table("OOM kills", ("AT", "WHAT"), map(_kill_row, kills))
    if peaks := parts.get("peaks", ()):
        rows = ((one.since, one.node, one.workload_id, describe_peak(one), duration_of(one)) for one in peaks)
        _table("memory peaks", ("BEGAN", "WHAT", "LASTED"), rows)
    if parts.get("episodes") is not None and ((others := beside_peaks(parts["episodes"], peaks)) or not peaks):
        heads = ("BEGAN", "WAS", "WORST", "CAUSE", "RAISED", "VERDICT", "CHART")
        _table("episodes", heads, map(_episode_row, others), none="no episode was recorded")
    if "actions" in parts:
        _show_entries(parts["actions"], parts["decisions"])
    if notices := parts.get("notices"):
        told = ((one.at_ms, one.node or "", one.workload_id or "", for_people(one.message)) for one in notices)
        _table("other events", ("AT", "WHAT"), told)


def _table(title: str, heads: Sequence[str], rows: Iterable[_Row], none: str = "") -> None:
    """`heads` are those of the time, and of the cells after the workload."""
    cells = [(utc(at_ms), *more) for at_ms, *more in rows]
    show_table(console(), title, (f"{heads[0]} (UTC)", "NODE", "WORKLOAD", *heads[1:]), cells, none=none)


def _kill_row(kill: ListedKill) -> _Row:
    text = describe_kills(kill.number, kill.cause, kill.limit, likely=bool(kill.likely))
    return kill.at, kill.node, kill.workload_id, text


def _episode_row(one: Episode) -> _Row:
    worst, cause = describe_indicators([one.worst] if one.worst else []), describe_cause(one, cause_of(one))
    cells = (how_long(one), worst, cause, raises_of(one), verdict_of(one), sparkline(one))
    return one.since, one.node, one.workload_id, *cells


def _entries(settings: Settings, wanted: Filter) -> dict[str, Any]:
    """The scalings, decisions and notices. With `needs`, some entries prove harmless, so more are read."""
    read = replace(wanted, limit=LIMIT_MAX) if wanted.needs else wanted
    with (
        CliError.instead_of(StorageError),
        caught_up(settings.history_file, databases_of(settings)) as (path, problems),
    ):
        for problem in problems:
            remark(f"what happened while no history was recorded may be missing: {problem}")
        file = HistoryFile(path)
        if (scalings := file.scalings(read)) is None:
            raise CliError(no_history(settings.history_file))
        outcomes = file.decisions(read)
        ends: list[ScalingStatus | PerfOutcome] = [
            *(one.status for one in scalings),
            *(one.outcome for one in outcomes),
        ]
        effects = file.effects({one.action_id for one in ends if one.action_id})
        decided = file.decided({one.status.cause.event_id or "" for one in scalings})
        notices = [] if wanted.needs else file.notices(wanted)
    by_event = {effect.event_id: effect for effect in effects.values()}
    actions = [_entry_of(one, effects.get(one.status.action_id), decided) for one in scalings]
    decisions = [
        Entry(at_ms, one, by_event.get(one.event_id), why=proposal_of(one), observed=bool(proposal_of(one)))
        for at_ms, one in outcomes
    ]
    parts = {"actions": _selected(actions, wanted), "decisions": _selected(decisions, wanted)}
    return parts | ({"notices": notices} if notices else {})


def _selected(found: list[Entry], wanted: Filter) -> list[Entry]:
    return [one for one in found if one.needs or not wanted.needs][: wanted.limit]


def _show_entries(scalings: list[Entry], decisions: list[Entry]) -> None:
    """A decision that led to a scaling is shown only as that scaling, and a recovery is not shown at all."""
    observed = {(one.end.node, one.end.workload_id) for one in scalings if one.observed}

    def is_shown_elsewhere(one: Entry) -> bool:
        if one.observed:
            return (one.end.node, one.end.workload_id) in observed
        return bool(one.end.action_id) or not one.needs

    _show("scalings", "ENDED", scalings)
    if rest := [one for one in decisions if not is_shown_elsewhere(one)]:
        _show("other decisions", "DECIDED", rest)


def _show(title: str, when: str, found: Sequence[Entry]) -> None:
    """A decision that repeats for a workload is one row: the latest, with a count."""
    same: dict[object, list[Entry]] = {}
    for one in found:
        key = (one.end.node, one.end.workload_id, one.end.action_id, one.end.reason, result_of(one.effect))
        same.setdefault((key, one.observed), []).append(one)
    rows = (group[0].row(len(group)) for group in same.values())
    _table(title, (when, "OUTCOME", "LIMITS", "WHY, AND DID IT HELP", "ASKED BY"), rows, "no scaling was recorded")


def _is_event_known(final: ScalingStatus, decided: Container[str]) -> bool | None:
    """Whether PolicyManager made an action that claims to answer an event; None: no claim, or no evidence."""
    if final.cause.type is not CauseType.PERF or not final.cause.event_id:
        return None
    return final.action_id.startswith(OURS) and (final.cause.event_id in decided or None)


def _entry_of(action: Action, effect: PerfEffect | None, decided: Container[str]) -> Entry:
    final = action.status
    is_event_known = _is_event_known(final, decided)
    more = {"before": None if action.before.empty else _plain(action.before), "event_known": is_event_known}
    warning = f"not from PolicyManager, though it names event {final.cause.event_id}" * (is_event_known is False)
    return Entry(
        action.began_ms,
        final,
        None if final.dry_run else effect,
        limits=action.summary,
        why=action.proposal or why_of(final.cause),
        asked_by=listed(joined(name_of_cause(final.cause), final.asked_by), warning),
        observed=bool(action.proposal),
        more={name: value for name, value in more.items() if value is not None},
    )


def _plain(message: BaseModel) -> dict[str, Any]:
    return message.model_dump(mode="json", exclude_none=True)
