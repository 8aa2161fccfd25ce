"""Periodic pipelines of 0.1 CPU, and the scene `ecu`, in which two of them have overlapping peaks."""

import contextlib
import shutil
import time

from tests.bench.compare.orders import PYTHON
from tests.fixtures import pipeline
from tests.vm.guest.board import burner, system, ways
from tests.vm.guest.board.stage import SERVICE, SHARED
from tests.vm.guest.board.system import cgroup_of_process, limit_in_force, until

THRESHOLD_MS = 100
THRESHOLD = f"piriscale.latency-ms={THRESHOLD_MS}"
CONTENDERS = {
    "label": (SERVICE,),
    "threshold": (THRESHOLD,),
    "throttling": (THRESHOLD, "piriscale.raise-on=throttling"),
}
PEAKS = {"camera": (30, 0.3, 3, 15), "radar": (50, 0.22, 7, 18)}
"""The frames a second, the CPUs of the peak, and its first and last second."""
SECONDS = 21
BURN = (PYTHON, "-IS", "/burner.py")
OPTIONS = (*SHARED, f"--volume={burner.__file__}:/burner.py:ro", "--cpus=0.1", "--memory=64m")


class Pipeline:
    """Python's start exceeds its limit, so it is throttled before its first frame."""

    def __init__(self, stage, way, name, labels, load, seed=1):
        self.name, (self._fps, cpus, first_s, last_s) = stage.name(name), load
        (folder := stage.folder / self.name).mkdir()
        shutil.copy(pipeline.__file__, folder)
        options = (*OPTIONS, "--network=host", f"--volume={folder}:/srv")
        options += tuple(f"--label={label}" for label in labels)
        words = f"--folder /srv --fps {self._fps} --calm-cpus 0.02 --peak-cpus {cpus} --peak {first_s} {last_s}"
        words += f" --seed {seed} --broker 127.0.0.1:1883 --topic metrics/piriscale/app/{self.name}"
        command = (*BURN, "/srv/pipeline.py", *words.split())
        self._folder, self.cgroup = folder, cgroup_of_process(ways.start(stage, way, self.name, options, command))

    @property
    def runs(self):
        return (self._folder / "frames").exists()

    def begin(self, at_s):
        pipeline.begin(self._folder, at_s)

    def late_s(self):
        return pipeline.late_seconds((self._folder / "frames").read_text(), self._fps, SECONDS)

    def is_in_time_at(self, second):
        _, took_s = pipeline.latencies((self._folder / "frames").read_text(), self._fps, second)[-1]
        return took_s <= THRESHOLD_MS / 1000


def raise_and_stop(stage, way, millicores):
    """Start a busy service for each of these limits, and stop all when they have them. Returns their names."""
    options = (*OPTIONS, "--network=none", f"--label={SERVICE}")
    names = {stage.name(f"neighbour{number}"): limit for number, limit in enumerate(millicores)}

    def desired(name):
        return stage.last(f"resources/state/piriscale/{name}").get("desired", {}).get("cpu_limit", 0)

    with contextlib.ExitStack() as running:
        for name, limit in names.items():
            ways.start(running, way, name, (*options, f"--label=piriscale.cpu-max={limit}m"), BURN)
        until(lambda: all(desired(name) >= limit for name, limit in names.items()), "the raises are desired", 120)
    stage.note(f"stopped {list(names)}")
    return list(names)


def ecu(stage, contender, seed=1, stopped=(), job=None):
    """Two quadlets. `stopped` has the limits of neighbours that end just before, and `job` the way of a job."""
    stage.subscribe("perf/degraded", "perf/recovered", "perf/effect", "metrics/+/app/+")
    stage.release_at_end()
    both = [Pipeline(stage, "quadlet", name, CONTENDERS[contender], load, seed) for name, load in PEAKS.items()]
    until(lambda: all(one.runs for one in both), "the pipelines run")
    time.sleep(5)
    if stopped:
        raise_and_stop(stage, "quadlet", stopped)
    if job:
        options = (*OPTIONS, "--network=none", "--label=piriscale.class=background")
        ways.start(stage, job, stage.name("job"), options, BURN)
    time.sleep(4)
    before, first = system.cpu_s(), [limit_in_force(one.cgroup, "cpu") for one in both]
    stage.note("second 0")
    for one in both:
        one.begin(time.monotonic())
    time.sleep(SECONDS + 1)
    late = [one.late_s() for one in both]
    return {
        "late_s": sum(late),
        "each": late,
        "caught_up": all(one.is_in_time_at(SECONDS) for one in both),
        "cpu_limits": [first, [limit_in_force(one.cgroup, "cpu") for one in both]],
        "own_cpu_s": round(sum(system.cpu_s_since(before).values()), 2),
    }
