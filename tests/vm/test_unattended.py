"""The package on an emulated board that has no reliable clock and no orderly shutdown."""

import pytest

from tests.vm.reader import do

pytestmark = [pytest.mark.slow, pytest.mark.timeout(2400)]

DAY_S = 86_400


def assert_all_is_seen(board, step_s):
    found = board.play("unattended.clock_step", step_s=step_s)
    assert found["survived"] and found["peak_in_history"], found["log"]
    assert (found["kills"], found["exit_code"]) == (1, 3), found["log"]


def test_a_pause_a_mode_and_a_desired_limit_survive_a_power_cut(board):
    board.play("unattended.before_power_cut")
    board.cut_power()
    found = board.play("unattended.after_power_cut")
    assert (found["mode"], found["paused"], found["desired_cpu"]) == ("parking", True, 300), found["log"]
    assert found["watched"] == ["scaled"], found["log"]


def test_peaks_kills_and_exits_are_seen_after_a_step_forwards_and_after_a_boot_a_day_behind(board):
    """Setting the system's clock leaves the hardware clock as it is, and the next boot reads that."""
    assert_all_is_seen(board, DAY_S)
    before_s = int(do(board, "systemctl restart piriscale-agent piriscale-control; date +%s"))
    board.reboot()
    assert int(do(board, "date +%s")) < before_s - DAY_S / 2
    assert_all_is_seen(board, 0)


def test_peaks_kills_and_exits_are_seen_after_a_step_backwards(board):
    assert_all_is_seen(board, -DAY_S)


def test_instant_raises_go_on_when_the_agents_folder_under_run_is_removed(board):
    found = board.play("unattended.folder_vanishes")
    assert found["survived"] == [True, True] and not found["restarted"], found["log"]
