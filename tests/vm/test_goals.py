"""A missed goal is printed, and only an exceeded bound fails. No machine is needed."""

import pytest

from tests.vm.goals import judge


def test_a_goal_that_is_reached_is_not_mentioned(capsys):
    judge("the lateness", 1, goal=1, bound=2, evidence="its time line")
    assert not capsys.readouterr().out


def test_a_missed_goal_within_the_bound_is_only_printed(capsys):
    judge("the lateness", 2, goal=1, bound=2, evidence="its time line")
    assert "goal missed: the lateness is 2; the goal is 1" in capsys.readouterr().out


def test_a_figure_above_the_bound_fails_with_its_evidence():
    with pytest.raises(AssertionError, match=r"above its bound of 2\nits time line"):
        judge("the lateness", 2.25, goal=1, bound=2, evidence="its time line")
