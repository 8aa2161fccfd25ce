"""Prints the advice as a table, for people and for spreadsheets."""

import csv
import re
import sys
from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Final

from components.cli.advice.fit import Nodes, combined
from components.cli.advice.remarks import without_common_remarks
from components.cli.screen import page, print_to_stderr, printable, say, show_table
from components.views.words.quantities import lasting, listed
from components.wording.limits import describe, describe_actual
from schemas.limits import ROOMS
from schemas.messages.sizing import Recommendation

_CONVERTED: Final = re.compile(
    r"[^a-z].*|true|false|(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*[-. ]?[0-9.-]+", re.IGNORECASE
)
"""What a spreadsheet takes for a formula, a number, a truth value or a date."""


def print_csv(chosen: Sequence[Recommendation], nodes: Nodes) -> None:
    """Print one row for each workload. The column `node_lacks` says what its node lacks."""
    writer = csv.writer(sys.stdout, lineterminator="\n")
    heads = ("node", "workload", "observed_s", "current_millicores", "current_mib")
    advised = ("recommended_millicores", "recommended_mib", "message", "node_lacks")
    writer.writerow((*heads, *advised, "memory_max_mib", "cpu_max_millicores"))
    lacks = {node: as_text(nodes.lack_in_words(node, chosen)) for node in {advice.node for advice in chosen}}
    for advice in chosen:
        limits = (side.number(name) for side in (advice.current, advice.recommended) for name in ROOMS)
        names = (as_text(advice.node), as_text(advice.workload_id))
        remarks = (as_text(advice.message), lacks[advice.node])
        writer.writerow((*names, advice.observed_s, *limits, *remarks, advice.memory_max, advice.cpu_max))
    for warning in nodes.warnings(chosen):
        print_to_stderr(warning)


def as_text(cell: str) -> str:
    """Return a cell that stays text in a spreadsheet."""
    text = printable(cell)
    return f"'{text}" if _CONVERTED.fullmatch(text) else text


def print_table(chosen: Sequence[Recommendation], nodes: Nodes) -> None:
    """Print a row for each workload, and one for each node. `chosen` is sorted by node."""
    shortened, common = without_common_remarks(chosen)
    heads = ("NODE", "WORKLOAD", "NOW", "RECOMMENDED", "MAXIMUM", "OBSERVED", "WHY")
    screen = page()
    show_table(screen, "", heads, _rows(shortened, nodes))
    if common:
        say(screen, common)


def _rows(chosen: Sequence[Recommendation], nodes: Nodes) -> Iterator[Sequence[str]]:
    for node, group in groupby(chosen, lambda advice: advice.node):
        of_node = list(group)
        for advice in of_node:
            limits = (describe_actual(advice.current), describe(advice.recommended), describe_maxima(advice))
            why = advice.message + ("" if nodes.runs(advice) else "; not running")
            yield node, advice.workload_id, *limits, lasting(advice.observed_s * 1000), why
        counted = list(filter(nodes.counts, of_node))
        balance = _balance(counted, nodes.lack_in_words(node, counted))
        yield node, "(together)", "", describe(combined(counted, sum)) if counted else "", "", "", balance


def describe_maxima(advice: Recommendation) -> str:
    """Say which maxima the labels must set. The text is empty if there is none."""
    maxima = {"cpu_limit": advice.cpu_max, "memory_limit": advice.memory_max}
    return ", ".join(ROOMS[limit].words(maximum) for limit, maximum in maxima.items() if maximum)


def _balance(counted: Sequence[Recommendation], lack: str) -> str:
    """Say how the sum of these limits differs from the present one, and what the node lacks for it."""
    changes = []
    for name, kind in ROOMS.items():
        pairs = [(advice.current.number(name), advice.recommended.number(name)) for advice in counted]
        if gain := sum(now - then for now, then in pairs if now and then):
            changes.append(f"{kind.words(gain)} less" if gain > 0 else f"{kind.words(-gain)} more")
    unlimited = sum(any(advice.current.number(name) is None for name in ROOMS) for advice in counted)
    return listed(
        f"that is {' and '.join(changes)} than now" if changes else "that is as much as now",
        f"the node lacks {lack} for it" if lack else "",
        f"limits that {unlimited} of them do not have yet are not compared" if unlimited else "",
    )
