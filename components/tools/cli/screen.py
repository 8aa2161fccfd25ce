"""How things are shown to people: consoles, tables and colours."""

import errno
import os
import sys
from collections.abc import Iterable, Sequence
from typing import Any, Final, TextIO

from rich.cells import cell_len
from rich.console import Console
from rich.padding import Padding
from rich.text import Text

from components.tools.overview.events import LEVEL_OF_OUTCOME, LEVEL_OF_PRESENCE, LEVEL_OF_STATE, Level
from components.tools.overview.words import lasting
from schemas.limits import ROOMS

PIPE_WIDTH: Final = 200
"""Columns when the output is no terminal: tables are not squeezed for a script."""

BESIDE_MIN: Final = 3
"""Columns that stand beside each other on the narrowest terminal."""
NAMES: Final = ("NODE", "WORKLOAD", "INSTANCE")
"""Heads of columns with names, which may be long and are never cut."""
PROSE: Final = ("NOTE", "WHY", "WHAT", "MESSAGE", "REMARK")
"""How the heads of columns with sentences begin."""
ROOM_HEADS: Final = tuple(kind.noun.upper() for kind in ROOMS.values())
"""Heads of the columns of the kinds that take room: "CPU", "MEMORY"."""

STYLE_OF_LEVEL: Final = {
    Level.GOOD: "green",
    Level.BUSY: "cyan",
    Level.WARN: "yellow",
    Level.BAD: "bold red",
    Level.QUIET: "dim",
}

STYLE_OF: Final[dict[str, str]] = {
    str(word): STYLE_OF_LEVEL[level]
    for words in (LEVEL_OF_STATE, LEVEL_OF_OUTCOME, LEVEL_OF_PRESENCE)
    for word, level in words.items()
}


def printable(text: str) -> str:
    """The text with control characters escaped, so that a foreign message cannot control the terminal."""
    return "".join(char if char.isprintable() else ascii(char)[1:-1] for char in text)


class _Screen(Console):
    """A console that escapes control characters in strings. A `Text` from the bus needs `printable` first."""

    def render_str(self, text: str, **options: Any) -> Text:
        return super().render_str(printable(text), **options)

    def on_broken_pipe(self) -> None:
        """Raise the error for the caller. Rich would end the process, or the thread, with exit code 1."""
        raise BrokenPipeError(errno.EPIPE, os.strerror(errno.EPIPE))


def console(stream: TextIO | None = None, *, soft_wrap: bool = False) -> Console:
    """A console on stdout, or another stream; colours on a terminal only. `soft_wrap` leaves lines as they are."""
    stream = stream or sys.stdout
    width = None if stream.isatty() else PIPE_WIDTH
    return _Screen(file=stream, width=width, highlight=False, emoji=False, markup=False, soft_wrap=soft_wrap)


def remark(text: str) -> None:
    """Report on stderr what a person should know beside the answer."""
    print(printable(f"piriscale: {text}"), file=sys.stderr)


def show_table(
    screen: Console, title: str, heads: Sequence[str], rows: Iterable[Sequence[str | Text]], *, none: str = ""
) -> None:
    """Print a table, without its empty columns. If there are no rows, print `none`.

    On a narrow terminal the last columns move below each row, each with its head. Long names move above the row.
    In a pipe a row is always one line.
    """
    cells = [[one if isinstance(one, Text) else Text(printable(one)) for one in row] for row in rows]
    if title:
        screen.print()
    if not cells:
        screen.print(none or f"no {title}")
        return
    widths = _widths(screen, heads, cells)
    kept, beside = list(widths), list(widths)
    while (
        screen.is_terminal and len(beside) > BESIDE_MIN and sum(widths[n] + 2 for n in beside) > screen.width + 2
    ):
        beside.pop()
    if title:
        screen.print(title, style="bold")
    for row in ([Text(head, "bold") for head in heads], *cells):
        _print_cells(screen, row, {n: widths[n] for n in beside})
        below = [_with_head(heads[n], row[n]) for n in kept[len(beside) :] if row[n].plain]
        if below and row in cells:
            screen.print(Padding(Text(" · ").join(below), (0, 0, 0, 2)))


def _print_cells(screen: Console, row: Sequence[Text], widths: dict[int, int]) -> None:
    """Print the columns that `widths` names on one line. A cell that is too wide goes on a line above."""
    above = [row[n] for n in widths if row[n].cell_len > widths[n]]
    if above:
        screen.print(Text(" · ").join(above))
    shown = {n: Text() if row[n] in above else row[n] for n in widths}
    line = Text("  ").join(cell + " " * (widths[n] - cell.cell_len) for n, cell in shown.items())
    line.rstrip()
    screen.print(line, soft_wrap=not screen.is_terminal)


def _with_head(head: str, cell: Text) -> Text:
    """A cell that stands away from its column: "memory 150 of 512 MiB". Sentences need no head."""
    if not head or head.startswith(PROSE):
        return cell
    words = " ".join(word if word == "CPU" else word.lower() for word in head.split())
    return Text.assemble((f"{words} ", "dim"), cell)


def styled(text: str) -> str:
    """The style of a state or outcome; none for other words."""
    return STYLE_OF.get(text, "")


def _widths(screen: Console, heads: Sequence[str], cells: Sequence[Sequence[Text]]) -> dict[int, int]:
    """The width of each column that is not empty, by its number. Names that are too long do not count."""
    kept = [number for number in range(len(heads)) if any(row[number].plain for row in cells)]
    longest = {n: screen.width // 3 if screen.is_terminal and heads[n] in NAMES else sys.maxsize for n in kept}
    widths = {n: cell_len(heads[n]) for n in kept}
    for row in cells:
        widths |= {n: max(widths[n], row[n].cell_len) for n in kept if row[n].cell_len <= longest[n]}
    return widths


def ago(epoch_ms: int, now_ms: int) -> str:
    """How long ago: "12 s", "5 min"; empty when it is not known."""
    return lasting(now_ms - epoch_ms) if epoch_ms > 0 else ""
