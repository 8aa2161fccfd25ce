"""The consoles, tables and colours with which commands show things to people."""

import errno
import os
import re
import sys
from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from itertools import accumulate
from textwrap import wrap
from typing import IO, Any, Final, TextIO

lazy from rich.cells import cell_len
lazy from rich.console import Console
lazy from rich.table import Column, Table
lazy from rich.text import Text

from components.views.words.events import LEVEL_OF_OUTCOME, LEVEL_OF_PRESENCE, LEVEL_OF_STATE, Level
from components.views.words.quantities import lasting
from schemas.limits import ROOMS

PIPE_WIDTH: Final = 200
"""The width of a plain `console` in a pipe or a file. The rows of its tables are never broken."""
PAGE_WIDTH: Final = 100
"""A screen keeps within this many columns in a pipe or a file, unless COLUMNS is set."""
PROSE_WIDTH_MIN: Final = 40
"""A last column of sentences is broken into lines where it stands, if this many columns are left for it."""

GAP: Final = 2
"""This many blanks stand between two columns."""
PROSE: Final = ("NOTE", "WHY", "WHAT", "MESSAGE", "REMARK")
"""The head of a column of sentences begins with one of these words."""
ROOM_HEADS: Final = tuple(kind.noun.upper() for kind in ROOMS.values())
"""The heads of the columns for the limits that take capacity, which are "CPU" and "MEMORY"."""

_WORD: Final = re.compile(r"(?:`[^`]*`|\S)++")
"""A word. A command in backticks counts as one, so that it can be pasted."""
_CLAUSE: Final = re.compile(r"(?:`[^`]*`|\([^()]*\)|\S|(?<![.,;:]) )++")
"""The words up to the next space that follows a punctuation mark outside of brackets."""
_COMMAND: Final = re.compile(r"^(?:piriscale|podman|systemctl|sudo) | --?[a-zA-Z]| && | [|>] ")
"""A clause that has one of these is taken for a command."""
_GLUE: Final = "\0"
"""This stands in for a space at which no line may be broken. A printable text has none."""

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
    """Escape the control characters of a text, so that a foreign message cannot control the terminal."""
    return "".join(char if char.isprintable() else ascii(char)[1:-1] for char in text)


@cache
def _escaping_console() -> type[Console]:
    """Return the class of our consoles. It is made on demand, so that only a command that needs rich loads it."""

    class EscapingConsole(Console):
        """A console that escapes control characters in strings. A `Text` from the bus needs `printable` first."""

        def render_str(self, text: str, **options: Any) -> Text:
            return super().render_str(printable(text), **options)

        def on_broken_pipe(self) -> None:
            """Raise the error for the caller. Rich would end the process, or the thread, with exit code 1."""
            raise BrokenPipeError(errno.EPIPE, os.strerror(errno.EPIPE))

    return EscapingConsole


def console(stream: TextIO | None = None) -> Console:
    """Return a console on stdout or another stream. Only on a terminal does it use colours and break rows."""
    stream = stream or sys.stdout
    width = None if stream.isatty() else PIPE_WIDTH
    make = _escaping_console()
    return make(file=stream, width=width, highlight=False, emoji=False, markup=False)


def page(stream: TextIO | None = None) -> Console:
    """Return a console that breaks long lines in a pipe as it does on a terminal."""
    screen = console(stream)
    if not screen.file.isatty():
        screen.width = width_of(screen.file)
    vars(screen)["is_page"] = True
    return screen


def width_of(stream: IO[str]) -> int:
    """Return the columns within which the text on a stream keeps: COLUMNS, or its terminal's, or a page's."""
    columns = os.environ.get("COLUMNS", "")
    if columns.isdecimal() and int(columns):
        return int(columns)
    if stream.isatty():
        return os.get_terminal_size(stream.fileno()).columns or PAGE_WIDTH
    return PAGE_WIDTH


def breaks_lines(screen: Console) -> bool:
    """Return whether text must keep within the width of this console."""
    return screen.is_terminal or "is_page" in vars(screen)


def lines_within(screen: Console, text: str, indent: int) -> list[str]:
    """Break a text between its words, so that it fits behind an indent."""
    if not breaks_lines(screen):
        return [text]
    return _wrapped(text, screen.width - indent, _WORD)


def _wrapped(text: str, width: int, piece: re.Pattern[str], hanging: int = 0) -> list[str]:
    """Break a printable text between its pieces, and indent all lines but the first by `hanging`.

    A piece that is wider than a line is broken between its words, unless it is a command. Options and paths
    always stay whole.
    """

    def glue(match: re.Match[str]) -> str:
        return match[0].replace(" ", _GLUE)

    def glue_unless_too_wide(match: re.Match[str]) -> str:
        if len(match[0]) <= width - hanging or _COMMAND.search(match[0]):
            return glue(match)
        return _WORD.sub(glue, match[0])

    glued = piece.sub(glue_unless_too_wide, text)
    lines = wrap(
        glued, max(1, width), subsequent_indent=" " * hanging, break_on_hyphens=False, break_long_words=False
    )
    return [line.replace(_GLUE, " ") for line in lines] or [text]


def say(screen: Console, text: str, style: str = "", *, indent: int = GAP, has_commands: bool = False) -> None:
    """Print a sentence within the width of a console. The lines after its first are indented.

    A text that `has_commands` outside of backticks is broken only after punctuation, so that they can be pasted.
    """
    lines = [printable(text)]
    if breaks_lines(screen):
        lines = _wrapped(lines[0], screen.width, _CLAUSE if has_commands else _WORD, indent)
    screen.print(Text("\n".join(lines), style), soft_wrap=True)


