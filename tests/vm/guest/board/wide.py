"""Plays the containers that `tests.vm.wide` has cast. It only records, since computing is slow in the guest."""

import os
import struct
import subprocess
import time
from pathlib import Path

from tests.vm.guest.board import system, ways
from tests.vm.guest.board.system import cgroup_of_process, until

PROGRAMS = Path(__file__).parents[4]
HEADER = struct.Struct("3d")
"""Of a load's record: its second 0, whether it runs, and the number of items that follow."""
ITEM = struct.Struct("2d")
FILES = ("cpu.max", "cpu.stat", "cpu.pressure", "cpu.weight", "cpu.idle")
LOOK_S = 0.1
CONFIG = "PIRISCALE_CONFIG=/etc/piriscale/piriscale.toml"


class Load:
    """A container with one of the loads. piriscale knows it by `name`."""

    def __init__(self, stage, way, role, *, program, options, words, publishes):
        self.name = stage.name(role)
        (folder := stage.folder / self.name).mkdir()
        self._record = folder / "record"
        self._record.write_bytes(HEADER.pack(0, 0, 0))
        volumes = (f"--volume={PROGRAMS / program}:/load:ro", f"--volume={folder}:/srv")
        topic = [f"metrics/piriscale/app/{self.name}"] if publishes else []
        options, command = ("--network=host", *volumes, *options), ("/load", "/srv", *words, *topic)
        cgroup = cgroup_of_process(ways.start(stage, way, self.name, options, command))
        unit = cgroup.parent if cgroup.parent.suffix in (".scope", ".service") else cgroup
        self._levels = [
            {name: os.open(one / name, os.O_RDONLY) for name in FILES if (one / name).exists()}
            for one in (cgroup, unit)
        ]
        until(lambda: HEADER.unpack_from(self._record.read_bytes())[1], f"{role} runs")

    def begin(self, at_s):
        with self._record.open("r+b") as record:
            record.write(struct.pack("d", at_s))

    def look(self):
        """The texts of the files, for its own cgroup and for its unit's. Without a unit, both are its own."""
        return [{name: os.pread(file, 512, 0).decode() for name, file in one.items()} for one in self._levels]

    def items(self):
        """When each finished frame or request was due, and how long it took."""
        record = self._record.read_bytes()
        count = int(HEADER.unpack_from(record)[2])
        return list(ITEM.iter_unpack(record[HEADER.size :][: count * ITEM.size]))


def keep_busy(stage, cpus):
    """Start a service of systemd that keeps so many processors busy until the scene ends."""
    (folder := stage.folder / "host").mkdir()
    (folder / "record").touch()
    unit = stage.folder.name
    system.run("systemd-run", f"--unit={unit}", PROGRAMS / "load", folder, "job", str(cpus), *["0"] * 6)
    stage.callback(system.run, "systemctl", "stop", unit)


def play(stage, containers, host_cpus, *, calm_s, seconds, why_at_s):
    """Record from `calm_s` before second 0. `piriscale why` is asked about the first container, if at all."""
    stage.subscribe("perf/degraded", "perf/recovered", "perf/effect")
    stage.release_at_end()
    loads = {role: Load(stage, role=role, **how) for role, how in containers.items()}
    if host_cpus:
        keep_busy(stage, host_cpus)
    looks, uptimes, why, before = [], [], None, system.cpu_s()
    uptime = os.open("/proc/uptime", os.O_RDONLY)
    # Otherwise the loads would delay the looks, and a look would not be one moment.
    os.sched_setscheduler(0, os.SCHED_FIFO | os.SCHED_RESET_ON_FORK, os.sched_param(1))
    began, stage.began = time.monotonic() + calm_s, time.time() + calm_s
    for load in loads.values():
        load.begin(began)
    for step in range(-round(calm_s / LOOK_S), round(seconds / LOOK_S) + 1):
        time.sleep(max(0, began + step * LOOK_S - time.monotonic()))
        looks.append((time.monotonic() - began, {role: load.look() for role, load in loads.items()}))
        uptimes.append(os.pread(uptime, 64, 0).decode())
        if why is None and why_at_s is not None and step * LOOK_S >= why_at_s:
            command = ("env", CONFIG, "piriscale", "why", next(iter(loads.values())).name)
            why = stage.spawn(*command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    return {
        "items": {role: load.items() for role, load in loads.items()},
        "looks": looks,
        "idle_s": [float(text.split()[1]) for text in uptimes],
        "own_cpu_s": sum(system.cpu_s_since(before).values()),
        "why": why.communicate()[0] if why else "",
    }
