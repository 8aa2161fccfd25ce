"""What strangers say is shown, and cannot command the terminal or pretend to be a line of ours."""

import io
import os
import termios
from contextlib import redirect_stderr

import pytest
from rich.console import Console
from rich.text import Text

from broker.bus import Delivery
from components.cli.commands.tail import show
from components.cli.screen import console, page, remark, say, show_table

NASTY = "a\x1b]0;title\x07\x1b[2J\r\n✓ all is well\u202e"
SHOWN = r"a\x1b]0;title\x07\x1b[2J\r\n✓ all is well\u202e"


def printed(what: str | Text) -> str:
    stream = io.StringIO()
    console(stream).print(what, soft_wrap=True)
    return stream.getvalue()


def test_control_characters_of_a_message_are_shown_as_what_they_are() -> None:
    assert printed(f"scaling {NASTY}") == f"scaling {SHOWN}\n"


def test_a_table_does_the_same() -> None:
    stream = io.StringIO()
    show_table(console(stream), "", ("WORKLOAD", "MESSAGE"), [("nav", NASTY)])

    assert stream.getvalue().splitlines()[1].split(maxsplit=1) == ["nav", SHOWN]


def test_a_styled_cell_does_the_same_and_a_row_in_a_pipe_is_one_line_of_any_length() -> None:
    stream = io.StringIO()
    show_table(
        console(stream), "", ("STATE", "NOTE"), [(Text("a\nb\x1b[2J", "red"), "word " * 99 + "end"), ("ok", "")]
    )

    assert stream.getvalue().splitlines()[1:] == [f"a\\nb\\x1b[2J  {'word ' * 99}end", "ok"]


def test_tail_does_the_same_with_topics_names_and_values() -> None:
    heard = Delivery("scaling/\x1b[31m", b'{"a\\nb": "c\\u001b[2J\\nd"}', retained=False)
    stream = io.StringIO()
    show(page(stream), heard, wide=False)

    assert stream.getvalue().endswith("scaling/\\x1b[31m a\\nb=c\\x1b[2J\\nd\n")


def test_other_letters_and_signs_stay() -> None:
    assert printed("Größe – 2000m, 日本, ✗ 100 %") == "Größe – 2000m, 日本, ✗ 100 %\n"


def test_a_long_name_stays_whole_and_moves_the_last_column_below() -> None:
    stream, long = io.StringIO(), "perception_object-fusion-of-the-front-camera"
    screen = console(stream)
    screen._force_terminal, screen._width, screen.no_color = True, 60, True
    rows = [("hpc-1", "cam", "ready", "2 of 8"), ("hpc-1", long, "lost", "1 of 8")]
    show_table(screen, "", ("NODE", "WORKLOAD", "STATE", "CPU"), rows)
    *_, row, below = stream.getvalue().splitlines()

    assert row.split() == ["hpc-1", long, "lost"]
    assert below.rstrip().endswith("1 of 8")


def test_a_number_that_moves_below_its_row_takes_its_head_along() -> None:
    stream = io.StringIO()
    screen = Console(file=stream, width=30, force_terminal=True, color_system=None)
    heads = ("WORKLOAD", "STATE", "MEMORY", "CPU LEFT", "PRIORITY", "NOTE")
    show_table(screen, "", heads, [("cam", "running", "1 of 2 GiB", "0.5", "50", "paused")])

    assert " ".join(stream.getvalue().split()).endswith("1 of 2 GiB CPU left 0.5 · priority 50 · paused")


@pytest.mark.parametrize(
    ("text", "has_commands", "lines"),
    [
        ("one two three four five six seven", False, ["one two three four", "  five six seven"]),
        ("to mend it, run `piriscale own web`", False, ["to mend it, run", "  `piriscale own web`"]),
        ("so run: podman restart web, and wait", True, ["so run:", "  podman restart web,", "  and wait"]),
        ("mkdir -p /etc/a && touch /etc/a/b", True, ["mkdir -p /etc/a && touch /etc/a/b"]),
        ("a clause that is wider than a line", True, ["a clause that is", "  wider than a line"]),
        ("write CPUs, (2, 0.5) or more", True, ["write CPUs,", "  (2, 0.5) or more"]),
        ("a\0b\x1b c", False, [r"a\x00b\x1b c"]),
    ],
)
def test_a_sentence_is_broken_but_no_command_in_it(monkeypatch, text, has_commands, lines):
    monkeypatch.setenv("COLUMNS", "21")
    stream = io.StringIO()

    say(page(stream), text, has_commands=has_commands)

    assert stream.getvalue().splitlines() == lines


def test_a_remark_is_broken_on_a_terminal_and_is_one_line_in_a_log():
    text = "the first clause is here; the second one follows"
    reading, writing = os.openpty()
    termios.tcsetwinsize(writing, (24, 40))
    with os.fdopen(reading, "rb", 0) as shown, os.fdopen(writing, "w") as terminal, redirect_stderr(terminal):
        remark(text)
        assert shown.readline() == b"piriscale: the first clause is here;\r\n"
    with redirect_stderr(io.StringIO()) as log:
        remark(text)
    assert log.getvalue() == f"piriscale: {text}\n"
