"""One seed from beginning to end."""

import contextlib
import itertools
import logging
import math
import shutil
import tempfile
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any, Final

from components.node_agent import meters
from components.node_agent.observing import sampling
from components.resource_manager.actions import drift
from components.resource_manager.records import WorkloadRecord
from components.runtime.shell import dispatch, outbox
from schemas.enums import SyncState
from schemas.limits import Limits, mismatches
from tests.simulation.bus import once
from tests.simulation.doubt.node import DoubtfulNode
from tests.simulation.ensemble import EnsembleNode
from tests.simulation.faults import Faults
from tests.simulation.processes import IDLE_TICK_S
from tests.simulation.promise import SharedNode
from tests.simulation.rest import unrest
from tests.simulation.scenes import scene_of
from tests.simulation.scenes.stage import Scene, Stage
from tests.simulation.steady_load import check_steady_load
from tests.simulation.system import System
from tests.simulation.world import Note, Violation, World

FOREIGN_S: Final = 9.0
"""How soon limits that others changed are told: a period of metrics, and the slow ticks of idle processes."""
REPORTED_S: Final = 1.0 + 1.5 * IDLE_TICK_S
"""How soon the watcher's own change is told: its snapshot waits for a second, and then for the slowest tick."""
CONTEST_S: Final = (6.0, 20.0)
"""How soon a limit that is changed again is contested, and how long the other must be quiet."""
LENT_AFTER_S: Final = 10.0
"""For how long a container must be watched before it lends."""
REST_WITHIN_S: Final = 600.0
"""How long after the last fault everything must have come to rest."""
_LOOK_EVERY_S: Final = 5.0
_RESTFUL_LOOKS: Final = 3
"""So many looks in a row without unrest: it will stay so."""
_SECOND_HISTORIES: Final = (SharedNode, EnsembleNode, DoubtfulNode, EnsembleNode)
"""By the remainder of the seed."""
_NO_CONTEXT: Final = contextlib.nullcontext()


@dataclass(frozen=True)
class Result:
    """What came of a seed."""

    seed: int
    violation: str | None
    history: tuple[Note, ...]
    steps: int
    actions: int


def simulate(seed: int, *, listener: Callable[[Note], None] | None = None) -> Result:
    """Run one seed. A bug of the simulation itself raises; a violated invariant is in the result."""
    logging.getLogger("components").setLevel(logging.CRITICAL + 1)
    scene = scene_of(seed)
    usual = partial(System, staged=scene.drift if scene else (), instant=bool(scene and scene.instant))
    result = _history(World(seed, listener=listener), usual, partial(_run, scene=scene))
    if result.violation is None:
        node = _SECOND_HISTORIES[seed % len(_SECOND_HISTORIES)]
        second = _history(World(seed, listener=listener), node, node.check)
        return replace(second, steps=result.steps + second.steps, actions=result.actions)
    return result


def _history(world: World, build: Callable[[World, Path], Any], play: Callable[[Any], None]) -> Result:
    shared = Path("/dev/shm")  # noqa: S108 - a directory in memory, of which each run makes a private one
    directory = Path(tempfile.mkdtemp(prefix="piriscale-sim-", dir=shared if shared.is_dir() else None))
    _prepare()
    violation = None
    system = build(world, directory)
    try:
        play(system)
    except Violation as found:
        violation = str(found)
        world.note("VIOLATION {}", violation)
    finally:
        system.close()
        shutil.rmtree(directory, ignore_errors=True)
    steps, actions = system.monitor.checked, len(system.requester.asked)
    return Result(world.seed, violation, tuple(world.history), steps, actions)


def _prepare() -> None:
    """Have nothing random or of this machine, each frame read once for all, and times that fit a history."""
    numbers = itertools.count(1)  # ids of messages are part of a history
    _replace(outbox, os=SimpleNamespace(urandom=lambda _size: bytes.fromhex(f"{next(numbers):032d}")))
    _replace(dispatch, decode_once=once, about=lambda **_: _NO_CONTEXT)
    _replace(drift, AGAIN_WITHIN_S=CONTEST_S[0], CONTEST_OVER_S=CONTEST_S[1])
    _replace(meters, REMEMBERED_S=LENT_AFTER_S)
    # Nothing here falls short between two usual looks.
    _replace(sampling, REMEMBERED_S=LENT_AFTER_S, FAST_PERIOD_S=1.0, USUAL_MAX_S=0.0)


