"""`history`: how scalings ended and what was decided, read from the components' databases on this machine."""

import json
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, Any, Final, TypeVar

import typer
from pydantic import BaseModel
from rich.text import Text

from components.action_controller.journal import Ending, read_endings
from components.common.storage import StorageError, read_rows
from components.tools.cli.assembly import database_of
from components.tools.cli.errors import CliError
from components.tools.cli.journals import as_kept
from components.tools.cli.options import Configured, Json, Needs, Scope
from components.tools.cli.screen import console, show_table, styled
from components.tools.overview.decisions import (
    changed,
    for_whom,
    is_observed,
    proposal_of,
    result_of,
    why_of,
    would,
)
from components.tools.overview.words import joined, listed
from schemas.enums import CauseType, EventOutcome
from schemas.limits import Limits
from schemas.performance import USE_METRICS, PerfEffect, PerfOutcome
from schemas.scaling import OURS, ScalingStatus
from schemas.topics import Role
from schemas.wording import describe, for_people

T = TypeVar("T")

_DECISIONS: Final = (
    "SELECT decided_ms, outcome, event_id FROM event WHERE outcome IS NOT NULL"
    " AND (? IS NULL OR json_extract(outcome, '$.node') = ?)"
    " AND (? IS NULL OR json_extract(outcome, '$.workload_id') = ?) ORDER BY rowid DESC LIMIT ?"
)
_EFFECTS: Final = "SELECT effect FROM event WHERE effect IS NOT NULL ORDER BY rowid DESC LIMIT ?"
_EVENT: Final = "SELECT event_id FROM event WHERE event_id = ?"
_NOTICES: Final = (
    "SELECT at_ms, node, workload, message FROM notice"
    " WHERE ifnull(node = ?, 1) AND ifnull(workload = ?, 1) ORDER BY rowid DESC LIMIT ?"
)
_HAS_COLUMN: Final = "SELECT 1 FROM pragma_table_info(?) WHERE name = ?"
LIMIT_MAX: Final = 10_000
"""The most rows that are read from a journal."""


@dataclass(frozen=True, kw_only=True)
class Selection:
    """What to show."""

    limit: int
    node: str | None = None
    workload: str | None = None
    needs: bool = False
    """Only what was not done, or did not help."""

    @property
    def rows(self) -> int:
        """How many rows to read."""
        return LIMIT_MAX if self.needs else self.limit

    def apply(self, found: list["Entry"]) -> list["Entry"]:
        """The selected entries."""
        return [one for one in found if one.needs or not self.needs][: self.limit]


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
        in_vain = self.effect is not None and self.effect.metric not in USE_METRICS and not self.effect.helped
        return not (done or idle) or in_vain or self.observed

    def row(self, times: int = 1) -> tuple[str | Text, ...]:
        """For people."""
        end, at = self.end, _time(self.at_ms)
        count = f" ({times} ×)" if times > 1 else ""
        refusal = for_people(joined(end.reason, end.message))
        if self.observed:
            but = f"but {refusal}" if end.outcome == EventOutcome.REJECTED else ""
            return (
                at,
                end.node,
                end.workload_id,
                Text(f"observed{count}", "cyan"),
                "",
                listed(self.why, but),
                self.asked_by,
            )
        remark = " (dry run)" if getattr(end, "dry_run", False) else count
        outcome = Text(f"{end.outcome}{remark}", styled(str(end.outcome)))
        why = listed(self.why, refusal, result_of(self.effect))
        return at, end.node, end.workload_id, outcome, self.limits, why, self.asked_by

    def document(self) -> dict[str, Any]:
        """For scripts."""
        effect = {"effect": _plain(self.effect)} if self.effect else {}
        return {"at_ms": self.at_ms, **_plain(self.end), **self.more, **effect}


