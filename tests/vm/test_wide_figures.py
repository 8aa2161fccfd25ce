"""The figures of the wide board follow from what its guest has recorded. No machine is needed."""

from itertools import chain

import pytest

from tests.bench.tables import markdown
from tests.vm.wide.figures import Run, report_of
from tests.vm.wide.scenes import SCENES, Play


def levels(limit_cpus, used_s):
    """A container's cgroup, which has no limit, and its unit's."""
    unit = {
        "cpu.max": f"{round(limit_cpus * 100_000)} 100000\n",
        "cpu.stat": f"usage_usec {round(used_s * 1e6)}\nthrottled_usec 0\n",
        "cpu.pressure": "some avg10=0.00 total=0\nfull avg10=0.00 total=0\n",
        "cpu.weight": "100\n",
        "cpu.idle": "0\n",
    }
    return [unit | {"cpu.max": "max 100000\n"}, unit]


def run_of(slow_frames=(), finished_s=12, *, psi=True):
    """`nav` is raised half a second into its peak. The job uses 5 CPUs before that peak, and then 1."""

    def look(second):
        job_s = 5 * (min(second, 1) + 2) + max(0, second - 1)
        found = {"nav": levels(4 if second > 1.5 else 2, 0), "media": levels(1, 0), "job": levels(6, job_s)}
        for level in () if psi else chain(*found.values()):
            del level["cpu.pressure"]
        return found

    frames = [(number / 30, 0.3 if number in slow_frames else 0.01) for number in range(30 * finished_s)]
    recorded = {
        "items": {"nav": frames, "media": [(number / 200, 0.1) for number in range(2400)], "job": []},
        "looks": [(tenth / 10, look(tenth / 10)) for tenth in range(-20, 121)],
        "idle_s": [tenth / 4 for tenth in range(141)],
    }
    return Run(Play(SCENES["wide"]), recorded | {"own_cpu_s": 1.4, "why": "", "log": ""})


def test_the_figures_of_a_run():
    run = run_of(slow_frames=(30, 31, 90))
    assert {name: value for (name, _unit), value in run.figures().items()} == pytest.approx(
        {
            "nav late": 0.5,
            "media late": 0,
            "nav has its limit after": 0.5,
            "jobs used": 1.4,
            "jobs used while calm": 5,
            "piriscale and its helpers used": 0.1,
        }
    )
    assert run.caught_up("nav")
    assert run.highest_limit_cpus("nav", 0, 1) == 2
    assert "  3.00  2.5 |  4.00  0.00   0%   0    100   300! |" in run.timeline()


def test_without_psi_the_timeline_claims_no_waiting():
    assert "  3.00  2.5 |  4.00  0.00        0    100    10  |" in run_of(psi=False).timeline()


def test_frames_that_were_never_finished_are_late():
    run = run_of(finished_s=8)
    assert (run.late_s("nav"), run.caught_up("nav")) == (3, False)


def test_the_report_has_the_median_and_the_worst_run():
    runs = [run_of(), run_of(slow_frames=(30,)), run_of(finished_s=8)]
    assert "| nav late | 0.25 s (3) |" in markdown(report_of({("wide", "piriscale"): runs}))


def test_a_seed_gives_all_contenders_the_same_loads():
    def loads(contender, seed):
        return [one["words"] for one in Play(SCENES["wide"], contender, seed).for_guest()["containers"].values()]

    assert loads("piriscale", 1) == loads("weights", 1)
    assert Play(SCENES["wide"], seed=1).services != Play(SCENES["wide"], seed=2).services
    assert tuple(Play(SCENES["wide"]).services) == SCENES["wide"].services