def _replace(module: ModuleType, **names: object) -> None:
    assert names.keys() <= vars(module).keys(), f"{module.__name__} has not all of {sorted(names)} any more"
    vars(module).update(names)


def _run(system: System, scene: Scene | None) -> None:
    faults = Faults(system)
    system.start()
    if scene is None:
        faults.plan()
        system.monitor.owners.until = faults.until
        system.policies.plan(faults.until)
        system.background.plan(faults.until)
        system.peaks.plan(faults.until)
        system.services.plan(faults.until)
        system.world.run(faults.until)
    else:
        Stage(faults).play(scene)
    faults.heal()
    if system.services.plays:
        system.services.last_peak()
    system.policies.calm_down()
    _come_to_rest(system)
    if not system.services.plays and check_steady_load(system):
        _come_to_rest(system)
    system.policies.come_and_go(_come_to_rest)
    _find_foreign_changes(system)


def _come_to_rest(system: System) -> None:
    world = system.world
    deadline = world.now + REST_WITHIN_S
    restful = 0
    for look in itertools.count(1):
        world.run(world.now + _LOOK_EVERY_S)
        wrong = list(unrest(system))
        restful = 0 if wrong else restful + 1
        if restful >= _RESTFUL_LOOKS:
            return
        if world.now >= deadline:
            raise Violation(
                "at rest", f"{REST_WITHIN_S:g} s after the last fault: {'; '.join(wrong)} (look {look})"
            )


def _find_foreign_changes(system: System) -> None:
    """Somebody writes into the cgroup of every container, and no event tells of it."""
    ledger = system.monitor.ledger
    there = {
        (truth.id, truth.started_at)
        for kernel in system.kernels.values()
        for truth in kernel.containers_by_name.values()
        if truth.running
    }
    for kernel in system.kernels.values():
        for name, truth in kernel.containers_by_name.items():
            kernel.change_by_hand(name, Limits(cpu_limit=(truth.limits.cpu_limit or 0) + 70))
    system.world.run(system.world.now + FOREIGN_S)
    ended_at = system.world.now
    due = {key: _seen_by(system, *key) for key in ledger.workloads} if ledger else {}
    for key in sorted(due, key=due.__getitem__):
        if due[key] > ended_at:
            system.world.run(due[key])
        if key in ledger.workloads:
            _must_be_seen(system, ledger.workloads[key], there)


def _seen_by(system: System, node: str, name: str) -> float:
    """That is now, unless the watcher has just set the CPU limit, as for a container that starts late."""
    found = system.kernels[node].containers_by_name.get(name)
    _, written_at = found.instant.get("cpu_limit", (0, -math.inf)) if found else (0, -math.inf)
    return max(system.world.now, written_at + REPORTED_S)


def _must_be_seen(system: System, record: WorkloadRecord, there: set[tuple[str, int]]) -> None:
    node, name = record.key
    found = system.kernels[node].containers_by_name.get(name)
    if found is None or not found.running or (found.id, found.started_at) not in there:
        return  # others were started since
    # A container that has just started may have caused an instant change of memory, whose report is under way.
    is_wrong = "cpu_limit" in mismatches(record.desired or Limits(), found.limits)
    if record.sync_state is SyncState.SYNCHRONIZED and is_wrong:
        raise Violation("at rest", f"8: {node}/{name} is called SYNCHRONIZED {FOREIGN_S:g} s after a change")
    changing = record.sync_state in (SyncState.DRIFT_DETECTED, SyncState.APPLYING)
    if (record.actual or Limits()).cpu_limit != found.limits.cpu_limit and not changing:
        raise Violation("at rest", f"11: {node}/{name} is not seen as it is, {FOREIGN_S:g} s after a change")
