"""The starts of containers and of the agent."""

import re
import time

from tests.vm.guest.board import system
from tests.vm.guest.board.stage import HEALTH, PERMIT_STATUS
from tests.vm.guest.board.system import AGENT, run, until

FILLS = """
import time
with open("/sys/fs/cgroup/memory.max") as file:
    limit = int(file.read()) >> 20
with open("/proc/self/statm") as file:
    _, resident, shared, *_ = map(int, file.read().split())
kept = [b"x" * 2**20 for _ in range(int({mib}) - (resident - shared) // 256)]
with open(__file__ + ".seen", "a") as file:
    print(limit, file=file)
time.sleep(1e6)
"""
"""Its first act is to fill its memory as fast as it can. It then notes the limit that it saw at its start."""
FILLS_LATER = """
import os, time
while not os.path.exists("/srv/now"):
    time.sleep(0.2)
kept = b"x" * 2**28
"""
RUNS = 4
RECORDED_S = 14
"""Podman learns of the raises of several containers when the node has been quiet for 10 s."""
REPEATED_S = 7
"""The agent repeats the report of a kill twice within this time."""


def very_first(stage):
    until(lambda: stage.last(PERMIT_STATUS), "the empty node has a permit")
    earlier = run("podman", "events", "--stream=false", "--filter=event=create").splitlines()
    name = stage.main_process("first", 64, FILLS.format(mib=120))
    until(lambda: _seen(stage, name) or system.kills(), "it has filled its memory, or is killed")
    return {"earlier_containers": len(earlier), "survived": bool(_seen(stage, name))}


def restarts(stage):
    """One program sizes its heap by its limit. The other really needs more than it was created with."""
    until(lambda: stage.last(PERMIT_STATUS), "the node has a permit")
    kills, sizes = system.kills(), {"heap": "0.85 * limit", "model": 130}
    names = {kind: stage.main_process(kind, 100, FILLS.format(mib=mib)) for kind, mib in sizes.items()}
    stored = {name: [] for name in names.values()}
    for _ in range(RUNS - 1):
        time.sleep(RECORDED_S)
        for name, limits in stored.items():
            limits.append(int(run("podman", "inspect", "--format={{.HostConfig.Memory}}", name)) >> 20)
            run("podman", "restart", "--time=0", name)
    time.sleep(3)
    found = {kind: {"seen_mib": _seen(stage, name), "stored_mib": stored[name]} for kind, name in names.items()}
    return found | {"kills": system.kills() - kills}


def kill_after_raises(stage):
    """A main process is raised twice, and is killed at its maximum a moment later."""
    name = stage.main_process("hasty", 64, FILLS_LATER)
    stage.await_watched(name)
    (stage.folder / "now").touch()
    until(lambda: stage.last(f"{HEALTH}/{name}").get("oom_kills"), "the kill is reported")
    kernel_kib = re.findall(r"memory: usage \d+kB, limit (\d+)kB", stage.journal("-k"))[-1]
    return {"kernel_mib": int(kernel_kib) >> 10, "reported_mib": stage.last(f"{HEALTH}/{name}").get("oom_limit")}


def unwatched_kills(stage):
    """While the agent is stopped, one container loses a worker, and another its main process."""
    kills, service = system.kills(), stage.service("worker", 64)
    names = {"main": stage.main_process("main", 64, FILLS_LATER), "worker": service.name}
    stage.await_watched(*names.values())
    run("systemctl", "stop", AGENT)
    try:
        assert not service.survives("grow", 400, 256)
        (stage.folder / "now").touch()
        run("podman", "wait", names["main"])
    finally:
        run("systemctl", "start", AGENT)

    def reported():
        return {kind: stage.last(f"{HEALTH}/{name}").get("oom_kills", 0) for kind, name in names.items()}

    until(lambda: any(reported().values()), "a kill is reported")
    time.sleep(REPEATED_S)
    return {"kills": system.kills() - kills, "reported": reported()}


def _seen(stage, name):
    file = stage.folder / f"{name}.py.seen"
    return list(map(int, file.read_text().split())) if file.exists() else []
