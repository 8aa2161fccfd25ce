"""The figures of a report as Markdown tables for the manual, with one column for each contender."""

from collections import defaultdict

from tests.bench.report import Figure, Report


def markdown(report: Report) -> str:
    """One table for each setup. The remarks and what went wrong follow as a list."""
    tables = defaultdict(lambda: defaultdict(dict))
    for one in report.figures:
        tables[one.cell.table][one.cell.row][one.cell.column] = one
    parts = [f"## `{report.name}`"]
    for title, rows in tables.items():
        columns = list(dict.fromkeys(column for cells in rows.values() for column in cells))
        lines = [
            [row, *(text_of(cells.get(column)) for column in columns), "; ".join(_goals(cells))]
            for row, cells in rows.items()
        ]
        parts.append(grid([title, *(f"`{column}`" for column in columns), "goal"], lines))
    notes = [*report.remarks, *(f"**Wrong:** {text}" for text in report.wrong)]
    return "\n\n".join([*parts, "\n".join(f"- {note}" for note in notes)])


def grid(head: list[str], lines: list[list[str]]) -> str:
    first, *rest = (f"| {' | '.join(line)} |" for line in (head, *lines))
    return "\n".join([first, "|---" * len(head) + "|", *rest])


def text_of(figure: Figure | None) -> str:
    """The median with the worst run in brackets, or a sum over the runs."""
    if figure is None:
        return ""
    if figure.unit == "runs":
        return f"{figure.value:g} of {figure.cell.runs} runs"
    if figure.unit.startswith("of "):
        return f"{figure.value:g} of {int(figure.unit.removeprefix('of ')) * figure.cell.runs}"
    worst = f" ({_number(figure.worst)})" if figure.cell.runs > 1 else ""
    return f"{_number(figure.value)} {figure.unit}".rstrip() + worst


def _goals(cells: dict[str, Figure]) -> list[str]:
    judged = {column: one for column, one in cells.items() if one.met is not None}
    return [
        f"{f'`{column}` ' if len(judged) > 1 else ''}{'each run ' if one.of_worst else ''}"
        f"{f'≥ {_number(one.least)}' if one.most is None else f'≤ {_number(one.most)}'}: "
        f"{'met' if one.met else '**missed**'}"
        for column, one in judged.items()
    ]


def _number(value: float) -> str:
    return f"{value:,.0f}" if abs(value) >= 100 else f"{round(value, 2):g}"
