"""`watch` in a real terminal, on a running system.

Textual paints each widget by itself: the first line can be a frame ahead of the table. So a test waits for each
part that it expects to change, and never concludes from one part that another is up to date.
"""

import asyncio
import os
import signal
from functools import partial
from itertools import dropwhile
from pathlib import Path

import psutil
import pytest
from rich.cells import cell_len
from textual.events import Resize
from textual.geometry import Size
from textual.widgets import Static

from components.cli.bus.connection import Session, subscriptions_to
from components.cli.watch.app import DRAW_S, FleetScreen, Table, WatchApp
from components.cli.watch.live import LiveOverview
from components.cli.watch.texts import SIGN_OF_LEVEL
from components.config.settings import load_settings
from components.views.state.overview import SUBSCRIBED
from schemas.codec import encode
from schemas.enums import SyncState
from tests.cli.fleet import well, workload
from tests.cli.pane import LEFT, Pane, watching
from tests.cli.system import Configuration, configuration, publish, retained, until
from tests.fixtures.broker import RunningBroker, running_broker

SIZES = [(80, 24), (160, 50)]


def row(pane: Pane, name: str) -> str:
    """The row of a workload; empty when there is none."""
    return next((line for line in pane.lines if line[2:].startswith(f"{name} ")), "")


def names(pane: Pane) -> list[str]:
    """The workloads in the table, from top to bottom."""
    below = dropwhile(lambda line: "WORKLOAD" not in line, pane.lines)
    return [line.split()[1] for line in below if line.startswith(tuple(SIGN_OF_LEVEL.values()))]


def filled(pane: Pane, width: int, height: int) -> bool:
    """Whether the clock is at the right edge, and the keys are at the bottom."""
    first, *_, last = lines = pane.lines
    return first.endswith("UTC") and (cell_len(first), len(lines)) == (width, height) and "q quit" in last


@pytest.mark.parametrize(("width", "height"), SIZES)
def test_a_scaling_is_seen_as_it_happens(system: Configuration, width: int, height: int) -> None:
    with watching(system, width, height) as pane:
        pane.wait("sim-3")
        pane.until(lambda: "✓ all is well · 3 workloads" in pane.lines[0], "the state in the first line")
        cpu = f"{width + 500}m"

        assert system.cli("scale", "sim-2", "--cpu", cpu).exit_code == 0

        until(lambda: f" of {(width + 500) / 1000:.2f}" in row(pane, "sim-2"), "the limit of sim-2")
        pane.until(partial(filled, pane, width, height), "a whole picture")
        pane.wait("CPU free  ● hpc-1 ")
        pane.until(lambda: "s scale" in pane.lines[-1], "the keys in the last line")


@pytest.mark.slow
def test_one_workload_is_opened_scaled_and_paused_by_keys(system: Configuration) -> None:
    with watching(system) as pane:
        pane.wait("sim-3")
        pane.press("/")
        pane.wait("esc shows all")
        pane.type("m-2")
        pane.wait("1 of 3 workloads")
        pane.press("Enter")
        pane.wait("only needs")
        pane.press("Enter")
        pane.wait("● live sim-2 · hpc-1")
        pane.wait("memory ")
        pane.wait("why      it has its baseline")
        pane.wait("for earlier events, see `piriscale history sim-2`")

        pane.press("s")
        pane.wait("Limits of sim-2 on hpc-1")
        pane.type("[/nonsense]")
        pane.press("Enter")
        pane.wait("is not a CPU quantity")
        pane.press("C-u")
        pane.wait("CPU limit:")  # the field is empty; in Textual, letters can overtake a key that is bound
        pane.type("610m")
        pane.press("Enter")
        pane.wait("action requested: 0.61 CPU")
        pane.wait("completed: now 0.61 CPU")

        pane.press("p")
        pane.wait("0.61 · paused")
        pane.press("p")
        pane.wait_gone("0.61 · paused")
        pane.press("Escape")
        pane.wait("WORKLOAD")


