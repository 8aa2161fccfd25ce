"""The memory of the whole node, and what piriscale takes of the node."""

import os
import time

from tests.bench.compare.limit_sum import LimitSum
from tests.bench.compare.orders import restarting
from tests.vm.guest.board import system
from tests.vm.guest.board.peaks import six_services
from tests.vm.guest.board.system import CGROUPS, field

SETTLE_S, IDLE_S = 15, 30


def idle(stage, way="crun"):
    six_services(stage, way)
    time.sleep(SETTLE_S)
    before = system.cpu_s()
    time.sleep(IDLE_S)
    percent = {unit: round(100 * value / IDLE_S, 2) for unit, value in system.cpu_s_since(before).items()}
    anonymous = {unit: round(field(one / "memory.stat", "anon") / 2**20, 1) for unit, one in system.ours().items()}
    return {"anonymous_mib": anonymous, "cpu_percent": percent} | ({} if way == "rootless" else _watcher())


def _watcher():
    pid = system.watcher_pid()
    cgroup = system.cgroup_of_process(pid)
    levels = [one for one in (cgroup, *cgroup.parents) if CGROUPS in one.parents]
    protected = (max(int((one / f"memory.{kind}").read_text()) for kind in ("min", "low")) for one in levels)
    return {
        "niceness": os.getpriority(os.PRIO_PROCESS, pid),
        "weights": {one.name: int((one / "cpu.weight").read_text()) for one in levels},
        "protected_mib": min(protected) >> 20,
    }


def leak(stage, host_mib):
    """A service leaks beside a large store that piriscale does not manage."""
    store = stage.service("store", 1000, restarting("grow inf 900"), label="role=store")
    leaking = stage.service("leak", 128)
    stage.await_watched(leaking.name)
    host = stage.host_program(host_mib)
    available_mib = system.available_mib()
    with LimitSum([leaking]) as limit:
        # A kill earns a higher limit, so the second run tests another way to a raise.
        survived = [leaking.survives("grow", 60, 2048) for _ in range(2)]
    return {
        "available_mib": available_mib,
        "highest_limit_mib": limit.highest_mib,
        "leak_survived": any(survived),
        "others_survived": store.survives("burn", 0) and host.poll() is None,
        "kills_by_the_node": stage.journal("-k").count("global_oom"),
    }
