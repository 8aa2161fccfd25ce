"""`status`: the whole system at a glance, what needs attention first."""

import json
import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from rich.console import Console
from rich.padding import Padding
from rich.text import Text

from components.common.settings import Settings
from components.tools.cli.connection import Session, now_ms, subscriptions_to
from components.tools.cli.errors import EXIT_FAILURE, EXIT_OK
from components.tools.cli.journals import add_journals
from components.tools.cli.options import Configured, Json, Needs, Scope
from components.tools.cli.policies import show_policies
from components.tools.cli.screen import ROOM_HEADS, STYLE_OF_LEVEL, ago, console, printable, show_table, styled
from components.tools.overview.attention import Need, attention, grouped
from components.tools.overview.conditions import presence_of
from components.tools.overview.newest import Key
from components.tools.overview.overview import RETAINED, Overview
from components.tools.overview.rows import node_rows, workload_row
from components.tools.overview.sharing import share_of
from components.tools.overview.words import describe_pace, describe_threshold, in_order, joined
from schemas.limits import ROOMS
from schemas.metrics import ContainerMetrics
from schemas.operations import DeadLetter
from schemas.scaling import ScalingStatus
from schemas.wording import describe, for_people

ATTENTION_MAX: Final = 20
WORKLOADS_MAX: Final = 30
"""With more workloads, a terminal lists only those in need, unless a node or a workload is asked for."""
MEASURED_WITHIN_S: Final = 1.2
"""Agents measure every second, by default."""


@dataclass(frozen=True, kw_only=True)
class Selection:
    """Which part of the system to show."""

    node: str | None = None
    workload: str | None = None
    needs: bool = False
    """Only what needs attention, each thing by itself."""

    def has(self, node: str | None, workload: str | None = None) -> bool:
        """Whether this node and workload are selected."""
        return self.node in (None, node) and self.workload in (None, workload)


def status(
    settings: Configured, node: Scope = None, workload: Scope = None, needs: Needs = False, as_json: Json = False
) -> int:
    """Show what needs attention, and everything at a glance.

    Exit code 1 when something needs attention; with --json it is 0.
    """
    topics = subscriptions_to(*RETAINED, ScalingStatus, DeadLetter)
    with Session(settings.broker, (*topics, *subscriptions_to(ContainerMetrics, qos=0))) as session:
        overview = session.overview()
        measures = session.until(time.monotonic() + MEASURED_WITHIN_S)
        while overview.measures.unmeasured and (measured := next(measures, None)) is not None:
            overview.update(measured.decoded, now_ms())
    add_journals(overview, settings)
    if as_json:
        print(json.dumps(overview.document()), flush=True)
        return EXIT_OK
    selection = Selection(node=node, workload=workload, needs=needs)
    return EXIT_OK if show(overview, console(), settings, selection) else EXIT_FAILURE


def show(overview: Overview, screen: Console, settings: Settings, selection: Selection) -> bool:
    """Print what needs attention first, then everything in tables. Returns whether the selected part is well."""
    wrong = [need for need in attention(overview, now_ms()) if selection.has(need.node, need.workload)]
    verdict = f"✗ {len(wrong)} {'things need' if len(wrong) > 1 else 'thing needs'} attention"
    screen.print(verdict if wrong else "✓ all is well", style="bold red" if wrong else "bold green")
    _needs(wrong if selection.needs else grouped(wrong)[:ATTENTION_MAX], len(wrong), screen)
    brief = screen.is_terminal and selection == Selection() and len(overview.workloads) > WORKLOADS_MAX
    listed = {(need.node, need.workload) for need in wrong} if selection.needs or brief else overview.workloads
    keys = in_order(key for key in overview.workloads if selection.has(*key) and key in listed)
    if not selection.needs and selection.workload is None:
        _nodes(overview, screen, selection)
    if keys or not brief:
        _workloads(overview, screen, keys)
    if keys and not selection.needs:
        _sharing(overview, screen, keys)
        _watched(overview, screen, keys)
    if brief:
        screen.print(
            f"{len(overview.workloads) - len(keys)} workloads are left out; --node lists them", style="dim"
        )
    elif not selection.needs:
        show_policies({key: overview.workloads[key] for key in keys}, settings.in_mode(overview.mode), screen)
    if not selection.needs:
        _actions(overview, screen, selection)
    if selection == Selection() and not brief:
        _components(overview, screen)
    if wrong and screen.is_terminal and not selection.needs:  # the first lines may have scrolled away
        screen.print(f"{verdict}: see above, or `piriscale status --needs`", style="bold red")
    return not wrong


