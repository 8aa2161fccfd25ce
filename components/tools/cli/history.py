"""`history`: how scalings ended and what was decided, read from the components' databases on this machine."""

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, Any, Final, TypeVar

import typer
from pydantic import BaseModel
from rich.text import Text

from components.action_controller.journal import read_endings
from components.common.storage import StorageError, read_rows
from components.policy_manager.messages import action_id_of
from components.tools.cli.assembly import database_of
from components.tools.cli.errors import CliError
from components.tools.cli.journals import as_kept
from components.tools.cli.options import Configured, Json, Needs, Scope
from components.tools.cli.screen import console, show_table, styled
from components.tools.overview.relief import changed, result_of
from components.tools.overview.words import joined, listed
from schemas.enums import CauseType, EventOutcome
from schemas.limits import Limits
from schemas.performance import PerfEffect, PerfOutcome
from schemas.scaling import ScalingStatus
from schemas.topics import Role
from schemas.wording import describe, for_people

T = TypeVar("T")

_DECISIONS: Final = (
    "SELECT decided_ms, outcome, effect FROM event WHERE outcome IS NOT NULL"
    " AND (? IS NULL OR json_extract(outcome, '$.node') = ?)"
    " AND (? IS NULL OR json_extract(outcome, '$.workload_id') = ?) ORDER BY rowid DESC LIMIT ?"
)
_EFFECTS: Final = "SELECT effect FROM event WHERE effect IS NOT NULL ORDER BY rowid DESC LIMIT ?"
_EVENT: Final = "SELECT event_id FROM event WHERE event_id = ?"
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
    asked_by: str = ""
    more: dict[str, Any] = field(default_factory=dict)
    """Further fields for scripts."""

    @property
    def needs(self) -> bool:
        """Whether it was not done, or did not help."""
        done = self.end.outcome == EventOutcome.COMPLETED
        idle = self.end.outcome == EventOutcome.NOT_REQUIRED and self.end.reason is None
        return not (done or idle) or (self.effect is not None and not self.effect.helped)

    def row(self, times: int = 1) -> tuple[str | Text, ...]:
        """For people."""
        end, at = self.end, f"{datetime.fromtimestamp(self.at_ms / 1000, UTC):%Y-%m-%d %H:%M:%S}"
        remark = " (dry run)" if getattr(end, "dry_run", False) else f" ({times} ×)" if times > 1 else ""
        outcome = Text(f"{end.outcome}{remark}", styled(str(end.outcome)))
        why = listed(for_people(joined(end.reason, end.message)), result_of(self.effect))
        return at, end.node, end.workload_id, outcome, self.limits, why, self.asked_by

    def document(self) -> dict[str, Any]:
        """For scripts."""
        effect = {"effect": _plain(self.effect)} if self.effect else {}
        return {"at_ms": self.at_ms, **_plain(self.end), **self.more, **effect}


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
    decisions = _read(manager, lambda: _decisions(manager, selection))
    if scalings is None and decisions is None:
        raise CliError(
            f"neither action_controller nor policy_manager keeps its journal here ({controller}, {manager}); "
            "run this on their machine as their user (sudo), or name their `database` in the configuration"
        )
    if as_json:
        parts = {"actions": scalings, "decisions": decisions}  # null where the journal is not here
        print(json.dumps(parts, default=Entry.document))
        return
    _show("scalings", "ENDED", scalings, Role.ACTION_CONTROLLER, "nothing was scaled")
    _show("performance events", "DECIDED", decisions, Role.POLICY_MANAGER, "no performance event came")


def _show(title: str, when: str, found: Sequence[Entry] | None, whose: Role, none: str) -> None:
    """A decision that repeats for a workload is one row: the latest, with a count."""
    same: dict[object, list[Entry]] = {}
    for one in found or ():
        key = (one.end.node, one.end.workload_id, one.end.action_id, one.end.reason, result_of(one.effect))
        same.setdefault(key, []).append(one)
    heads = (f"{when} (UTC)", "NODE", "WORKLOAD", "OUTCOME", "LIMITS", "HELPED, OR WHY NOT", "ASKED BY")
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
    rows = (PerfEffect.model_validate_json(str(row[0])) for row in read_rows(manager, _EFFECTS, LIMIT_MAX))
    return {effect.action_id: effect for effect in rows}


def _decisions(manager: Path, selection: Selection) -> list[Entry]:
    """What became of the latest performance events."""
    names = (selection.node, selection.node, selection.workload, selection.workload)
    found = []
    for decided_ms, outcome, effect in read_rows(manager, _DECISIONS, *names, selection.rows):
        helped = PerfEffect.model_validate_json(str(effect)) if effect else None
        found.append(Entry(int(str(decided_ms)), PerfOutcome.model_validate_json(str(outcome)), helped))
    return selection.apply(found)


def _scalings(
    path: Path, selection: Selection, manager: Path, effects: Mapping[str, PerfEffect] | None
) -> list[Entry]:
    """The latest endings. If an action does not name the limits before it, the previous ending does."""
    latest: dict[tuple[str, str], Limits] = {}
    found = []
    for ending in reversed(read_endings(path, selection.rows, selection.node, selection.workload)):
        final, action = ending.final, ending.action
        before = action.current or latest.get((final.node, final.workload_id)) or Limits()
        before = before.only(action.target.by_name)
        limits = f"asked {describe(action.target)}"
        if final.actual is not None:
            latest[final.node, final.workload_id] = final.actual
            stays = f"stays {describe(final.actual.only(action.target.by_name))}"
            limits = changed(before, final.actual, action.target) or stays
        more: dict[str, Any] = {} if before.empty else {"before": _plain(before)}
        event_id, warning = final.cause.event_id, None
        if event_id is not None and final.cause.type is CauseType.PERF and effects is not None:
            ours = final.action_id.startswith(action_id_of(event_id))
            more["event_known"] = ours and bool(read_rows(manager, _EVENT, event_id))
            warning = None if more["event_known"] else f"not from PolicyManager, though it names event {event_id}"
        asked_by = listed(joined(final.cause.type, final.asked_by), warning)
        effect = effects.get(final.action_id) if effects else None
        found.append(Entry(ending.at_ms, final, effect, limits, asked_by, more))
    return selection.apply(found[::-1])


def _plain(message: BaseModel) -> dict[str, Any]:
    return message.model_dump(mode="json", exclude_none=True)
