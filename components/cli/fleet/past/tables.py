"""Prints what has happened in a fleet, as a table or as JSON."""

import json
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from rich.text import Text

from components.cli.errors import CliError
from components.cli.fleet.exclusions import LeftOut
from components.cli.fleet.images import distinct_names
from components.cli.fleet.past.changes import Comparison, ReleaseChange, compared
from components.cli.fleet.past.reading import summaries
from components.cli.fleet.past.rows import Count, FleetHistory, HistoryRow, Wanted
from components.cli.fleet.past.summary import Incident
from components.cli.fleet.reporting import report_left_out
from components.cli.fleet.wording import HOUR_S, counted
from components.cli.screen import STYLE_OF_LEVEL, page, remark, show_table
from components.sizing.advice import ENOUGH_S
from components.views.words.diagnoses import some_of
from components.views.words.events import Level
from components.views.words.quantities import lasting, listed
from schemas.limits import ROOMS

_HEADS: Final = ("WORKLOAD", "IMAGE", "VEHICLES", "HOURS", "KILLS/H", "CRASHES/H", "LATE/H", "NEED")
_CHANGES: Final[frozendict[str, tuple[str, str]]] = frozendict(
    {
        Incident.KILL: ("more kills", "fewer kills"),
        Incident.CRASH: ("more crashes", "fewer crashes"),
        Incident.LATE: ("more lateness", "less lateness"),
        "cpu_limit": ("more CPU", "less CPU"),
        "memory_limit": ("more memory", "less memory"),
    }
)
_VERBS: Final = frozendict({Incident.KILL: "killed", Incident.CRASH: "crashed", Incident.LATE: "late"})
_CAUSES: Final = frozendict(
    {
        "CPU_LIMIT": "at its CPU limit",
        "MEMORY_LIMIT": "at its memory limit",
        "PAGE_CACHE": "rereading its files",
        "NEIGHBOURS": "behind its neighbours",
        "OUTSIDE_LOAD": "behind load outside containers",
        "PARENT_LIMIT": "at the limit of its pod, unit or slice",
        "NODE_FULL": "on a full node",
        "NODE_MEMORY": "on a node without memory",
        "NO_ROOM": "without room for a raise",
        "MAXIMUM": "at its maximum",
        "HARDWARE": "at the limit of its processors",
        "THREADS": "with all its threads busy",
        "DISK": "waiting for a disk",
        "DEPENDENCY": "waiting for a dependency",
        "PAUSED": "while scaling was paused",
        "OBSERVING": "while it was only observed",
        "NONE": "without a shortage",
        "LEAK": "likely by a leak",
        "OUTAGE": "while the agent was away",
        "WATCHER_DOWN": "while the watcher was down",
        "KILLED_AT_START": "at its start",
        "KILLED_BEFORE_RAISE": "before a raise came",
        "MAY_HANG": "perhaps hanging",
        "COLLECTOR": "collecting garbage",
        "NOT_RECORDED": "without a recorded cause",
        "RESTORE_TOO_LARGE": "in a restore that lacked memory",
        "RESTORE": "in a restore",
        "FULL_SHM": "with a full /dev/shm",
        "HEAP": "likely with a full heap",
        "HEAP_OR_ERROR": "with a full heap or another error",
        "SIGNAL": "by a signal",
        "ERROR": "with an error",
    }
)


def show_fleet_history(
    paths: Sequence[Path], wanted: Wanted, left_out: LeftOut, *, needs: bool, as_json: bool
) -> None:
    """Read the vehicles, and print a row for each workload and image. Raises CliError.

    With `needs`, only the workloads are shown that had an incident or have clearly changed.
    """
    history = FleetHistory(wanted, left_out)
    for vehicle, summary in summaries(paths, left_out):
        history.add(vehicle, summary)
    report_left_out(left_out)
    if not history.vehicles:
        raise CliError("no vehicle has a history that can be read")
    if wanted.is_period:
        remark("in a fleet, --since and --until select whole days in UTC")
    if history.full.number:
        remark(f"the rates may be wrong, because the history of {history.full} is full; raise [history] max_size")
    workloads = [[*compared(rows)] for rows in history.workloads]
    if needs:
        workloads = [images for images in workloads if any(map(_is_notable, images))]
    if as_json:
        rows = [_document(comparison) for images in workloads for comparison in images]
        print(json.dumps({"vehicles": history.vehicles, "workloads": rows, "refused": left_out.refused}))
        return
    cells = [*_cells(images) for images in workloads]
    show_table(page(), "", (*_HEADS, "NOTE", "WHAT HAPPENED"), cells, none="no such workload was recorded")
    print(f"from {counted(history.vehicles, 'vehicle')}; NEED is that of the median vehicle")


