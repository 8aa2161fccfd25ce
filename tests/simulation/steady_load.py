"""Invariants 33 and 34, after the last fault: services have steady CPU loads that fit their node together."""

import math
from random import Random

from schemas.enums import SyncState
from schemas.limits import Amount
from tests.fixtures.cpu import PERIOD_US, Group
from tests.simulation.programs import run_programs
from tests.simulation.world import Violation

NOT_LOWERED = "33 (no service is lowered below what it uses)"
RESTS = "34 (the limits come to rest)"
SHARE = 0.4
"""In this share of the seeds that can have it, because it takes many steps."""
FILL = (0.6, 0.85)
READ_S, SAMPLED_S = 1.0, 9.0
"""The watcher has seen a load after the first of these times. Unless it acts, the chain needs a whole sample."""
BEGIN_WITHIN_S = 3.0
RESTS_AFTER_S, ENDS_S = 24.0, 32.0
"""The steps back to the measured need come first, and then preallocation. They are seconds apart here."""


def check_steady_load(system):
    """Returns whether there was a load. Raises Violation."""
    world, rng = system.world, Random(f"steady load {system.world.seed}")
    kernel = rng.choice(list(system.kernels.values()))
    if rng.random() >= SHARE or len(loads := _loads(system, kernel, rng)) < 2:
        return False
    began, begins = world.now, {name: world.now + rng.uniform(0, BEGIN_WITHIN_S) for name in loads}
    truths = {name: kernel.containers_by_name[name] for name in loads}
    limits = {name: truth.limits.cpu_limit for name, truth in truths.items()}
    running, rests_from = _running(kernel), began + RESTS_AFTER_S
    moved = set()  # the containers whose limit the watcher has changed since their load began
    runs = [(truth, truth.cgroups) for truth in truths.values()]
    programs = {name: Group(load=cpu, threads=math.ceil(cpu / 1000), is_job=True) for name, cpu in loads.items()}
    world.note("steady loads on {}: {}", kernel.node, loads)
    while world.now < began + ENDS_S:
        used = {name: min(loads[name], limits[name]) for name in loads if world.now >= begins[name]}
        for name in used:
            truths[name].program = programs[name]
        run_programs(kernel, PERIOD_US)
        if any(truth.cgroups is not cgroups for truth, cgroups in runs):
            break  # the start that follows an earlier stop has come only now
        if _running(kernel) - running and not _still_fit(system, kernel, loads):
            break  # a neighbour that starts late is owed its baseline, so the services must give what they use
        system.peaks.watchers[kernel.node].look()
        before, limits = limits, {name: truth.limits.cpu_limit for name, truth in truths.items()}
        text = f"{kernel.node}: the limits went from {before} to {limits} under the loads {loads}"
        moved |= {it.id for it in truths.values() if it.instant.get("cpu_limit", (0, 0))[1] >= begins[it.name]}
        # A decrease that was decided before a load could be seen is no fault.
        lowered = (name for name, cpu in used.items() if limits[name] < cpu)
        if any(world.now > begins[name] + (READ_S if truths[name].id in moved else SAMPLED_S) for name in lowered):
            raise Violation(NOT_LOWERED, text)
        # A neighbour that starts late takes its baseline, so the limits move again.
        if _running(kernel) != running:
            running, rests_from = _running(kernel), world.now + RESTS_AFTER_S
        if world.now > rests_from and (limits != before or any(limits[it] < loads[it] for it in loads)):
            raise Violation(RESTS, text)
    for truth in truths.values():
        kernel.meter(truth)
        truth.program, truth.usage = None, Amount(cpu=10, memory=truth.usage.memory)
    return True


def _running(kernel):
    return {one.id for one in kernel.truths if one.running}


def _still_fit(system, kernel, loads):
    """Whether the loads, with their slack and their floors, fit beside the limits of all others."""
    permit = system.monitor.permits.possible[kernel.node][-1]
    floors = {one.workload_id: one.least_cpu or 0 for one in permit.workloads}
    others = sum(one.limits.cpu_limit or 0 for one in kernel.truths if one.running and one.name not in loads)
    return others + sum(max(loads[name] / FILL[1], floors.get(name, 0)) for name in loads) <= permit.ceiling.cpu


def _loads(system, kernel, rng):
    """By name, for the services that the watcher raises. They fill 60 to 85 % of what is above their floors."""
    permits, running = system.monitor.permits, [one for one in kernel.truths if one.running]
    records = [system.monitor.ledger.workloads.get((kernel.node, one.name)) for one in running]
    is_healthy = all(one and one.sync_state not in (SyncState.FAILED, SyncState.DRIFT_DETECTED) for one in records)
    if not (is_healthy and permits.possible[kernel.node] and all(one.limits.cpu_limit for one in running)):
        return {}
    permit = permits.possible[kernel.node][-1]
    bounds = {one.runtime_id: one for one in permit.workloads if one.least_cpu and one.most.cpu_limit}
    # A job has a maximum only while an event calls it late, and these loads cause no such event.
    bounds = {runtime_id: one for runtime_id, one in bounds.items() if not (one.cpu and one.cpu.job)}
    services = {one.name: bounds[one.id] for one in running if one.id in bounds}
    others = sum(one.limits.cpu_limit for one in running if one.name not in services)
    extra = permit.ceiling.cpu - others - sum(one.least_cpu for one in services.values())
    parts = {name: rng.uniform(0.3, 1) for name in services}
    fill = rng.uniform(*FILL)
    shares = {name: one.least_cpu + extra * parts[name] / sum(parts.values()) for name, one in services.items()}
    return {name: round(fill * min(shares[name], services[name].most.cpu_limit)) for name in shares if extra > 0}
