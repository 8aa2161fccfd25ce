"""`restore` and the end of `up --temporary` on real containers, as the kernel sees them."""

import json
import os
import signal

import pytest

from tests.cli.system import configuration, until, workload
from tests.fixtures.podman import Box
from tests.system.test_ecu import BUSY

BACKGROUND = {"piriscale.class": "background"}
GROWS = (
    "sh",
    "-c",
    "trap 'dd if=/dev/zero of=/dev/shm/x bs=1M count=48' USR1; while :; do sleep 1000 & wait; done",
)
MIB = 2**20


def configured(folder, podman, more=""):
    settings = configuration(folder)
    text = settings.path.read_text(encoding="utf-8").replace("simulated_containers = 3\n", "")
    settings.path.write_text(
        text.replace('runtime = "simulated"', f'podman_url = "{podman.url}"').replace(
            "[broker]", f"{more}\n[broker]"
        ),
        encoding="utf-8",
    )
    return settings


def start(podman, name, *command, **options):
    return Box(podman, name, podman.run(name, *command, **options))


def cpu(box):
    """The quota in millicores, and whether the weight is the lowest."""
    files = box.everything
    weight = int(files.get("cpu.shares") or files["cpu.weight"])
    return box.quota_and_period[0] // 100, weight <= 2


def borrows(job):
    quota, lowest = cpu(job)
    assert lowest or quota == 100, "a job with a loan must have the lowest weight"
    return quota > 100


@pytest.mark.alone
def test_restore_ends_a_loan_but_takes_no_memory_in_use_and_resume_lends_again(own_podman, tmp_path):
    raised = 'mode = "drive"\n[[policy]]\nworkload = "cache"\nmode = "drive"\nmin = { memory = "128Mi" }'
    settings = configured(tmp_path, own_podman, raised)
    job = start(own_podman, "job", *BUSY, cpus=0.1, labels=BACKGROUND)
    cache = start(own_podman, "cache", *GROWS, cpus=0.1, memory_mib=32)
    with settings.child("up", "--log-level", "warning") as up:
        until(lambda: borrows(job) and cache.memory == 128 * MIB, "the job borrows, and the cache is raised")
        os.kill(cache.pid, signal.SIGUSR1)
        until(lambda: cache.memory_in_use > 48 * MIB, "the cache has grown")

        for arguments in (["--dry-run"], []):
            result = settings.cli("restore", "--all", "--json", *arguments)
            ends = [
                (one["workload_id"], one["limit"], one.get("reason"))
                for one in json.loads(result.stdout)["changes"]
            ]
            assert ends == [
                ("job", "cpu_limit", None),
                ("cache", "memory_limit", "BELOW_USAGE"),
                ("job", "cpu_shares", None),
            ]
            assert result.exit_code == 1
            assert borrows(job) == bool(arguments)
        assert (cpu(job), cache.memory) == ((100, False), 128 * MIB)

        assert settings.cli("resume").exit_code == 0
        until(lambda: cpu(job)[0] > 100, "the job borrows again")
        assert cpu(job)[1]

        assert settings.cli("own", "job").exit_code == 0
        until(lambda: borrows(job), "the job borrows after `own`, too")
        assert workload(settings, "job")["demand"]["baseline"]["cpu_limit"] == 100
        assert up.end() == 0


@pytest.mark.alone
def test_a_temporary_run_gives_back_loans_and_preallocation_but_leaves_a_limit_set_by_hand(own_podman, tmp_path):
    settings = configured(tmp_path, own_podman)
    job = start(own_podman, "job", *BUSY, cpus=0.1, labels=BACKGROUND)
    web = start(own_podman, "web", cpus=0.1, memory_mib=64, labels={"piriscale.preallocate": "memory"})
    with settings.child("up", "--temporary", "--log-level", "warning") as up:
        until(lambda: borrows(job) and web.memory == 256 * MIB, "the job borrows, and memory is preallocated")
        assert settings.cli("scale", "web", "--cpu", "0.3").exit_code == 0

        assert up.end(signal.SIGINT) == 0

    assert (cpu(job), cpu(web), web.memory) == ((100, False), (300, False), 64 * MIB)
    assert "a second Ctrl-C skips this" in up.err
    assert "job on hpc-1: CPU " in up.err


def baseline_mib(settings):
    """None: piriscale has not started yet, or does not know the container."""
    shown = json.loads(settings.cli("status", "--json").stdout or "{}").get("workloads", ())
    return next((one["baselines"]["memory_limit"]["value"] for one in shown if one.get("baselines")), None)


def test_a_raise_is_no_baseline_in_the_next_temporary_run_but_the_owners_increase_is(own_podman, tmp_path):
    settings = configured(tmp_path, own_podman)
    web = start(own_podman, "web", cpus=0.5, memory_mib=64, labels={"piriscale.class": "service"})
    own_podman.command("update", "--memory=128m", "--memory-swap=256m", "web")  # what an earlier run has left
    with settings.child("up", "--temporary", "--log-level", "warning") as up:
        until(lambda: baseline_mib(settings), "the container is known")
        assert (baseline_mib(settings), web.memory) == (64, 128 * MIB)

        own_podman.command("update", "--memory=512m", "--memory-swap=1g", "web")
        until(lambda: baseline_mib(settings) == 512, "the increase is the baseline")
        assert (up.end(), web.memory) == (0, 512 * MIB)


def test_a_container_that_is_recreated_with_its_preallocated_memory_keeps_it(own_podman, tmp_path):
    settings = configured(tmp_path, own_podman)
    web = start(own_podman, "web", cpus=0.1, memory_mib=64, labels={"piriscale.preallocate": "memory"})
    with settings.child("up", "--log-level", "warning") as up:
        until(lambda: web.memory == 256 * MIB, "memory is preallocated")
        until(lambda: (workload(settings, "web").get("demand") or {}).get("preallocated"), "the plan shows it")

        own_podman.command("rm", "--force", "--time", "0", "web")
        web = start(own_podman, "web", cpus=0.1, memory_mib=256)

        def is_unmanaged_and_unplanned():
            """PolicyManager deletes its plan only when it has nothing left to take back."""
            state = workload(settings, "web")
            return state.get("actual") and not (state.get("desired") or state.get("demand"))

        until(is_unmanaged_and_unplanned, "the new container is known, and the plan has ended")
        assert web.memory == 256 * MIB
        assert "nothing to restore" in settings.cli("restore", "web").stdout
        assert up.end() == 0


@pytest.mark.alone
def test_a_second_ctrl_c_does_not_wait_for_a_podman_that_hangs(own_podman, tmp_path):
    settings = configured(tmp_path, own_podman)
    job = start(own_podman, "job", *BUSY, cpus=0.1, labels=BACKGROUND)
    with settings.child("up", "--temporary", "--log-level", "error") as up:
        until(lambda: borrows(job), "the job borrows")
        own_podman.freeze()
        try:
            up.send(signal.SIGINT)
            assert "giving back" in up.read_error()
            up.send(signal.SIGINT)
            assert "skipped, so containers may keep" in up.read_error()
        finally:
            own_podman.thaw()
        assert up.finish() == 0
    assert "Traceback" not in up.err
