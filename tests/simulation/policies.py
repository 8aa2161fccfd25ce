"""Boosts, modes, loans, preallocation and priorities together.

In the end every container has the limits that its owner chose, and any preallocation on top fits its node.
"""

import math
from random import Random

from components.config.settings import MonitoringSettings, PolicySettings, StartupSettings
from components.runtime.shell.status import client_id_of
from schemas.codec import Cleared
from schemas.enums import SyncState
from schemas.limits import CPU, ROOMS, Amount, Limits
from schemas.messages.allocation import WorkloadDemand
from schemas.messages.scaling import VehicleMode
from schemas.topics import Role
from tests.simulation.background import JOB
from tests.simulation.bus import once
from tests.simulation.floors import check_floors_under_pressure

MODES = {"parking": {"max": Limits(cpu_limit=700)}, "driving": {"min": Limits(cpu_limit=650, memory_limit=300)}}
PRIORITIES = {"w1": 90, "w2": 50, "*": 10}
BOOST = StartupSettings(cpu=1500, for_s=8)
RESTORE_AFTER_S = 3.0


class Policies:
    """Draws the policies of a seed, and publishes the mode, as the part of the vehicle that knows it."""

    def __init__(self, system):
        self._system = system
        self._rng = rng = Random(f"policies {system.world.seed}")
        everything = rng.random() < 0.2
        drawn = (not system.staged and (everything or rng.random() < 0.2) for _ in range(4))
        self.has_modes, self.lends, self._boosts, self._ranks = drawn
        self.preallocates = not system.staged and Random(f"preallocation {system.world.seed}").random() < 0.3
        self.mode = None
        self.forgotten = False
        """Whether a database was lost, or a state forged. Then extra may have become a workload's own."""

    def settings(self):
        """The sections of the configuration. Extra returns soon, so that a history comes to rest soon."""
        instant = self._system.peaks.plays
        others = "service" if instant else None
        if self._system.staged:
            return {"policy": (PolicySettings(**{"class": others}),)} if instant else {}
        policies = (
            PolicySettings(
                workload=name,
                mode=mode,
                instant=instant,
                lend=self.lends,
                preallocate=self.preallocates,
                priority=priority if self._ranks else 50,
                startup=BOOST if self._boosts and name != "*" else None,
                restore_after_s=RESTORE_AFTER_S,
                raise_on="throttling" if name in self._system.services.raised_on_throttling else "lateness",
                **MODES.get(mode, {}),
                **{"class": "background" if name == JOB and self._system.background.plays else others},
            )
            for mode in (None, *(MODES if self.has_modes else ()))
            for name, priority in PRIORITIES.items()
        )
        monitoring = MonitoringSettings(repeat_s=5, thresholds=self._system.services.thresholds())
        return {"policy": tuple(policies), "monitoring": monitoring}

    @property
    def most_cpu(self):
        """The maximum in the present mode."""
        return MODES.get(self.mode, {}).get("max", Limits()).cpu_limit or math.inf

    def plan(self, until):
        """Change the mode now and then, whatever else goes wrong, and publish it again after the last fault."""
        if self.has_modes:
            for _ in range(self._rng.randint(1, 6)):
                self._system.world.at(self._rng.uniform(3, until), self.enter, self._rng.choice((None, *MODES)))
            self._system.world.at(until + 1, self._repeat)

    def _repeat(self):
        """A deletion leaves nothing retained, so PolicyManager needs a session at the broker to hear of it."""
        has_session = client_id_of(Role.POLICY_MANAGER, "main") in self._system.broker.sessions
        if self.mode is None and not has_session:
            self._system.world.after(1, self._repeat)
        else:
            self.enter(self.mode)

    def enter(self, mode):
        self.mode = mode
        self._system.world.note("the mode is {}", mode)
        message = VehicleMode(mode=mode) if mode else Cleared(VehicleMode, {})
        self._system.client.perform(lambda: self._system.client.dispatcher.publish([message]))

    def calm_down(self):
        """Let no container need much CPU any more."""
        for kernel in self._system.kernels.values() if not self._system.staged else ():
            for truth in kernel.containers_by_name.values():
                kernel.use(truth, Amount(cpu=10, memory=truth.usage.memory))

    def come_and_go(self, rest):
        """Park at rest, have the mode remain in PolicyManager's journal alone, and end it."""
        if not self.has_modes:
            return
        check_floors_under_pressure(self._system, "driving", MODES["driving"]["min"].cpu_limit)
        self.enter("parking")
        rest(self._system)
        self._system.broker.retained.pop("control/mode")
        for process in (self._system.policy_manager, self._system.resource_manager):
            process.starts_again, process.restart_after = True, 1.0  # it may be a second one that took over
            process.kill()
        rest(self._system)
        self.enter(None)
        rest(self._system)

    def unrest(self):
        """CPU limits that are outside the mode, or that nobody chose, though nothing is in the way."""
        system = self._system
        for (node, name), record in system.monitor.ledger.workloads.items() if not system.staged else ():
            truth = system.kernels[node].containers_by_name.get(name)
            if truth is None or not truth.running or record.sync_state is SyncState.FAILED:
                continue
            if record.sync_state is SyncState.DRIFT_DETECTED or (cpu := truth.limits.cpu_limit) is None:
                continue
            if "cpu_limit" in record.unlimited:
                continue  # a rollback wrote the node's size, which binds nothing
            bounds, free = MODES.get(self.mode, {}), system.room(node).cpu
            most, least = (bounds.get(end, Limits()).cpu_limit for end in ("max", "min"))
            if cpu > (most or cpu) or 0 < (least or 0) - cpu <= free:
                yield f"21: {node}/{name} has {cpu}m in the mode {self.mode}"
            plan = self.plan_of(node, name)
            lacks = plan is not None and (plan.demand.cpu_limit or 0) > cpu + free
            cpu = min(cpu, record.borrows_above or cpu)
            if plan is not None and plan.preallocated is not None:
                yield from self._unfit(plan, truth.limits)
                cpu -= plan.preallocated.cpu
            chosen = (one for one in (most, least, *self._chosen(node, truth)) if one)
            if not (any(CPU.same(one, cpu) for one in chosen) or lacks or self.forgotten):
                yield f"22: {node}/{name} has {cpu}m, which nobody chose; its plan: {plan}"

    def _unfit(self, plan, limits):
        """Preallocated limits that exceed their target, or that the node has no room for."""
        if not (kept := self._system.broker.retained.get(f"resources/capacity/{plan.node}")):
            yield f"23: the capacity of {plan.node} is not retained"
            return
        capacity = once(kept[1].topic, kept[1].payload)
        for name, kind in ROOMS.items():
            if kind.room(plan.preallocated) <= kind.rounding(limits.number(name) or 0):
                continue
            if kind.exceeds(limits.number(name), plan.preallocation_target.number(name) or 0):
                yield f"23: {plan.node}/{plan.workload_id} has {limits}, more than its target; its plan: {plan}"
            if kind.exceeds(kind.room(capacity.allocated), kind.room(capacity.grantable)):
                yield f"23: {plan.node}/{plan.workload_id} holds preallocation that does not fit: {capacity}"

    def allows_less(self, node, name, kind, lacks):
        """Whether a loan or a mode may keep a limit below its baseline, or a past mode has left no room for it."""
        kept = self._system.broker.retained.get(f"scaling/loans/{node}")
        loans = once(kept[1].topic, kept[1].payload).loans if kept and self.lends else ()
        lends = any(loan.lender == name and kind.room(loan.lent) for loan in loans)
        no_room = self.has_modes and kind.room(self._system.room(node)) < lacks
        return lends or no_room or "max" in MODES.get(self.mode, {})

    def plan_of(self, node, name):
        """A workload's retained plan; None: it has none."""
        kept = self._system.broker.retained.get(f"scaling/demand/{node}/{name}")
        plan = once(kept[1].topic, kept[1].payload) if kept else None
        return plan if isinstance(plan, WorkloadDemand) else None

    def _chosen(self, node, truth):
        kernel = self._system.kernels[node]
        yield truth.born_with.cpu_limit
        names = {truth.name, truth.id, *kernel.former_names[truth.name]}
        yield from (cpu for name in names for cpu in kernel.released_with[name])
        yield from (value for who, limit, value in kernel.given if limit == "cpu_limit" and who in names)
        asked = (one for one in self._system.requester.asked.values() if one.node == node and not one.dry_run)
        ids = {one for one in kernel.births if one.split("-")[1] in names}  # with those of its predecessors
        yield from (one.target.cpu_limit for one in asked if one.workload_id in names | ids)
