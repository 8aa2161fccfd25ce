"""Invariants 25 to 28, and 30: instant changes fit the node, keep their meaning, and obey their permit."""

from greenlet import getcurrent

from components.capacity.arithmetic import is_whole_node
from schemas.enums import SyncState
from schemas.limits import ROOMS, Limits
from tests.simulation import pods
from tests.simulation.world import Violation

FITS = "25 (the limits in force fit)"
KEPT = "26 (an instant change stays what it is)"
PERMITTED = "28 (only within the permit)"
FLOOR = "30 (a workload gets its floor)"
PLANNED_AFTER_S = 0.1
"""The watcher counts a container this long after the agent has first reported it."""
OVERTAKES_S = 100.0
"""In the simulation, no ordinary raise is written later than this after its grant."""


def _name_in(permit, truth):
    """A container's name in a permit, which may be from before it was renamed."""
    return next((one.workload_id for one in permit.workloads if one.runtime_id == truth.id), truth.name)


def _most(bounds, name):
    """What the watcher has taken from a borrowing job may come back, although the job has no maximum."""
    borrowed = name == "cpu_limit" and bounds.cpu and bounds.cpu.most_borrowed
    return bounds.most.number(name) or borrowed or 0


class Instant:
    """Sees each write of a watcher, and judges it and what follows from it. Raises Violation."""

    def __init__(self, system, permits):
        self._system, self._world, self._permits = system, system.world, permits
        self.changed_at = {}
        """When the watcher of each node last wrote."""
        self.values = set()
        """Container id, limit and value of each instant change."""
        self._last_memory = {}
        """By container id, the watcher's last memory limit, and the limit from which it had set out."""
        self._raised_in = {}
        """By container id and value, the start of the run in which the watcher last wrote this memory limit."""
        self.ended_under_way = set()
        """Container id, raise and first limit of each memory raise that a restart ended ahead of its update."""

    def base(self, truth):
        """A container's last memory limit that the watcher has not set."""
        last, base = self._last_memory.get(truth.id, (None, None))
        return base if last == truth.limits.memory_limit else truth.limits.memory_limit

    # What the watcher and the agent write to a cgroup.

    def noted(self, kernel, truth, name, value):
        """The watcher is about to write a limit."""
        before, bounds = truth.limits.number(name), self._permits.bounds(kernel, truth)
        text = f"{truth.id}: {name} from {before} to {value}, permitted: {bounds}"
        if value > before and all(value > _most(one, name) for one in bounds):
            raise Violation(PERMITTED, text)
        floors = (one.least_cpu if name == "cpu_limit" else one.memory and one.memory.floor for one in bounds)
        if value < before and all(value < (floor or before) for floor in floors):
            raise Violation(FLOOR, text)
        self.values.add((truth.id, name, value))

    def written(self, kernel, truth, name, value):
        """The watcher writes a limit."""
        self._must_fit(kernel, truth, name, value)
        self._must_fit(kernel, truth, name, value, floors=True)
        self.changed_at[kernel.node] = self._world.now
        if name == "memory_limit":
            if truth.pod and value > truth.limits.memory_limit:
                asked = {one.workload_id for one in self._system.requester.asked.values()}
                pods.must_leave_room(kernel, truth, value, self._is_planned, asked)
            self._last_memory[truth.id] = (value, self.base(truth))
            self._raised_in[truth.id, value] = truth.started_at
        self._set(kernel, truth, name, value)

    def written_again(self, kernel, truth, name, value):
        """The agent repeats a raise that came during a call to the runtime, or gives CPU ahead of a call."""
        if not kernel.process.alive:  # the simulation is over, and unwinds the calls of dead processes
            return
        order = getattr(getcurrent(), "order", None)
        if (
            name == "cpu_limit"
            and order is not None
            and order.cpu_limit == value
            and not hasattr(getcurrent(), "wrote")
        ):
            kernel.write_ahead(truth, order)
            return
        if (truth.id, name, value) not in self.values:
            raise Violation(
                PERMITTED, f"{truth.id}: the agent wrote {name} {value}, which the watcher never chose"
            )
        self._set(kernel, truth, name, value)

    def _set(self, kernel, truth, name, value):
        truth.cgroups.move(name, value)
        truth.may_have(truth.limits)
        truth.instant[name] = (value, self._world.now)
        truth.ours.pop(name, None)
        truth.by_hand.discard(name)
        self._world.note("kernel {}: {} instantly has {}", kernel.node, truth.name, truth.limits)
        if truth.exceeds_its_limit:
            self._system.monitor.survival.killed_by_write(truth, "the watcher", truth.usage.memory)

    def _must_fit(self, kernel, raised, name, value, but=None, *, floors=False):
        """A raise must fit beside the limits in force, and beside the writes under way, except for `but`.

        With `floors`, it must also leave the others what they are owed.
        """
        reserved = self._system.settings.resource_manager.reserved.of(kernel.total)

        def held(truth, at_least=0):
            writes = (one.changes for one in kernel.writing if one.truth is truth and one is not but)
            most = max(at_least, *(one.number(name) or 0 for one in (truth.limits, *writes)))
            if is_whole_node(most, *(ROOMS[name].room(one) for one in (kernel.total, reserved))):
                return 0
            own = (one.borrowers.get(_name_in(one, truth), most) for one in self._permits.possible[kernel.node])
            return min([most, *own]) if name == "cpu_limit" else most

        others = {
            one: held(one, min(self._permits.owed(kernel, one, name)) if floors else 0)
            for one in kernel.containers_by_name.values()
            if one.running and one is not raised and self._is_planned(one)
        }
        grantable = ROOMS[name].room(kernel.total.less(reserved))
        before, after = (
            pods.on_node(shares.items()) if name == "memory_limit" else sum(shares.values())
            for shares in (others | {raised: held(raised)}, others | {raised: held(raised, value)})
        )
        if before < after > grantable:
            beside = {one.name: amount for one, amount in others.items()}
            raise Violation(
                FLOOR if floors else FITS, f"{raised.id}: {name} {value} beside {beside}, of {grantable}"
            )

    def _is_planned(self, truth):
        reported_at = self._permits.reported_at.get((truth.id, truth.started_at), self._world.now)
        return reported_at <= self._world.now - PLANNED_AFTER_S

    # What the runtime writes.

    def write_begins(self, write, *, first):
        """A write enters the runtime; `first` of its command."""
        kernel, truth = self._system.kernels[write.node], write.truth
        overtaken = self._world.now - self.changed_at.get(write.node, -OVERTAKES_S) < OVERTAKES_S
        for name, value in write.changes.only(ROOMS).numbers.items() if first else ():
            instant = truth.instant.get(name, (0,))[0]
            reconciles = (write.order.action_id or "").startswith("reconcile")
            is_decided = not reconciles and (write.order.replaces or Limits()).number(name) == instant
            undoes = value < instant or (reconciles and name == "cpu_limit" and value > instant)
            if instant == truth.limits.number(name) and undoes and not is_decided:
                raise Violation(KEPT, f"{truth.id}: {write.order.id} writes {name} {value} over {truth.instant}")
            if overtaken and (truth.id, truth.started_at) in self._permits.reported_at:
                self._must_fit(kernel, truth, name, value, but=write)
        self._note_ended_raise(write)

    def _note_ended_raise(self, write):
        """Note an update that was to repeat an earlier run's raise, and keeps the new run's first limit."""
        truth = write.truth
        raised_to = write.order and write.order.memory_limit
        is_of_earlier_run = self._raised_in.get((truth.id, raised_to), truth.started_at) != truth.started_at
        first = truth.born_with.memory_limit
        if is_of_earlier_run and write.changes.memory_limit == truth.limits.memory_limit == first:
            self.ended_under_way.add((truth.id, raised_to, first))

    def told(self, write, limits):
        """The runtime has accepted these limits. It may overwrite a raise that came during its call."""
        truth = write.truth
        for name in truth.instant.keys() & truth.limits.by_name.keys():
            value, at = truth.instant[name]
            if truth.limits.number(name) < value and at >= write.began_at:
                self._must_return(write, name, self._system.agents[write.node].life)
            elif name in limits.by_name and name not in write.kept:
                del truth.instant[name]

    def reverted(self, truth):
        """Systemd has written its own values."""
        truth.instant = {name: one for name, one in truth.instant.items() if one[0] == truth.limits.number(name)}

    def _must_return(self, write, name, life):
        """When the call has returned, the agent writes the raise again. After a broken call it cannot."""
        truth, agent = write.truth, self._system.agents[write.node]
        if name not in truth.instant:
            return
        if write.hung or not agent.alive or agent.life != life or not write.call:
            if truth.limits.number(name) < truth.instant[name][0]:
                if not write.hung and write.call.dead and agent.alive and agent.life == life:
                    raise Violation(KEPT, f"{truth.id}: {write.order.id} has undone {truth.instant}")
                del truth.instant[name]
        else:
            self._world.after(0.02, self._must_return, write, name, life)

    # What ResourceManager makes of it.

    def take(self, step):
        """Judge the records that a turn of ResourceManager has changed."""
        for old, record in step.changed_records if self.values else ():
            if record.instant is not None and (
                old is None or record.instant is not old.instant or record.desired != old.desired
            ):
                recorded = record.instant.by_name.items() & record.desired_limits.by_name.items()
                self._system.monitor.wished[record.key].update(name for name, _ in recorded)
            drifts = record.sync_state is SyncState.DRIFT_DETECTED and (
                old is None or old.sync_state is not record.sync_state
            )
            # A new run lacks its desired limits whatever the watcher has given it by the time that it is seen.
            for name in record.mismatched if drifts and record.confirmed_start == record.start else ():
                if self._is_only_instant(record, name, record.in_force.number(name)):
                    raise Violation(KEPT, f"{record.key}: {name} is called drift: {record.message}")
            released = old is not None and old.managed and not record.managed and old.start == record.start
            for name, baseline in (record.baselines or {}).items():
                is_new = old is None or (old.baselines or {}).get(name) != baseline
                if is_new and released:  # its owner takes over the limits in force
                    if (record.runtime_id, name, baseline.value) in self.values:
                        self._system.kernels[record.node].given.add((record.name, name, baseline.value))
                elif is_new and self._is_only_instant(record, name, baseline.value):
                    raise Violation(KEPT, f"{record.key}: {name} has become its baseline: {baseline}")

    def _is_only_instant(self, record, name, value):
        """Whether nobody but the watcher gave this value.

        After a lost ledger, a change that was already recorded is like any other limit that piriscale has set.
        """
        system, kernel = self._system, self._system.kernels[record.node]
        if (record.runtime_id, name, value) not in self.values or (record.name, name, value) in kernel.given:
            return False
        asked = (one.target for one in system.requester.asked.values() if one.node == record.node)
        if any(one.number(name) == value for one in (kernel.births[record.runtime_id], *asked)):
            return False
        truth = kernel.with_id(record.runtime_id)
        return system.monitor.ledger_lost_at is None or (truth and truth.instant.get(name, (0,))[0] == value)

    def unrest(self):
        """The instant changes that are not recorded, or that the runtime was not told of."""
        for node, kernel in self._system.kernels.items():
            for truth in kernel.containers_by_name.values():
                record = self._system.monitor.ledger.workloads.get((node, truth.name))
                if record is None or not truth.running or record.sync_state is SyncState.FAILED:
                    continue  # `rest.py` checks that the cause of a failure exists
                instant = truth.instant.keys() & truth.limits.by_name.keys()  # a rollback may have lifted a limit
                if instant or record.unrecorded:
                    yield f"27: {node}/{truth.name} has the unrecorded change {truth.instant or record.unrecorded}"
