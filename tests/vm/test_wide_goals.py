"""How late the services of the wide board may be, on the kernels that vehicles have.

The board's clock counts instructions, so these times do not depend on the host. A scene is played with three
seeds. Where a peak nearly fills the processors, one late start takes seconds to drain, so those scenes get five.
"""

from contextlib import contextmanager
from statistics import median

import pytest

from tests.requirements import require
from tests.vm.fleet import can_build
from tests.vm.goals import judge
from tests.vm.wide.board import WideBoard
from tests.vm.wide.scenes import SCENES, Play

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]

UNDRAINED_S = 5
"""A backlog that never drains makes most of a peak of 6 s late. Without a raise, a service is late for longer."""
LONGEST_BACKLOG_MS = 500
"""A backlog stays below this while the service gets about as much CPU as it needs."""


@contextmanager
def booted(scratch, **kind):
    require(can_build() is None, can_build() or "")
    with WideBoard(scratch, **kind) as board:
        board.set_up()
        yield board


@pytest.fixture(scope="module", params=[True, False], ids=["psi", "no-psi"])
def board(request, tmp_path_factory):
    with booted(tmp_path_factory.mktemp("wide"), psi=request.param) as board:
        yield board


def play(board, scene):
    seeds = range(5 if scene in {"urgent", "busy-host"} else 3)
    runs = [board.run_of(Play(SCENES[scene], seed=seed)) for seed in seeds]
    print("", *(f"{scene}, seed {run.play.seed}: {run}" for run in runs), sep="\n")
    return runs


def judge_lateness(runs, role, goal_s, *, bound_s=None, of=median):
    """Without a bound of its own, the goal is the bound."""
    worst = max(runs, key=lambda run: run.late_s(role))
    late_s = of(run.late_s(role) for run in runs)
    what = f"the {of.__name__} of the late seconds of {role}"
    judge(what, late_s, goal=goal_s, bound=bound_s or goal_s, evidence=worst.timeline())


def judge_worst_run(runs, role, goal_s):
    """Judge a service that can hardly drain a backlog. Its late seconds vary widely, but the backlog does not."""
    judge_lateness(runs, role, goal_s, bound_s=UNDRAINED_S, of=max)
    for run in runs:
        assert max(run.worst_ms(role).values()) <= LONGEST_BACKLOG_MS, run.timeline()


@pytest.mark.parametrize(
    ("scene", "goals_s"),
    [
        ("wide", {"nav": 0.75, "media": 0.75}),
        ("urgent", {"urgent": 2}),
        ("two-ranks", {"nav": 0.5, "map": 0.5}),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_the_services_are_in_time(board, scene, goals_s):
    runs = play(board, scene)
    for role, goal_s in goals_s.items():
        judge_lateness(runs, role, goal_s)


def test_a_service_is_in_time_beside_a_busy_host(board):
    runs = play(board, "busy-host")
    judge_lateness(runs, "nav", 1)
    judge_worst_run(runs, "nav", 0.5)


def test_a_go_service_is_served_beside_an_unused_raise_as_on_an_empty_node(board):
    alone_s = median(run.late_s("go") for run in play(board, "go-alone"))
    runs = play(board, "go-beside-raise")
    for run in runs:
        begins_s = run.play.services[0].peak_s[0]
        assert run.highest_limit_cpus("earlier", begins_s - 0.5, begins_s) > 4, run.timeline()
    judge_lateness(runs, "go", alone_s + 0.75)


def test_the_services_keep_up_on_a_real_time_kernel_without_psi_and_under_cgroupfs(tmp_path):
    with booted(tmp_path, psi=False, real_time=True, cgroupfs=True) as board:
        assert "PREEMPT_RT" in board.check("uname", "-v")
        assert board.check("podman", "info", "--format={{.Host.CgroupManager}}") == "cgroupfs\n"
        runs = play(board, "wide")
    judge_lateness(runs, "media", 0.75)
    judge_lateness(runs, "media", 1.5, of=max)
    # This kernel queues the threads of nav beside idle processors, so nav misses its goal.
    judge_worst_run(runs, "nav", 1)
