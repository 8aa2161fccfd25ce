"""Shortages and kills get their true names with cgroup v2, Podman 5 and systemd too, on the emulated board."""

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]


@pytest.mark.parametrize("scene", ["sockets", "hugetlb"])
def test_memory_outside_a_programs_own_pages_is_raised_for(board, scene):
    found = board.play(f"shortages.{scene}")
    assert found["printed"] == "all are full" and found["limit"] >= 128, found["log"]


def test_a_service_that_rereads_its_files_is_held_back_and_gets_memory(board):
    found = board.play("shortages.rereading")
    assert found["limit"] == 100 and " held back for " in found["why"], found["log"]


@pytest.mark.parametrize(
    ("program", "options", "advised"),
    [
        ("THREADS", ["--pids-limit=20"], "--pids-limit"),
        ("WRITES", ["--shm-size=8m"], "--shm-size"),
        ("OPENS", [], "--ulimit nofile"),
    ],
)
def test_any_other_limit_that_refuses_something_is_named_with_its_option(board, program, options, advised):
    found = board.play("shortages.other_limit", program=program, options=options)
    assert advised in found["status"] and advised in found["why"], found["log"]


@pytest.mark.parametrize(("program", "leaks"), [("LEAKS", True), ("RAMP", False)])
def test_a_higher_maximum_is_advised_after_growth_and_only_a_leak_is_called_one(board, program, leaks):
    found = board.play("shortages.growth", program=program)
    named = {"likely a memory leak" in found[command] for command in ("status", "why", "recommend")}
    assert named == {leaks} and "memory-max=512Mi" in found["why"], found["log"]
    assert ("if it leaks, mend it" in found["why"]) == leaks, found["log"]


def test_a_kill_in_a_cgroup_below_the_containers_own_is_reported(board):
    found = board.play("shortages.nested_kill")
    assert found["kills"] == 1 and "OOM-killed" in found["why"], found["log"]


def test_a_quadlet_that_lost_a_worker_and_later_needs_sigkill_was_stopped(board):
    found = board.play("shortages.stop_after_kill")
    assert found["kills"] == 1 and "OOM-killed" not in found["status"], found["log"]


def test_jobs_that_exit_with_3_are_not_blamed_for_the_kills_beside_them(board):
    found = board.play("shortages.failures_beside_kills")
    assert found["kills"] >= 5 and not found["blamed"], found["log"]