@dataclass(frozen=True)
class Notice:
    """A change that was no scaling, such as a pause that ended because its topic was deleted."""

    at_ms: int
    node: str | None
    workload: str | None
    message: str

    def document(self) -> dict[str, Any]:
        """For scripts."""
        fields = {"at_ms": self.at_ms, "node": self.node, "workload_id": self.workload, "message": self.message}
        return {name: value for name, value in fields.items() if value is not None}


def history(
    settings: Configured,
    limit: Annotated[int, typer.Option(min=1, max=LIMIT_MAX, help="How many of the latest.")] = 20,
    node: Scope = None,
    workload: Scope = None,
    needs: Needs = False,
    as_json: Json = False,
) -> None:
    """Show how scalings ended, and whether they helped.

    It covers the last day. It reads the components' databases, so run it on their machine.
    """
    selection = Selection(limit=limit, node=node, workload=workload, needs=needs)
    settings = as_kept(settings)
    controller, manager = database_of(Role.ACTION_CONTROLLER, settings), database_of(Role.POLICY_MANAGER, settings)
    effects = _read(manager, lambda: _effects(manager))
    scalings = _read(controller, lambda: _scalings(controller, selection, manager, effects))
    decisions = _read(manager, lambda: _decisions(manager, selection, effects or {}))
    if scalings is None and decisions is None:
        raise CliError(
            f"neither action_controller nor policy_manager keeps its journal here ({controller}, {manager}); "
            "run this on their machine as their user (sudo), or name their `database` in the configuration"
        )
    notices = _notices((controller, manager, database_of(Role.RESOURCE_MANAGER, settings)), selection)
    if as_json:
        parts = {"actions": scalings, "decisions": decisions}  # null where the journal is not here
        print(json.dumps(parts | ({"notices": notices} if notices else {}), default=lambda one: one.document()))
        return
    told = {(one.end.node, one.end.workload_id) for one in scalings or () if one.observed}
    _show("scalings", "ENDED", scalings, Role.ACTION_CONTROLLER, "nothing was scaled")
    rest = decisions and [
        one for one in decisions if not (one.observed and (one.end.node, one.end.workload_id) in told)
    ]
    if rest or not decisions:
        _show("performance events", "DECIDED", rest, Role.POLICY_MANAGER, "no performance event came")
    if notices:
        rows = [(_time(one.at_ms), one.node or "", one.workload or "", for_people(one.message)) for one in notices]
        show_table(console(), "pauses, modes and releases", ("AT (UTC)", "NODE", "WORKLOAD", "WHAT"), rows)


def _show(title: str, when: str, found: Sequence[Entry] | None, whose: Role, none: str) -> None:
    """A decision that repeats for a workload is one row: the latest, with a count."""
    same: dict[object, list[Entry]] = {}
    for one in found or ():
        key = (
            one.end.node,
            one.end.workload_id,
            one.end.action_id,
            one.end.reason,
            result_of(one.effect),
            one.observed,
        )
        same.setdefault(key, []).append(one)
    heads = (f"{when} (UTC)", "NODE", "WORKLOAD", "OUTCOME", "LIMITS", "WHY, AND DID IT HELP", "ASKED BY")
    none = f"{whose} keeps no journal on this machine" if found is None else f"{none} in the last day"
    show_table(console(), title, heads, [group[0].row(len(group)) for group in same.values()], none=none)


def _read(path: Path, read: Callable[[], T]) -> T | None:
    """None when there is no such file here. Raises CliError when it cannot be read."""
    try:
        return read() if path.exists() else None
    except (StorageError, PermissionError) as error:
        raise CliError(str(error)) from error
    except ValueError as error:
        why = " ".join(str(error).split())
        raise CliError(f"{path}: a row is damaged, or was written by a newer version: {why}") from error


def _effects(manager: Path) -> dict[str, PerfEffect]:
    """Whether scalings helped, by action."""
    if not read_rows(manager, _HAS_COLUMN, "event", "effect"):
        return {}  # the first release's journal, which PolicyManager has not opened since
    rows = (PerfEffect.model_validate_json(str(row[0])) for row in read_rows(manager, _EFFECTS, LIMIT_MAX))
    return {effect.action_id: effect for effect in rows}


