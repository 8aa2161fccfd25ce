"""Shortages in other shapes than a growing heap, and endings that look like a kill."""

import subprocess
import time
from pathlib import Path

from tests.fixtures import shortages
from tests.vm.guest.board.deployments import command_line
from tests.vm.guest.board.stage import HEALTH, IMAGE, PERMIT_STATUS, SERVICE
from tests.vm.guest.board.system import CGROUPS, run, until

GROW = "busybox tail /dev/zero"
HUGE_PAGES = """
import mmap, time
time.sleep(3)
pages = mmap.mmap(-1, 100 << 20, mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS | 0x40000)  # MAP_HUGETLB
for at in range(0, len(pages), 2 << 20):
    pages[at] = 1
    time.sleep(0.05)
print("all are full")
time.sleep(1000)
"""
REREADS = """
import os, time
held = [time.sleep(0.05) or b"x" * (1 << 20) for _ in range(24)]  # fast growth would get a raise by itself
file = os.open("/srv/tiles", os.O_RDONLY)
while True:
    for at in range(40):
        os.pread(file, 1 << 20, at << 20)
        time.sleep(0.05)
"""


def _screens(name, *commands):
    """What each command prints about a workload, on one line."""
    piriscale = command_line(rootless=False)
    time.sleep(3)
    return {command: " ".join(piriscale(command, name).split()) for command in commands}


def _memory_mib(name):
    """The limit of a container that `podman run` has started; None: it has ended."""
    scope = run("podman", "inspect", "--format={{.State.CgroupPath}}", name).lstrip("/")
    return int((CGROUPS / scope / "container/memory.max").read_text()) >> 20 if scope else None


def _kills(stage, name):
    return stage.last(f"{HEALTH}/{name}").get("oom_kills", 0)


def _fill(stage, program):
    until(lambda: stage.last(PERMIT_STATUS), "the node has a permit")  # this may be the first scene after its boot
    name = stage.main_process("fills", 64, program)
    time.sleep(15)
    return {"printed": run("podman", "logs", name), "limit": _memory_mib(name)}


def sockets(stage):
    return _fill(stage, shortages.SLOW_READERS)


def hugetlb(stage):
    """Systemd 259 mounts the cgroups with this option."""
    options = run("findmnt", "--noheadings", "--output=OPTIONS", CGROUPS)
    remount = ("mount", "--options-mode=ignore", "cgroup2", CGROUPS, "-o")
    run(*remount, f"remount,{options},memory_hugetlb_accounting")
    stage.callback(run, *remount, f"remount,{options}")
    (pool := Path("/proc/sys/vm/nr_hugepages")).write_text("60")
    stage.callback(pool.write_text, "0")
    return _fill(stage, HUGE_PAGES)


def rereading(stage):
    """The emulated disk answers at once, so it is throttled."""
    run("dd", "if=/dev/zero", f"of={stage.folder}/tiles", "bs=1M", "count=40", "oflag=direct", "status=none")
    name = stage.main_process("rereads", 50, REREADS, "--device-read-bps=/dev/vda:10mb")
    time.sleep(15)
    return {"limit": _memory_mib(name)} | _screens(name, "why")


def other_limit(stage, program, options):
    name = stage.main_process("refused", 128, getattr(shortages, program), *options)
    time.sleep(5)
    return _screens(name, "status", "why")


def growth(stage, program):
    name = stage.main_process("grows", 64, getattr(shortages, program))
    until(lambda: _kills(stage, name), "it is killed")
    return _screens(name, "status", "why", "recommend")


def nested_kill(stage):
    """The cgroups are those that systemd would create inside the container."""
    service = stage.service("nested", 32)
    stage.await_watched(service.name)
    init, worker = service.cgroup / "init.scope", service.cgroup / "worker.service"
    init.mkdir()
    for pid in (service.cgroup / "cgroup.procs").read_text().split():
        (init / "cgroup.procs").write_text(pid)
    (service.cgroup / "cgroup.subtree_control").write_text("+memory")
    worker.mkdir()
    # The service's own program has the highest OOM score, and would otherwise be killed first.
    subprocess.run(["sh", "-c", f"echo $$ >{worker}/cgroup.procs && exec choom -n 1000 {GROW}"], check=False)
    worker.rmdir()
    return _screens(service.name, "why") | {"kills": _kills(stage, service.name)}


def stop_after_kill(stage):
    """The main process ignores SIGTERM, because it has the process id 1."""
    name = stage.folder.name
    quadlet = Path(f"/etc/containers/systemd/{name}.container")
    quadlet.write_text(
        f"[Container]\nContainerName={name}\nImage={IMAGE}\nNetwork=none\nLabel={SERVICE}\nStopTimeout=1\n"
        f"PodmanArgs=--memory=32m\nExec=busybox sh -c 'busybox sleep 3; {GROW}; exec busybox sleep 1000'\n"
    )
    stage.callback(quadlet.unlink)
    run("systemctl", "daemon-reload")
    run("systemctl", "start", name)
    until(lambda: _kills(stage, name), "its worker is killed")
    time.sleep(20)
    run("systemctl", "stop", name)
    return _screens(name, "status") | {"kills": _kills(stage, name)}


def failures_beside_kills(stage):
    loop = stage.main_process("loop", 16, 'b"x" * (200 << 20)', "--restart=on-failure:10")
    jobs = [stage.main_process(f"job{number}", 32, "raise SystemExit(3)") for number in range(8)]
    time.sleep(5)
    return {"kills": _kills(stage, loop), "blamed": [job for job in jobs if _kills(stage, job)]}
