"""The peaks that every change must get through. Each lasts until the scene ends, so none depends on speed."""

import contextlib
import math
import os
import time
from pathlib import Path

from tests.vm.guest.board import system
from tests.vm.guest.board.pipelines import THRESHOLD, Pipeline, raise_and_stop
from tests.vm.guest.board.stage import SERVICE
from tests.vm.guest.board.system import limit_in_force, until
from tests.vm.guest.board.witness import Witness

NEED = 250
LOAD = (30, NEED / 1000, 0, math.inf)
PEAK_MIB = 150
CALM_S = 10
"""It outlasts the start, in which a run has no brake."""
RESTART_S = 3
"""A container that has been stopped for less than this may be restarting, and keeps all that it had."""


def play(stage, way):
    """Returns what happened, and in which order. The neighbour has had all the CPU that the services leave."""
    stage.subscribe("perf/degraded", "perf/recovered")
    stage.release_at_end()
    labelled = Pipeline(stage, way, "labelled", (SERVICE,), LOAD)
    measured = Pipeline(stage, way, "measured", (THRESHOLD,), LOAD)
    grows = stage.service("grows", 64, options=("--cpus=0.1",), way=way)
    services = (labelled, measured, grows)
    witness, kills = Witness(stage, services), system.kills()
    until(lambda: labelled.runs and measured.runs, "the pipelines run")
    stage.await_watched(labelled.name, grows.name)
    found = {"throttled_starts": [witness.was_ever_throttled(one.name) for one in services]}
    time.sleep(CALM_S)
    found["calm_limits"] = [limit_in_force(one.cgroup, "cpu") for one in services]
    (neighbour,) = raise_and_stop(stage, way, [stage.ceiling("cpu") - sum(found["calm_limits"])])
    time.sleep(RESTART_S)
    found["label"] = _cpu_peak(stage, labelled, neighbour)
    found["metric"] = _cpu_peak(stage, measured, neighbour)
    _wait(lambda: "action" in (order := _order(stage, measured)) and "final" in order and "recovered" in order)
    found["metric"]["order"] = _order(stage, measured)
    found["memory"] = _memory_peak(grows) | {"kills": system.kills() - kills}
    found["shares_memory"] = _shares_memory()
    _wait(lambda: not witness.wrong_limits())
    return found | {"wrong_limits": witness.wrong_limits(), "throttling": witness.throttling()}


def _wait(look):
    """The test says what is missing."""
    with contextlib.suppress(AssertionError):
        until(look, "")


def _cpu_peak(stage, service, neighbour):
    began = time.time()
    stage.note(f"the peak of {service.name} begins")
    service.begin(time.monotonic())
    _wait(lambda: limit_in_force(service.cgroup, "cpu") > NEED)
    actions = [body["target"] for at, body in stage.heard("scaling/action", neighbour) if at > began]
    return {"fits": limit_in_force(service.cgroup, "cpu") > NEED, "actions_for_neighbour": actions}


def _order(stage, service):
    """The first time of each step of an episode decides."""
    actions = stage.heard("scaling/action", service.name)
    ids = {body["action_id"] for _, body in actions}
    steps = {
        "degraded": stage.heard("perf/degraded", service.name),
        "action": actions,
        "final": [
            one for one in stage.heard("scaling/status") if one[1]["action_id"] in ids and "outcome" in one[1]
        ],
        "recovered": stage.heard("perf/recovered", service.name),
    }
    return sorted((step for step, heard in steps.items() if heard), key=lambda step: steps[step][0][0])


def _memory_peak(service):
    has_brake = (service.cgroup / "memory.high").read_text() != "max\n"
    return {"has_brake": has_brake, "survived": service.survives("grow", 200, PEAK_MIB)}


def _shares_memory():
    """Whether the sandbox of the control plane lets it write to the shared memory that a command reads."""
    ours = "/dev/shm"  # noqa: S108 - nothing is written
    theirs = f"/proc/{system.property_of('piriscale-control', 'MainPID')}/root{ours}"
    return Path(ours).samefile(theirs) and not os.statvfs(theirs).f_flag & os.ST_RDONLY
