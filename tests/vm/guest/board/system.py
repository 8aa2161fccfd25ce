"""What the kernel and systemd report."""

import functools
import subprocess
import time
from pathlib import Path

CGROUPS = Path("/sys/fs/cgroup")
AGENT = "piriscale-agent"
OURS = (AGENT, "piriscale-control")
PRIVATE = "piriscale-private-broker"
SOCKET = Path("/run/piriscale-broker/1883/mqtt.sock")
HELPERS = ("mosquitto", PRIVATE, "podman", "init.scope", "dbus", "systemd-journald")
"""The units that work on behalf of piriscale."""
USER, UID = "driver", 1000
HOME = Path("/home") / USER
AS_USER = ("runuser", "-u", USER, "--", "env", f"--chdir={HOME}", f"XDG_RUNTIME_DIR=/run/user/{UID}")


def run(*command, check=True):
    return subprocess.run(command, check=check, stdout=subprocess.PIPE, text=True).stdout.strip()


def until(look, what, within_s=60):
    give_up = time.monotonic() + within_s
    while not (found := look()):
        assert time.monotonic() < give_up, f"not within {within_s} s: {what}"
        time.sleep(0.2)
    return found


def field(file, name):
    return next(int(line.split()[1]) for line in Path(file).read_text().splitlines() if line.split()[0] == name)


def property_of(unit, name):
    return run("systemctl", "show", "-P", name, unit)


@functools.cache
def cgroup_of(unit):
    path = property_of(unit, "ControlGroup")
    assert path, f"{unit} does not run"
    return CGROUPS / path.lstrip("/")


def cgroup_of_process(pid):
    return CGROUPS / Path(f"/proc/{pid}/cgroup").read_text("utf-8").strip().removeprefix("0::/")


def limit_in_force(cgroup, controller):
    """The lowest "cpu" limit in millicores, or "memory" limit in MiB, of a container's cgroup and its parent."""
    rows = [(level / f"{controller}.max").read_text().split() for level in (cgroup, cgroup.parent)]
    rows = [list(map(int, row)) for row in rows if row[0] != "max"]
    return min(1000 * row[0] // row[1] if controller == "cpu" else row[0] >> 20 for row in rows)


def watcher_pid():
    return int(until(lambda: run("pgrep", "-f", "watcher.process", check=False), "a watcher"))


@functools.cache
def ours():
    """The cgroups of the package's units, or that of a user's `piriscale up`."""
    cgroup = cgroup_of_process(watcher_pid())
    return {unit: cgroup_of(unit) for unit in OURS} if cgroup.stem == AGENT else {"up": cgroup}


def _units():
    return ours() | {unit: cgroup_of(unit) for unit in (HELPERS if AGENT in ours() else ["mosquitto"])}


def as_owner():
    """How Mosquitto's clients reach the components. A user's `piriscale up` has Debian's broker, which is open."""
    return ("--unix", str(SOCKET)) if SOCKET.exists() else ()


def cpu_s():
    return {unit: field(cgroup / "cpu.stat", "usage_usec") / 1e6 for unit, cgroup in _units().items()}


def cpu_s_since(before):
    return {unit: now - before[unit] for unit, now in cpu_s().items()}


def written_mib():
    """All writes to the disk since the boot, with the journals of the file system and of systemd."""
    run("sync")
    return int(Path("/sys/block/vda/stat").read_text().split()[6]) / 2048


def dirtied_mib():
    """What the main process of each unit and its ended children have written to files."""
    pids = {unit: min(map(int, (one / "cgroup.procs").read_text().split())) for unit, one in _units().items()}
    return {unit: field(f"/proc/{pid}/io", "write_bytes:") / 2**20 for unit, pid in pids.items()}


def available_mib():
    return field("/proc/meminfo", "MemAvailable:") >> 10


def kills():
    return field("/proc/vmstat", "oom_kill")
