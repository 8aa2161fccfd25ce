"""The scenes of the wide board. The tests assert states, and `-s` shows the figures."""

import pytest

from tests.requirements import require
from tests.vm.fleet import can_build
from tests.vm.wide.board import WideBoard
from tests.vm.wide.scenes import SCENES, Play

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]

AFTER_S = 6
"""Time for a queue to drain, whatever the speed of the raise was."""


@pytest.fixture(scope="module")
def play(tmp_path_factory):
    require(can_build() is None, can_build() or "")
    with WideBoard(tmp_path_factory.mktemp("wide")) as board:
        board.set_up()

        def play(scene, contender="piriscale"):
            run = board.run_of(Play(SCENES[scene], contender, after_s=AFTER_S))
            print(f"\n{scene}, {contender}: {run}")
            return run

        yield play


def assert_is_served(run, service):
    assert run.highest_limit_cpus(service.name, *service.peak_s) >= service.peak_cpus, run.timeline()
    assert run.caught_up(service.name), run.timeline()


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


@pytest.mark.parametrize("scene", ["six", "go"])
def test_without_a_job_each_service_gets_its_peak(play, scene):
    run = play(scene)
    for service in run.play.services:
        assert_is_served(run, service)
