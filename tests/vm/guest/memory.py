"""What only cgroup v2 and systemd can show of memory, and of the kernel's notices about limits.

Prints JSON: python -m tests.vm.guest.memory URL IMAGE
"""

import json
import os
import signal
import sys
import time
from functools import partial

from components.node_agent.runtime import ContainersChanged
from tests.vm.guest.bench import BYTES_PER_MIB, HELD_MIB, HOLD, Bench, resource_limits, run
from tests.vm.guest.cells import WORKS, both, tried, wait_until
from tests.vm.guest.lifecycle import until, watching

LIMIT_WRITTEN = ContainersChanged(limits_only=True, urgent=True)


def set_property(identity, setting):
    user = [] if os.geteuid() == 0 else ["--user"]
    run("systemctl", *user, "set-property", "--runtime", f"libpod-{identity}.scope", setting)


def written(bench):
    """The CPU limits that samples show after Podman, systemd and a person wrote one."""
    identity, shown = bench.start("app", **resource_limits(cpu=500, memory=128)), []
    file = bench.kernel("app").directories("cpu")[0] / "cpu.max"
    writes = {
        400: partial(bench.cli, "update", "--cpus", "0.4", "app"),
        300: partial(set_property, identity, "CPUQuota=30%"),
        200: partial(file.write_text, "20000 100000"),
    }
    with watching(bench) as (runtime, notices):
        app = runtime.resolve("app")
        for wanted, write in writes.items():
            runtime.sample(app)
            write()
            while runtime.sample(app).limits.cpu_limit != wanted:
                until(notices, LIMIT_WRITTEN)
            shown.append(wanted)
        watch = runtime._kernel._readers[app.id, app.pid].watch
        wait_until(lambda: runtime.sample(app) and watch.quiet)  # so it was not found by polling
    bench.remove("app")
    return shown


def high(bench):
    """A container that `MemoryHigh=` throttles: its limit, whether it shows a shortage, and what a raise does."""
    script = f"until [ -e /go ]; do /bin/busybox sleep 0.2; done; {HOLD}"
    set_property(bench.start("app", script=script, **resource_limits(memory=128)), "MemoryHigh=24M")
    app = bench.runtime.resolve("app")
    bench.cli("exec", "app", "/bin/busybox", "touch", "/go")
    wait_until(lambda: bench.runtime.read(app).counters.memory_limit_hits)
    seen, raised = bench.runtime.read(app), bench.update("app", memory_limit=256)
    set_property(app.id, "MemoryHigh=infinity")
    bench.remove("app")
    return [seen.limits.memory_limit, raised.reason, "memory.high" in raised.message]


def back_to_its_own(bench):
    """A container that nearly fills its own limit is raised, and lowered again. Nothing may be killed."""
    own = HELD_MIB + 10
    bench.start("app", script=HOLD, **resource_limits(memory=own))
    view = bench.kernel("app")
    wait_until(lambda: view.memory_used() > HELD_MIB * BYTES_PER_MIB)
    cell = both(tried(bench, "app", memory_limit=2 * own), tried(bench, "app", memory_limit=own))
    killed = view.killed()
    bench.remove("app")
    return "killed" if killed else WORKS if cell.result == WORKS else cell.detail


def job(bench):
    """How a job ended that the kernel killed and Podman removed, and the limit of each kill."""
    with watching(bench) as (runtime, _):
        ended = []
        bench.start("job", script="exec /bin/busybox tail /dev/zero", remove=True, **resource_limits(memory=16))
        wait_until(lambda: ended.extend(one for one in runtime.ended() if one.name == "job") or ended)
        return [ended[0].exit_code, ended[0].oom_killed, [one.limits.memory_limit for one in runtime.oom_kills()]]


def causes(bench):
    """The causes of two kills in a pod of 48 MiB, and whether a container that was removed could be blamed."""
    bench.cli("pod", "create", "--infra=false", "--share=", "--memory=48m", "--name=tight")
    script = "trap 'exec /bin/busybox tail /dev/zero' USR1; /bin/busybox sleep 1000 & wait"
    with watching(bench) as (runtime, _):
        bench.start("removed", **resource_limits(memory=16))
        witness, kills = runtime._machine.witness(runtime.resolve("removed")), []
        for name, mib in (("small", 16), ("large", 120)):
            bench.start(name, script=script, pod="tight", **resource_limits(memory=mib))
            runtime.read(member := runtime.resolve(name))
            time.sleep(1)
            os.kill(member.pid, signal.SIGUSR1)
            wait_until(lambda name=name: any(one.name == name for one in runtime.ended()))
            kills += [[one.container.name, one.cause, one.parent_limit] for one in runtime.oom_kills()]
        bench.remove("removed")
        suspects = witness.suspects(time.time(), 0)
    bench.cli("pod", "rm", "--force", "tight")
    return [*kills, suspects]


EXPECTED = {
    written: [400, 300, 200],
    high: [24, "PARENT_LIMIT", True],
    back_to_its_own: WORKS,
    job: [137, True, [16]],
    causes: [["small", "CONTAINER", None], ["large", "PARENT", 48], []],
}


def result(step, bench):
    try:
        return step(bench)
    except Exception as error:  # noqa: BLE001 - the next step is tried all the same
        return f"{type(error).__name__}: {error}"


if __name__ == "__main__":
    url, image = sys.argv[1:]
    here = Bench(url, partial(run, "podman"), image)
    print(json.dumps({step.__name__: result(step, here) for step in EXPECTED}))