def test_it_leaves_the_terminal_as_it_was(system: Configuration) -> None:
    with watching(system) as pane:
        pane.press("q")

        pane.wait(f"{LEFT} 0")
        assert pane.given_back
        pane.type("stty -a")
        pane.press("Enter")
        pane.wait(" icanon ")
        assert " echo " in pane.text


def test_ctrl_c_is_a_way_to_leave_and_no_failure(system: Configuration) -> None:
    with watching(system) as pane:
        pane.press("C-c")

        pane.wait(f"{LEFT} 0")
        assert pane.given_back
        assert "Traceback" not in pane.text


@pytest.mark.slow
def test_a_signal_that_ends_it_restores_the_terminal(system: Configuration, tmp_path: Path) -> None:
    with watching(system) as pane:
        pane.press("C-z")
        pane.wait("Stopped")
        pane.type(f"jobs -p > {tmp_path}/pid; fg")
        pane.press("Enter")
        pane.wait("● live")
        pid = int((tmp_path / "pid").read_text())

        os.kill(pid, signal.SIGTERM)

        until(lambda: pane.given_back, "the terminal is given back")
        pane.type("stty -a")
        pane.press("Enter")
        pane.wait(" icanon ")
        assert "Traceback" not in pane.text


@pytest.mark.slow
def test_it_ends_with_its_terminal(system: Configuration) -> None:
    with watching(system) as pane:
        (child,) = psutil.Process(int(pane._tmux("display-message", "-p", "#{pane_pid}"))).children()
        pane._tmux("new-session", "-d", "-s", "another")

        pane._tmux("kill-session", "-t", "0")

        until(lambda: not child.is_running(), "its end")


@pytest.mark.slow
def test_stopped_with_ctrl_z_it_gives_the_shell_its_terminal_and_goes_on_later(system: Configuration) -> None:
    with watching(system) as pane:
        pane.press("C-z")
        pane.wait("Stopped")
        assert pane.given_back
        pane.type("stty -a")
        pane.press("Enter")
        pane.wait(" icanon ")

        pane.type("fg")
        pane.press("Enter")

        pane.wait("● live")
        assert not pane.given_back


def test_a_part_of_a_name_finds_workloads(system: Configuration) -> None:
    with watching(system) as pane:
        pane.wait("sim-3")
        pane.press("/")
        pane.wait("esc shows all")
        pane.type("m-2")
        pane.wait("1 of 3 workloads")
        pane.until(lambda: names(pane) == ["sim-2"], "only the workload that matches")

        pane.press("Escape")
        pane.until(lambda: sorted(names(pane)) == ["sim-1", "sim-2", "sim-3"], "all workloads again")
        pane.wait("only needs")  # the keys go to the table again
        pane.press("a")
        pane.wait("0 of 3 workloads")


@pytest.mark.slow
@pytest.mark.parametrize("within", ["", "env --block-signal=WINCH"])
def test_a_window_that_changes_its_size_is_filled_anew(system: Configuration, within: str) -> None:
    with watching(system, within=within) as pane:
        for width, height in ((132, 40), (72, 18), (80, 24)):
            pane.resize(width, height)
            pane.until(partial(filled, pane, width, height), f"a picture of {width} by {height}")


def test_a_picture_between_a_new_width_and_its_event_has_the_new_columns(system: Configuration) -> None:
    async def widen(app: WatchApp) -> list[int]:
        async with app.run_test(size=(80, 24)) as pilot:
            await pilot.pause()  # until the screen has its widgets
            screen, counts = app.screen, []
            assert isinstance(screen, FleetScreen)
            for size in (Size(80, 24), Size(132, 40)):
                await app._on_resize(Resize(size, size))  # the screen hears of it some milliseconds later
                screen.draw()
                counts.append(len(screen.query_one(Table).columns))
            return counts

    settings = load_settings(system.path)
    with Session(settings.broker, subscriptions_to(*SUBSCRIBED)) as session:
        assert asyncio.run(widen(WatchApp(LiveOverview(session, settings)))) == [3, 6]


