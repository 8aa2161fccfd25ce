"""Whether a container that starts again and again is in trouble."""

from tests.twins.containers import Workload
from tests.twins.scene import Pair, Scene

LIMIT = 100
NOTICED, LEFT_ALONE = {"status": 1, "raised": True}, {"status": 0, "raised": False}


def _worker(start, run_s, endings, *, fps=None):
    """Each run computes at its limit. `endings` has each run's exit code, and Podman's count after it."""
    stage = start(Workload("app", LIMIT, 1000, labels={"fps-min": "7"}))
    is_raised = False
    for ending in endings:
        stage.wait(run_s)
        if fps:
            stage.report("app", fps=fps)
        is_raised |= stage.limits("app").cpu_limit > LIMIT
        stage.restart_by_policy(stage.apps["app"], *ending)
    stage.wait(run_s)
    return {"status": stage.status("app"), "raised": is_raised}


def a_watchdog_ends_each_run(start, draw):
    code = draw.choice(137, 143, 0)
    return _worker(start, draw.choice(5, 6, 8), [(code, count) for count in range(1, 10)])


def it_answers_once_and_then_each_run_hangs(start, draw):
    stage = start(Workload("app", LIMIT, 5, labels={"latency-ms": "300"}))
    run_s = draw.choice(10, 6, 15)
    stage.wait(2)
    stage.report("app", latency_ms=20)
    for count in range(1, 90 // run_s):
        stage.wait(run_s)
        stage.restart_by_policy(stage.apps["app"], 143, count)
    stage.wait(3)
    return stage.status("app")


def a_job_is_repeated_on_purpose(start, draw):
    return _worker(start, draw.choice(10, 8, 15), [(0, count) for count in range(1, 6)], fps=25)


def timeout_ends_each_run_on_purpose(start, draw):
    code = draw.choice(143, 124)
    return _worker(start, draw.choice(7, 10, 15), [(code, count) for count in range(1, 6)], fps=25)["status"]


def one_restart(start, draw):
    return _worker(start, draw.choice(20, 25), [(draw.choice(137, 143, 0), 1)])


def its_owner_restarts_it(start, draw):
    return _worker(start, draw.choice(8, 12), [(draw.choice(143, 137), 0)] * 5)


PAIRS = [
    Pair(
        "restarts",
        Scene(a_watchdog_ends_each_run, NOTICED),
        Scene(a_job_is_repeated_on_purpose, LEFT_ALONE),
        Scene(timeout_ends_each_run_on_purpose, 0),
        Scene(it_answers_once_and_then_each_run_hangs, 1),
        Scene(one_restart, LEFT_ALONE),
        Scene(its_owner_restarts_it, LEFT_ALONE),
    ),
]