def _needs(needs: Sequence[Need], count: int, screen: Console) -> None:
    """What needs attention, a line each; in a terminal broken at words."""
    for need in needs:
        text = Padding(Text(printable(need.text), STYLE_OF_LEVEL[need.level]), (0, 0, 0, 2), expand=False)
        screen.print(text if screen.is_terminal else f"  {need.text}", soft_wrap=not screen.is_terminal)
    if len(needs) < count:
        screen.print("  `piriscale status --needs` names them all", style="dim")


def _nodes(overview: Overview, screen: Console, selection: Selection) -> None:
    rows: list[Sequence[str | Text]] = []
    for row in node_rows(overview):
        if selection.has(row.node):
            free = (row.rooms[name].text if row.rooms else "–" for name in ROOMS)
            rows.append((row.node, Text(row.agent, STYLE_OF_LEVEL[row.level]), *free, row.runtime))
    show_table(screen, "nodes", ("NODE", "AGENT", *(f"{head} FREE" for head in ROOM_HEADS), "RUNTIME"), rows)
    for node, capacity in overview.nodes.items():
        for held in capacity.reservations if selection.has(node) else ():
            screen.print(f"  {node} holds capacity for {printable(for_people(held))}")


def _workloads(overview: Overview, screen: Console, keys: Sequence[Key]) -> None:
    now = now_ms()
    rows: list[Sequence[str | Text]] = []
    for key in keys:
        row = workload_row(overview, key, now)
        state = Text(row.state, STYLE_OF_LEVEL[row.level])
        rows.append((*key, state, ago(row.since, now), *(part.text for part in row.rooms.values()), row.note))
    show_table(screen, "workloads", ("NODE", "WORKLOAD", "STATE", "SINCE", *ROOM_HEADS, "NOTE"), rows)


def _sharing(overview: Overview, screen: Console, keys: Sequence[Key]) -> None:
    rows = []
    for key in keys:
        if key in overview.demands:
            one = share_of(overview.demands[key], overview.workloads[key].actual)
            rows.append((*key, str(one.priority), one.own, one.extra, one.demand, one.why))
    heads = ("NODE", "WORKLOAD", "PRIORITY", "OWN LIMITS", "EXTRA", "DEMAND", "WHY")
    show_table(
        screen, "sharing", heads, rows, none="each has just its own limits: no extra, and no demand for more"
    )
    if 0 < len(rows) < len(keys):
        screen.print("  the others have just their own limits", style="dim")


def _watched(overview: Overview, screen: Console, keys: Sequence[Key]) -> None:
    rows = [
        (*key, describe_threshold(one), Text(describe_pace(one), "" if one.fresh else "yellow"))
        for key in keys
        if key in overview.health
        for one in overview.health[key].watched
    ]
    if rows:
        show_table(screen, "own metrics", ("NODE", "WORKLOAD", "DEGRADED WHEN", "PACE"), rows)


def _actions(overview: Overview, screen: Console, selection: Selection) -> None:
    now = now_ms()
    rows = []
    for action in overview.actions.present(now):
        status = action.status
        if selection.has(status.node, status.workload_id):
            state = Text(status.phase, styled(status.state))
            why = for_people(joined(status.reason, status.message))
            rows.append(
                (status.node, status.workload_id, state, ago(action.began_ms, now), describe(action.target), why)
            )
    heads = ("NODE", "WORKLOAD", "STATE", "SINCE", "TARGET", "MESSAGE")
    show_table(screen, "actions", heads, rows, none="no action is under way; see `piriscale history`")


def _components(overview: Overview, screen: Console) -> None:
    rows = []
    for component, instance in in_order(overview.components):
        status = overview.components[component, instance]
        condition = presence_of(status)
        rows.append((component, instance, Text(condition.word, STYLE_OF_LEVEL[condition.level]), status.version))
    show_table(screen, "components", ("COMPONENT", "INSTANCE", "STATE", "VERSION"), rows)