def _is_notable(comparison: Comparison) -> bool:
    return bool(comparison.changes) or any(count.number for count in comparison.row.counts.values())


def _cells(images: Sequence[Comparison]) -> Iterator[Sequence[str | Text]]:
    names = distinct_names([comparison.row for comparison in images])
    for number, (row, _, changes) in enumerate(images):
        styles = {change.what: _style(change) for change in changes}
        rates = (Text(_rate(row.per_hour(incident)), styles.get(incident, "")) for incident in Incident)
        needs = (
            Text(kind.words(need), styles.get(limit, ""))
            for limit, kind in ROOMS.items()
            if (need := row.need(limit))
        )
        incidents = (_in_words(row, incident) for incident in Incident)
        yield (
            row.name,
            names[number] or "not recorded",
            f"{row.vehicles:,}",
            f"{row.seconds / HOUR_S:,.1f}",
            *rates,
            Text(", ").join(needs),
            _changes_in_words(changes, names[number - 1]),
            listed(*incidents, *_doubts(row)),
        )


def _style(change: ReleaseChange) -> str:
    return STYLE_OF_LEVEL[Level.BAD if change.is_worse else Level.GOOD]


def _rate(per_hour: float | None) -> str:
    """Write a rate with two digits and without an exponent. A rare incident must not look like none."""
    if per_hour is None:
        return "–"
    rounded = float(f"{per_hour:.2g}")
    return f"{rounded:,.8f}".rstrip("0").rstrip(".")


def _changes_in_words(changes: Sequence[ReleaseChange], before: str) -> Text:
    if not changes:
        return Text()
    parts = []
    for change in changes:
        worse, better = _CHANGES[change.what]
        parts.append(Text(f"▲ {worse}" if change.is_worse else f"▼ {better}", _style(change)))
    return Text.assemble(Text(", ").join(parts), f" than {before}")


def _in_words(row: HistoryRow, incident: Incident) -> str:
    """Return a text such as "killed 12 times (9 at its maximum, 3 likely by a leak), most in vehicle-7 (8)"."""
    count = row.counts[incident]
    if not count.number:
        return ""
    times = "once" if count.number == 1 else f"{count.number:,} times"
    if incident is Incident.LATE and row.late_ms:
        times += f" for {lasting(row.late_ms)}"
    causes = [(_CAUSES.get(code, code), number) for code, number in count.commonest_first]
    why = causes[0][0] if len(causes) == 1 else f"({some_of([f'{number:,} {words}' for words, number in causes])})"
    if count.in_worst_vehicle == count.number:
        return f"{_VERBS[incident]} {times} {why}, in {count.worst_vehicle}"
    return f"{_VERBS[incident]} {times} {why}, most in {count.worst_vehicle} ({count.in_worst_vehicle:,})"


def _doubts(row: HistoryRow) -> Iterator[str]:
    if row.estimated_in.number:
        yield f"its hours in {row.estimated_in} are estimated, so its rates may be too low"
    if row.lacks_hours:
        yield "its hours on these days were not recorded"
    elif row.seconds < ENOUGH_S:
        yield "too little data"


def _document(comparison: Comparison) -> dict[str, object]:
    row, before, changes = comparison
    incidents = {incident.value: _count(row.counts[incident], row.per_hour(incident)) for incident in Incident}
    incidents[Incident.LATE] |= {"late_ms": row.late_ms, "share": row.late_share}
    return {
        "name": row.name,
        "image_id": row.image_id,
        "image_names": sorted(row.image_names),
        "vehicles": row.vehicles,
        "observed_s": row.seconds,
        "estimated_s": row.estimated_s,
        **incidents,
        "median_need": {limit: need for limit in ROOMS if (need := row.need(limit))},
        "compared_with": before.image_id if before else None,
        "changes": {change.what: "more" if change.is_worse else "less" for change in changes},
    }


def _count(count: Count, per_hour: float | None) -> dict[str, object]:
    return {
        "number": count.number,
        "per_hour": per_hour,
        "causes": dict(count.commonest_first),
        "worst_vehicle": count.worst_vehicle,
        "in_worst_vehicle": count.in_worst_vehicle,
    }
