"""A node that nobody looks after: its clock is wrong, its power is cut, and its files vanish."""

import json
import shutil
import time
from pathlib import Path

from tests.vm.guest.board.stage import HEALTH, IMAGE, PERMIT_STATUS, SERVICE
from tests.vm.guest.board.starts import FILLS_LATER, REPEATED_S
from tests.vm.guest.board.system import AGENT, OURS, PRIVATE, as_owner, property_of, run, until

PIRISCALE = ("piriscale", "-c", "/etc/piriscale/piriscale.toml")
STATE = "resources/state/piriscale"
EXITS_LATER = "import os, time\nwhile not os.path.exists('/srv/end'): time.sleep(0.2)\nos._exit(3)"
KEPT = ("paused", "scaled")


def clock_step(stage, step_s):
    """After the step, one service has a peak, one is killed and removed at once, and one exits."""
    service, exits = stage.service("peak", 64), stage.main_process("exits", 64, EXITS_LATER)
    stage.await_watched(service.name, exits)
    time.clock_settime(time.CLOCK_REALTIME, time.time() + step_s)
    survived = service.survives("grow", 100, 150)
    killed = stage.main_process("killed", 32, FILLS_LATER, "--rm")
    stage.await_watched(killed)
    (stage.folder / "now").touch()
    until(lambda: stage.last(f"{HEALTH}/{killed}").get("oom_kills"), "the kill is reported")
    time.sleep(REPEATED_S)
    kills, began = stage.last(f"{HEALTH}/{killed}")["oom_kills"], time.monotonic()
    (stage.folder / "end").touch()
    code = until(lambda: stage.last(f"{STATE}/{exits}").get("exit_code"), "the exit is reported")
    exit_s = round(time.monotonic() - began, 1)
    stored = ("podman", "inspect", "--format={{.HostConfig.Memory}}", service.name)
    until(lambda: int(run(*stored)) > 150 << 20, "Podman learns of the raise")
    return {
        "survived": survived,
        "kills": kills,
        "exit_code": code,
        "exit_seen_after_s": exit_s,
        "peak_in_history": service.name in run(*PIRISCALE, "history", "--json"),
    }


def before_power_cut(stage):
    """The broker has just saved, so it would not do that again by itself for minutes."""
    for name in KEPT:
        options = ("--network=none", "--memory=64m", "--cpus=0.2", f"--label={SERVICE}")
        run("podman", "run", "-d", f"--name={name}", *options, IMAGE, "busybox", "sleep", "100000")
    stage.await_watched(*KEPT)
    run("systemctl", "kill", "--signal=USR1", PRIVATE)
    time.sleep(1)
    run("sync")
    run(*PIRISCALE, "pause", "paused")
    run("mosquitto_pub", *as_owner(), "-r", "-t", "control/mode", "-m", '{"mode": "parking"}')
    run(*PIRISCALE, "scale", "scaled", "--cpu", "300m")
    return {}


def after_power_cut(stage):
    stage.callback(run, "podman", "rm", "--force", "--time=0", *KEPT)
    run("systemctl", "start", *OURS)
    run("podman", "start", *KEPT)
    until(lambda: stage.last(f"{STATE}/scaled").get("sync_state") == "SYNCHRONIZED", "its limits are verified")
    time.sleep(5)
    return {
        "mode": json.loads(run("mosquitto_sub", "-t", "control/mode", "-C", "1", "-W", "5"))["mode"],
        "paused": stage.last("control/scaling").get("paused"),
        "watched": [one["workload_id"] for one in stage.last(PERMIT_STATUS)["workloads"]],
        "desired_cpu": stage.last(f"{STATE}/scaled")["desired"]["cpu_limit"],
    }


def folder_vanishes(stage):
    """The agent's unit has its own view of /run, most of which it may not write."""
    service, agent = stage.service("early", 64), property_of(AGENT, "MainPID")
    stage.await_watched(service.name)
    (state,) = Path("/run").glob("piriscale*/**/instant.json")
    shutil.rmtree(Path(*state.parts[:3]))
    late = stage.service("late", 64)
    stage.await_watched(late.name)
    survived = [one.survives("grow", 100, 150) for one in (service, late)]
    return {"survived": survived, "is_back": state.exists(), "restarted": property_of(AGENT, "MainPID") != agent}
