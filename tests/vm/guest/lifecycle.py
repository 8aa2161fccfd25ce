"""What happens to limits when others act: restarts, reloads of systemd, re-creation, updates behind our back."""

import os
import queue
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from components.node_agent.podman.adapter import PodmanRuntime
from components.node_agent.runtime import ContainersChanged, RuntimeFound
from tests.vm.guest.bench import Bench, resource_limits, run
from tests.vm.guest.cells import STEADY, WORKS, Cell, WrongError, kept_or_lost, snapshot, tried, wait_until

EVENT_TIMEOUT_S: Final = 60.0


def restarted(bench: Bench) -> Cell:
    bench.start("again", **resource_limits(cpu=500, memory=128))
    try:
        cell = tried(bench, "again", cpu_limit=900, memory_limit=200)
        if cell.result != WORKS:
            return cell
        bench.call("POST", "/containers/again/restart?t=0")
        return kept_or_lost(bench, "again", cpu=900, memory=200)
    finally:
        bench.remove("again")


def reloaded(bench: Bench) -> Cell:
    cell = tried(bench, STEADY, cpu_limit=955, memory_limit=210)  # half a percent, which systemd rounds up
    if cell.result != WORKS:
        return cell
    if not Path("/run/systemd/system").exists():
        return Cell("no systemd here")
    run("systemctl", *([] if os.geteuid() == 0 else ["--user"]), "daemon-reload")
    return kept_or_lost(bench, STEADY, cpu=955, memory=210)


def recreated(bench: Bench) -> Cell:
    old = bench.start("renewed", **resource_limits(cpu=500, memory=128))
    bench.runtime.resolve("renewed")
    bench.start("renewed", **resource_limits(cpu=500, memory=128))
    try:
        before = snapshot(bench.kernel("renewed"))
        late = bench.update("renewed", runtime_id=old, cpu_limit=900)
        if late.success or snapshot(bench.kernel("renewed")) != before:
            raise WrongError("a command for the old container reached the new one")
        meant = tried(bench, "renewed", cpu_limit=900)
        return meant if meant.result != WORKS else Cell(WORKS, f"late command: {late.message}")
    finally:
        bench.remove("renewed")


def foreign(bench: Bench) -> Cell:
    bench.runtime.resolve(STEADY)
    try:
        bench.cli("update", "--cpus", "0.75", "--memory", "240m", STEADY)
    except RuntimeError as error:
        return Cell("Podman refuses", str(error))
    shown = bench.runtime.read(bench.runtime.resolve(STEADY)).limits
    if (shown.cpu_limit, shown.memory_limit) != (750, 240):
        raise WrongError(f"the agent reads {shown}")
    return Cell("seen", f"{shown.cpu_limit}m, {shown.memory_limit}Mi")


def events(bench: Bench) -> Cell:
    with watching(bench) as (runtime, notices):
        runtime.containers(fresh=True)
        before = runtime.resolve(STEADY).started_at
        bench.call("POST", f"/containers/{STEADY}/restart?t=0")
        until(notices, ContainersChanged(urgent=True))
        wait_until(lambda: any(one.name == STEADY and one.started_at > before for one in runtime.cached()))
    return Cell("told")


@contextmanager
def watching(bench: Bench):
    """A runtime that follows Podman's and the kernel's events, and the queue of its notices."""
    runtime, notices = PodmanRuntime(bench.url, EVENT_TIMEOUT_S), queue.SimpleQueue()
    runtime.watch(notices.put)
    try:
        until(notices, RuntimeFound())
        yield runtime, notices
    finally:
        runtime.close()


def until(notices, wanted):
    while notices.get(timeout=EVENT_TIMEOUT_S) != wanted:
        pass
