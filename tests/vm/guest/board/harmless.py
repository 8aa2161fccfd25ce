"""With the brake, nothing may be worse than without it."""

import os
import signal
import time

from tests.vm.guest.board.box import FIXED, Box, start_as_user, stop_as_user, stopped, watcher
from tests.vm.guest.board.sudden import PEAK
from tests.vm.guest.board.system import AGENT, field, run, until

LOADS = {
    "reread": ("reread", "/pipes/file", 20),
    "write": ("write", "/pipes/new", 128, 2),
    "tmpfs": ("write", "/dev/shm/new", 56, 5),  # noqa: S108 - the container's
    "heap": ("churn", 56, 5),
    "zram": ("churn", 56, 5),
}
"""With the program itself, 56 MiB fill 95 % of the limit."""
HEAP = "node -p 'v8.getHeapStatistics().heap_size_limit >> 20' >/pipes/heap"


def ordinary(stage, way, loads):
    """Each load beside its twin with a fixed limit. Waits for the disk are not to scale, but the CPU time is."""
    boxes = {"scaled": Box(stage, way, "quick", holds=1), "fixed": Box(stage, way, "fixed", holds=1, label=FIXED)}
    found = {load: {} for load in loads}
    for load in loads:
        if load == "zram":
            run("modprobe", "zram")
            device = run("zramctl", "--find", "--size=256M")
            run("mkswap", device)
            run("swapon", device)
            stage.callback(run, "swapoff", device)
        for name, box in boxes.items():
            if load == "reread":
                run("dd", "if=/dev/zero", f"of={box.folder}/file", "bs=1M", "count=56", "oflag=direct")
            time.sleep(2)
            boxes["scaled"].ready()
            before = _counters(box)
            killed, took_ms = box.do(*LOADS[load])
            counted = {key: value - before[key] for key, value in _counters(box).items()}
            found[load][name] = {"killed": killed, "ms": took_ms, "limit": box.read_mib("max"), **counted}
            (box.folder / "file").unlink(missing_ok=True)
    return found


def _counters(box):
    return {
        "cpu_ms": field(box.cgroup / "cpu.stat", "usage_usec") // 1000,
        "reread_mib": field(box.cgroup / "memory.stat", "workingset_refault_file") // 256,
        "trips": field(box.cgroup / "memory.events", "high"),
    }


def no_raise(stage, way, bound):
    """The service fills its limit, and then exceeds it."""
    options = ["--label=piriscale.memory-max=64m"] if bound == "maximum" else []
    boxes = {"scaled": Box(stage, way, "bound", 64, *options), "fixed": Box(stage, way, "fixed", label=FIXED)}
    if bound == "node":
        Box(stage, way, "ballast", 2000, label=FIXED)
    time.sleep(12)
    found = {}
    for name, box in reversed(boxes.items()):
        fits = box.do("sudden", 37, "small")
        time.sleep(3)
        found[name] = {"limit": box.read_mib("max"), "fits": fits, "exceeds": box.do(*PEAK)}
    return found


def endings(stage, way, hows):
    """Each ending comes while the container sleeps at its brake. `left` is the brake three seconds later."""
    found = {}
    for how in hows:
        box = Box(stage, way, "quick")  # without a watcher, an action may raise the last one for good
        until(lambda box=box: box.ready().read_mib("high"), "a brake", 120)
        own, agent = watcher()
        os.kill(own, signal.SIGSTOP)
        box.begin("sudden", 35, "small")  # during a long hold, khugepaged copies 4 MiB that the forks shared
        time.sleep(0.2)
        if how == "stop":
            box.systemctl("stop", "run-*.service" if box.user else AGENT)
        if how == "mid-thaw":
            os.setxattr(box.cgroup, "user.piriscale.thawing", b"1")
            ((box.cgroup if way == "runc" else box.cgroup.parent) / "cgroup.freeze").write_text("1")
        for pid in {"watcher": [own], "mid-thaw": [own], "agent": [agent], "both": [own, agent]}.get(how, ()):
            os.kill(pid, signal.SIGKILL)
        time.sleep(0.45 if how in ("watcher", "mid-thaw") else 3)  # a new watcher starts after 0.5 s
        found[how] = {"left": box.read_mib("high"), "frozen": box.is_frozen}
        if found[how]["left"]:
            found[how]["doctor_finds_it"] = str(box.cgroup) in run(*box.piriscale("doctor"), check=False)
            run(*box.piriscale("remove-brakes"))
            found[how]["left_after_remedy"] = box.read_mib("high")
        found[how]["killed"] = box.outcome()[0]
        if how in ("stop", "agent", "both"):
            start_as_user() if box.user else run("systemctl", "start", AGENT)
        box.close()
    return found


def leaving(stage, ways, command):
    """A command takes the containers away from piriscale, or piriscale from the node."""
    boxes = [Box(stage, way, "left") for way in ways]
    before = [box.ready().read_mib("high") for box in boxes]
    if command == "restore":
        for box in boxes:
            run(*box.piriscale("restore", box.name))
    else:
        run("sh", "-c", command)
        if boxes[0].user:  # dpkg does not end a user's processes, so they go on without their files
            assert not boxes[0].do(*PEAK)[0]
            stop_as_user()
    time.sleep(1)
    after = [box.read_mib("high") for box in boxes]
    return {"before": before, "after": after, "frozen": any(box.is_frozen for box in boxes)}


def owner(stage, way):
    """Each pair is `memory.max` and `memory.high`."""
    box, found = Box(stage, way, "quick").ready(), {}

    def after(name):
        time.sleep(12)
        found[name] = [box.read_mib("max"), box.read_mib("high")]

    box.systemctl("daemon-reload")
    after("reload")
    with stopped(watcher()[0]):
        box.begin("sudden", 37, "huge")
        time.sleep(0.1)
        box.podman("pause", box.name)
    time.sleep(3)
    found["stays_paused"] = box.is_frozen
    box.podman("unpause", box.name)
    found["killed"] = box.outcome()[0]
    box = Box(stage, way, "owned").ready()
    box.podman("update", "--memory=96m", box.name)
    after("update")
    box.systemctl("set-property", "--runtime", box.unit, "MemoryHigh=48M")
    time.sleep(35)
    after("MemoryHigh")
    return found


def node_heap(stage, way, mib):
    """Node's largest heap in MiB, at the container's start and when Node starts later."""
    run("node", "-e", "0")
    box, found = Box(stage, way, "node", mib), {}
    for moment in ("at_the_start", "later"):
        box.do("shell", HEAP)
        found[moment] = int((box.folder / "heap").read_text())
        box.ready()
    return found
