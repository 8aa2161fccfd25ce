"""Invariant 30 after the last fault: a workload gets a new floor while its neighbours want all CPU."""

from components.node_agent.scheduler.plan import CPU
from schemas.enums import SyncState
from tests.simulation.instant import FLOOR
from tests.simulation.load import STEP_S
from tests.simulation.world import Violation

FILLED_AFTER_S = 2.0
GIVEN_WITHIN_S = 6.0
TICK_S = 0.25
"""Elsewhere in the simulation, idle processes tick only every few seconds. That alone could use up the time."""


def check_floors_under_pressure(system, mode, floor):
    """Let the watchers fill their nodes, and then enter a mode whose minimum is `floor` millicores."""
    world = system.world
    owed = {kernel: truth for kernel in system.kernels.values() if (truth := _owed(system, kernel, floor))}
    if not owed:
        return
    steps = round((FILLED_AFTER_S + GIVEN_WITHIN_S) / STEP_S) + 1
    for kernel, truth in owed.items():
        for name in sorted(kernel.containers_by_name.keys() - {truth.name}):
            system.peaks.loads[kernel.node].peak(name, CPU, steps)
    world.run(world.now + FILLED_AFTER_S)
    system.policies.enter(mode)
    given_in = {}
    for _ in range(round(GIVEN_WITHIN_S / TICK_S)):
        world.run(world.now + TICK_S)
        for process in (system.policy_manager, system.action_controller, system.resource_manager):
            process.perform(process.dispatcher.tick)
        given_in |= {truth: truth.started_at for truth in owed.values() if truth.limits.cpu_limit >= floor}
    for truth in owed.values():
        # The start that follows an earlier stop may come only now, and take away the floor that it had got.
        has_restarted_since = given_in.get(truth, truth.started_at) != truth.started_at
        if truth.running and truth.limits.cpu_limit < floor and not has_restarted_since:
            raise Violation(FLOOR, f"{truth.id} has {truth.limits}, {GIVEN_WITHIN_S:g} s into the mode {mode}")


def _owed(system, kernel, floor):
    """A container below the floor, on a healthy node that has room for all floors; None: there is none."""
    permits, running = system.monitor.permits, [one for one in kernel.truths if one.running]
    records = [system.monitor.ledger.workloads.get((kernel.node, one.name)) for one in running]
    is_healthy = all(one and one.sync_state not in (SyncState.FAILED, SyncState.DRIFT_DETECTED) for one in records)
    if not (is_healthy and permits.possible[kernel.node] and all(one.limits.cpu_limit for one in running)):
        return None
    permit = permits.possible[kernel.node][-1]
    least = {one.runtime_id: one.least_cpu for one in permit.workloads}
    least |= {one.id: permit.borrowers[one.name] for one in running if one.name in permit.borrowers}
    if sum(max(floor, least.get(one.id) or one.limits.cpu_limit) for one in running) > permit.ceiling.cpu:
        return None
    return next((one for one in running if one.limits.cpu_limit < floor), None)
