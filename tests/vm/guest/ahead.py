"""An agent dies after it has raised the quota in the kernel, and before it has told Podman."""

import itertools
import os
import signal
import tempfile
import time
from pathlib import Path
from typing import Any
from unittest.mock import patch

from components.node_agent.cgroup.kernel import Kernel
from components.node_agent.podman.adapter import PodmanRuntime
from components.node_agent.podman.api.rest import PodmanRest
from components.node_agent.updating.store import FileStore
from components.node_agent.updating.update import Updated, UpdateOrder, UpdateProcedure
from schemas.limits import Limits
from tests.vm.guest.bench import CALL_TIMEOUT_S, MARGIN_MIB, Bench, run
from tests.vm.guest.cells import STEADY, WORKS, Cell, WrongError, tried

LOW, HIGH = 400, 800


def killed_between(bench: Bench) -> Cell:
    """The next agent must leave the same as a raise by Podman alone."""
    if (cell := tried(bench, STEADY, cpu_limit=LOW)).result != WORKS:
        return cell
    with patch.object(Kernel, "write_ahead", return_value={}):
        tried(bench, STEADY, cpu_limit=HIGH)
    expected = quotas(bench)
    tried(bench, STEADY, cpu_limit=LOW)
    with tempfile.TemporaryDirectory() as folder:
        die_before_podman(bench, Path(folder))
        if bench.kernel(STEADY).cpu() != HIGH:
            return Cell("Podman first")
        result = new_agent_raises(bench, Path(folder))
    if not (result.success and result.wrote) or quotas(bench) != expected:
        raise WrongError(f"{result.message}: {quotas(bench)}; by Podman alone: {expected}")
    return Cell(WORKS, str(expected))


def new_agent_raises(bench: Bench, folder: Path) -> Updated:
    runtime, stamp = PodmanRuntime(bench.url, CALL_TIMEOUT_S), itertools.count(1).__next__
    procedure = UpdateProcedure(runtime, FileStore(folder), stamp, margin_mib=MARGIN_MIB, clock=time.monotonic)
    return procedure.run(UpdateOrder(STEADY, Limits(cpu_limit=HIGH), time.monotonic() + CALL_TIMEOUT_S))


def die_before_podman(bench: Bench, folder: Path) -> None:
    if (child := os.fork()) == 0:
        try:
            with patch.object(PodmanRest, "update", lambda *_: os.kill(os.getpid(), signal.SIGKILL)):
                new_agent_raises(bench, folder)
        finally:
            os._exit(1)
    if not os.WIFSIGNALED(os.waitpid(child, 0)[1]):
        raise WrongError("the agent never came to call Podman")


def quotas(bench: Bench) -> dict[str, Any]:
    """The quota in every place that keeps one."""
    view, told = bench.kernel(STEADY), bench.call("GET", f"/containers/{STEADY}/json")
    systemctl = ["systemctl", *(["--user"] if os.geteuid() else [])]
    return {
        "kernel": view.read("cpu", "cpu.max" if view.version == 2 else "cpu.cfs_quota_us"),
        "Podman": told["HostConfig"]["CpuQuota"],
        "systemd": run(*systemctl, "show", "--property=CPUQuotaPerSecUSec", f"libpod-{told['Id']}.scope"),
    }
