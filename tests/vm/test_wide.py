"""The scenes of the wide board. The tests assert states, and `-s` shows the figures."""

from itertools import pairwise

import pytest

from tests.requirements import require
from tests.vm.fleet import can_build
from tests.vm.wide.board import WideBoard
from tests.vm.wide.scenes import SCENES, Play

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]

AFTER_S = 6
"""Time for a queue to drain, whatever the speed of the raise was."""


@pytest.fixture(scope="module")
def board(tmp_path_factory):
    require(can_build() is None, can_build() or "")
    with WideBoard(tmp_path_factory.mktemp("wide")) as board:
        board.set_up()
        yield board


@pytest.fixture
def play(board):
    def play(scene, contender="piriscale"):
        run = board.run_of(Play(SCENES[scene], contender, after_s=AFTER_S))
        print(f"\n{scene}, {contender}: {run}")
        return run

    return play


def assert_is_served(run, service):
    assert run.highest_limit_cpus(service.name, *service.peak_s) >= service.peak_cpus, run.timeline()
    assert run.caught_up(service.name), run.timeline()


def taken_of_set(service, step):
    """A limit that is neither raised nor needed blocks no raise. Its usage counts, and can dip to a half."""
    is_calm = step.second < service.peak_s[0] + 0.2 and step.limit_cpus <= service.cpus
    return service.calm_cpus / 2 if is_calm else step.limit_cpus


def test_the_containers_in_a_partition_have_its_processors(board):
    """It comes first, because the hold of a pinned container from another scene would count in its set."""
    found = board.play("sets.partition")
    assert found["sets"] == {"0-1": 1800, "2-7": 6000}, found["log"]
    assert found["inside"]["succeeds"] and "INFEASIBLE" in found["outside"]["text"], found["log"]
    assert "processors 2-7 (isolated): 5 of 6 CPU allocated; pinned: inside" in found["status"]


def test_offline_processors_are_less_capacity_and_no_drift(board):
    found = board.play("sets.offline")
    assert found["sets"]["4-5"] == 2000 and found["memory"]["succeeds"], found["log"]
    assert "FAILED" not in found["states"], found["log"]


def test_the_loads_use_what_they_should_and_the_limits_hold(play):
    run = play("wide", "fixed")
    for service in run.play.services:
        assert_is_served(run, service)
        assert run.used_cpus([service.name], *service.peak_s) == pytest.approx(service.peak_cpus, rel=0.1)
    assert run.used_cpus(["job"], 0, 10) == pytest.approx(0.5, rel=0.1)


@pytest.mark.parametrize(
    ("scene", "contender"),
    [
        *(("wide", one) for one in ("piriscale", "threshold", "throttling")),
        *((one, "piriscale") for one in ("wide-quadlets", "wide-two-jobs", "wide-unlimited")),
    ],
)
def test_jobs_borrow_while_the_services_are_calm_and_the_services_get_their_peaks(play, scene, contender):
    run = play(scene, contender)
    jobs = [job.name for job in run.play.scene.jobs]
    assert run.used_cpus(jobs, -1, 1) > 2, run.timeline()
    assert all(step.idle or step.weight == 1 for job in jobs for step in run.during(job, -1, 1)), run.timeline()
    for service in run.play.services:
        assert_is_served(run, service)


def test_lower_priorities_give_what_an_urgent_service_needs(play):
    run = play("urgent")
    urgent, *others = run.play.services
    assert all(run.highest_limit_cpus(one.name, 0, urgent.peak_s[0]) > 2 for one in others), run.timeline()
    assert_is_served(run, urgent)


@pytest.mark.parametrize("scene", ["pinned", "pinned-with-job", "pinned-job-elsewhere"])
def test_pinned_services_get_their_peaks_within_their_processors(play, scene):
    run = play(scene)
    for service in run.play.services:
        assert_is_served(run, service)
    taken = [[taken_of_set(one, step) for step in run.steps[one.name]] for one in run.play.services]
    # The limits are read one after the other, so a single sample can count a transfer on both sides.
    assert max(map(min, pairwise(map(sum, zip(*taken, strict=True))))) <= 4.05, run.timeline()
    if run.play.scene.jobs:
        assert run.used_cpus(["job"], -1, 1) > 2, run.timeline()
        assert (run.used_cpus(["job"], 3, 6) > 3) == (scene == "pinned-job-elsewhere"), run.timeline()


def test_a_service_leaves_a_protected_container_its_limit_and_its_weight(play):
    run = play("protected")
    assert run.highest_limit_cpus("web", 0, 8) == pytest.approx(0.4, abs=0.03), run.timeline()
    assert max(one.weight for one in run.steps["web"]) <= max(100, run.steps["control"][-1].weight), run.timeline()
    assert run.caught_up("control"), run.timeline()


def test_isolated_processors_count_only_for_those_that_are_pinned_to_them(tmp_path):
    require(can_build() is None, can_build() or "")
    with WideBoard(tmp_path, "isolcpus=4-7") as board:
        board.set_up()
        found = board.play("sets.isolated")
    assert (found["alone"], found["sets"]) == (3600, {"0-3": 3600, "4-7": 4000}), found["log"]
    assert [found[one]["succeeds"] for one in ("six", "pinned", "beside")] == [False, True, False], found["log"]
    assert "processors 4-7 (isolated): 4 of 4 CPU allocated; pinned: control" in found["doctor"]


@pytest.mark.parametrize("scene", ["six", "go"])
def test_without_a_job_each_service_gets_its_peak(play, scene):
    run = play(scene)
    for service in run.play.services:
        assert_is_served(run, service)