def broken_lines(text: str, *, margin: int = 0, indent: int = GAP, has_commands: bool = False) -> list[str]:
    """Break a sentence as `say` does, so that it fits on stdout behind a margin."""
    width = width_of(sys.stdout) - margin
    return _wrapped(printable(text), width, _CLAUSE if has_commands else _WORD, indent)


def tell(text: str, *, indent: int = GAP, has_commands: bool = False) -> None:
    """Print a sentence without a style on stdout. Unlike `say`, this does not load rich."""
    print(*broken_lines(text, indent=indent, has_commands=has_commands), sep="\n")


def say_beside(screen: Console, lead: Text, text: Text) -> None:
    """Print a styled text to the right of `lead`, and keep its further lines in that column."""
    lines = _broken(screen, text, lead.cell_len) if breaks_lines(screen) else [text]
    line_break = Text("\n" + " " * lead.cell_len)
    screen.print(Text.assemble(lead, line_break.join(lines)), soft_wrap=True)


def remark(text: str) -> None:
    """Report on stderr what a person should know beside the answer."""
    print_to_stderr(f"piriscale: {text}")


def print_to_stderr(text: str) -> None:
    """Print an error or a remark. It is broken into lines only on a terminal, because a log needs it in one."""
    lines = [printable(text)]
    if sys.stderr.isatty() and (width := os.get_terminal_size(sys.stderr.fileno()).columns):
        lines = _wrapped(lines[0], width, _CLAUSE, GAP)
    print("\n".join(lines), file=sys.stderr)


def show_table(
    screen: Console, title: str, heads: Sequence[str], rows: Iterable[Sequence[str | Text]], *, none: str = ""
) -> None:
    """Print a table, without its empty columns. If there are no rows, print `none`.

    If the table is too wide, a last column of sentences is broken into lines. Where that is not enough, the last
    columns move below each row, each with its head. Unless the console `breaks_lines`, a row is always one line.
    """
    cells = [[_cell(content) for content in row] for row in rows]
    if title:
        screen.print()
    widths = _widths(heads, cells)
    if not widths:
        say(screen, none or f"no {title}")
        return
    ends = list(accumulate(width + GAP for width in widths.values()))
    fitting = sum(end <= screen.width + GAP or not breaks_lines(screen) for end in ends)
    last = max(widths)
    last_begins = ends[-1] - GAP - widths[last]
    further_lines: list[list[Text]] = [[] for _ in cells]
    has_room_for_prose = heads[last].startswith(PROSE) and screen.width - last_begins >= PROSE_WIDTH_MIN
    if fitting < len(widths) and has_room_for_prose:
        fitting = len(widths)
        for row, further in zip(cells, further_lines, strict=True):
            row[last], *rest = _broken(screen, row[last], last_begins)
            further += [Text(" " * last_begins) + line for line in rest]
    beside = list(widths)[: fitting or 1]
    below = list(widths)[fitting or 1 :]
    table = Table(
        *(Column(Text(heads[column])) for column in beside), box=None, padding=(0, GAP, 0, 0), pad_edge=False
    )
    for row in cells:
        table.add_row(*(row[column] for column in beside))
    if title:
        screen.print(title, style="bold")
    head, *lines = _lines(screen, table, ends[-1])
    screen.print(head, soft_wrap=True)
    for line, row, further in zip(lines, cells, further_lines, strict=True):
        if moved := [_with_head(heads[column], row[column]) for column in below if row[column].plain]:
            further += [Text(" " * GAP) + part for part in _broken(screen, Text(" · ").join(moved), GAP)]
        screen.print(Text("\n").join([line, *further]), soft_wrap=True)


def _broken(screen: Console, text: Text, indent: int) -> list[Text]:
    """Break a styled text into lines that fit behind an indent."""
    lines = list(text.wrap(screen, max(1, screen.width - indent)))
    for line in lines:
        line.rstrip()
    return lines


def _cell(content: str | Text) -> Text:
    """Return a cell of one line. A text with control characters loses its styles."""
    if isinstance(content, Text) and content.plain.isprintable():
        return content
    return Text(printable(str(content)))


def _lines(screen: Console, table: Table, width: int) -> Iterator[Text]:
    """Yield the lines of a table, without the blanks with which rich fills the last column."""
    for segments in screen.render_lines(table, screen.options.update_width(width), pad=False):
        line = Text.assemble(*((segment.text, segment.style or "") for segment in segments))
        line.rstrip()
        yield line


def _with_head(head: str, cell: Text) -> Text:
    """Put the head before a cell that has left its column, as in "memory 150 of 512 MiB". Sentences need none."""
    if not head or head.startswith(PROSE):
        return cell
    words = " ".join(word if word == "CPU" else word.lower() for word in head.split())
    return Text.assemble((f"{words} ", "dim"), cell)


def styled(text: str) -> str:
    """Return the style of a state or an outcome. Other words have no style."""
    return STYLE_OF.get(text, "")


def _widths(heads: Sequence[str], cells: Sequence[Sequence[Text]]) -> dict[int, int]:
    """Return the width of each column that is not empty, by its number."""
    widest = {column: max((row[column].cell_len for row in cells), default=0) for column in range(len(heads))}
    return {column: max(width, cell_len(heads[column])) for column, width in widest.items() if width}


def ago(epoch_ms: int, now_ms: int) -> str:
    """Say how long ago a moment was, such as "12 s" or "5 min". The text is empty if the moment is not known."""
    return lasting(now_ms - epoch_ms) if epoch_ms > 0 else ""