def test_nothing_is_drawn_while_the_screen_is_taken_down(system: Configuration) -> None:
    heads_left = []

    class SlowToGo(Static):
        async def on_unmount(self) -> None:
            await asyncio.sleep(4 * DRAW_S)  # meanwhile the other widgets go, and the timer still runs
            heads_left.append(len(self.screen.query("#head")))

    async def end(app: WatchApp) -> None:
        async with app.run_test(size=(80, 24)) as pilot:  # raises what a timer has raised
            await pilot.pause()
            await app.screen.mount(SlowToGo())

    settings = load_settings(system.path)
    with Session(settings.broker, subscriptions_to(*SUBSCRIBED)) as session:
        asyncio.run(end(WatchApp(LiveOverview(session, settings))))
    assert heads_left == [0]


def test_those_in_need_come_first_with_the_reason_in_their_row(
    alone: Configuration, broker: RunningBroker
) -> None:
    states = [workload(f"cam-{number:02}") for number in range(40)]
    failed = workload("nav", SyncState.FAILED).model_copy(update={"message": "runc: exit code 1\x1b[2J"})
    with retained(broker.port, *well("hpc-1"), *states, failed), watching(alone) as pane:
        pane.wait("1 needs attention · 41 workloads")
        pane.until(lambda: names(pane)[:1] == ["nav"], "the one in need in the first row")
        reason = ["✗", "nav", "hpc-1", "scaling", "failed:", "runc:", "exit", "code", "1\\x1b[2J"]
        pane.until(lambda: row(pane, "nav").split() == reason, "the reason in its row")
        assert not row(pane, "cam-39")

        pane.press("PageDown", "PageDown", "PageDown")

        until(lambda: bool(row(pane, "cam-39")), "the last workload")


def test_enter_opens_the_one_that_came_into_need_while_no_key_was_pressed(
    alone: Configuration, broker: RunningBroker
) -> None:
    with retained(broker.port, *well("hpc-1"), workload("cam"), workload("nav")), watching(alone) as pane:
        pane.wait("2 workloads")
        pane.wait(" open ")
        publish(broker.port, encode(workload("nav", SyncState.FAILED)))
        pane.wait("scaling failed")
        pane.press("Enter")
        pane.wait("nav · hpc-1")


@pytest.mark.slow
def test_a_lost_broker_is_said_and_connected_to_again(tmp_path: Path) -> None:
    with running_broker() as broker:
        settings = configuration(tmp_path, url=f"mqtt://127.0.0.1:{broker.port}")
        publish(broker.port, *(encode(message) for message in (*well("hpc-1"), workload("cam"))))
        with watching(settings) as pane:
            until(lambda: bool(row(pane, "cam")), "the workload")
            broker.kill()

            pane.wait("✗ no connection for")
            assert row(pane, "cam"), "what was known is still shown"

            broker.start()
            publish(broker.port, *(encode(message) for message in (*well("hpc-1"), workload("nav"))))
            pane.wait("● live")
            until(lambda: bool(row(pane, "nav")), "what is new")
            pane.press("q")
            pane.wait(f"{LEFT} 0")


def test_without_a_broker_it_says_so_and_leaves_the_terminal_alone(tmp_path: Path) -> None:
    settings = configuration(tmp_path, url="mqtt://127.0.0.1:1")

    result = settings.cli("watch")

    assert result.exit_code == 1
    assert "piriscale up" in result.stderr
    assert "\x1b" not in result.stdout


def test_a_bare_name_opens_that_workload(system: Configuration) -> None:
    with watching(system, workload="sim-2") as pane:
        pane.wait("● live sim-2 · hpc-1")
        pane.wait("why      it has its baseline")
        pane.press("Escape")
        pane.wait("· 3 workloads")