def _decisions(manager: Path, selection: Selection, effects: Mapping[str, PerfEffect]) -> list[Entry]:
    """What became of the latest performance events."""
    names = (selection.node, selection.node, selection.workload, selection.workload)
    by_event = {effect.event_id: effect for effect in effects.values()}
    found = []
    for decided_ms, body, event_id in read_rows(manager, _DECISIONS, *names, selection.rows):
        outcome = PerfOutcome.model_validate_json(str(body))
        effect, proposal = by_event.get(str(event_id)), proposal_of(outcome)
        found.append(Entry(int(str(decided_ms)), outcome, effect, why=proposal, observed=bool(proposal)))
    return selection.apply(found)


def _notices(paths: Sequence[Path], selection: Selection) -> list[Notice]:
    """The latest notices of all databases. One that cannot be read hides no scaling, and is told in one line."""
    found: list[Notice] = []
    for path in () if selection.needs else paths:
        try:
            if path.exists() and read_rows(path, _HAS_COLUMN, "notice", "message"):
                rows: Sequence[Any] = read_rows(
                    path, _NOTICES, selection.node, selection.workload, selection.limit
                )
                found += (Notice(*row) for row in rows)
        except (StorageError, PermissionError) as error:
            console(sys.stderr).print(f"piriscale: notices are left out: {error}", soft_wrap=True)
    return sorted(found, key=lambda one: -one.at_ms)[: selection.limit]


def _scalings(
    path: Path, selection: Selection, manager: Path, effects: Mapping[str, PerfEffect] | None
) -> list[Entry]:
    """The latest endings. If an action does not name the limits before it, the previous ending does."""
    latest: dict[tuple[str, str], Limits] = {}
    found = []
    for ending in reversed(read_endings(path, selection.rows, selection.node, selection.workload)):
        final, action = ending.final, ending.action
        before = _before(ending, latest.get((final.node, final.workload_id))).only(action.target.by_name)
        limits = f"asked {describe(action.target)}"
        if final.actual is not None and not final.dry_run:
            latest[final.node, final.workload_id] = final.actual
            stays = f"stays {describe(final.actual.only(action.target.by_name))}"
            limits = changed(before, final.actual, action.target) or stays
        more: dict[str, Any] = {} if before.empty else {"before": _plain(before)}
        event_id, warning = final.cause.event_id, None
        if event_id is not None and final.cause.type is CauseType.PERF and effects is not None:
            more["event_known"] = final.action_id.startswith(OURS) and bool(read_rows(manager, _EVENT, event_id))
            warning = None if more["event_known"] else f"not from PolicyManager, though it names event {event_id}"
        observed = is_observed(final)
        entry = Entry(
            ending.at_ms,
            final,
            effects.get(final.action_id) if effects and not final.dry_run else None,
            limits=for_whom(limits, final.cause),
            why=would(before, action.target, final.cause) if observed else why_of(final.cause),
            asked_by=listed(joined(final.cause.type, final.asked_by), warning),
            observed=observed,
            more=more,
        )
        found.append(entry)
    return selection.apply(found[::-1])


def _before(ending: Ending, previous: Limits | None) -> Limits:
    """The limits before an action. Before a correction they were not those that the previous ending left."""
    if ending.action.current is not None:
        return ending.action.current
    if ending.final.cause.type is CauseType.RECONCILE:
        return Limits()
    return (ending.final.actual if ending.final.dry_run else None) or previous or Limits()


def _time(epoch_ms: int) -> str:
    return f"{datetime.fromtimestamp(epoch_ms / 1000, UTC):%Y-%m-%d %H:%M:%S}"


def _plain(message: BaseModel) -> dict[str, Any]:
    return message.model_dump(mode="json", exclude_none=True)
