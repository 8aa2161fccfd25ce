"""One process's access to the node's capacity: the shared files, the plan in them, and the cgroups of its members.

The watcher and the agent each have a `Pool` on the same files. Both take capacity only under its lock.
The watcher takes that lock over if the agent has it. So the agent uses it through `transact`.
"""

import math
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, suppress
from typing import Final

from components.node_agent.scheduler import notes
from components.node_agent.scheduler.meters.member_usage import MemberUsage
from components.node_agent.scheduler.permit import ContainerPermit, NodePermit
from components.node_agent.scheduler.plan import MEMORY, Member, Note, Plan, State, WriteClaim
from components.node_agent.scheduler.readings import Readings
from components.node_agent.scheduler.rules.budget import Budget, budget_in_kernel
from components.node_agent.watcher.cgroup_reading import read_cgroup
from components.node_agent.watcher.ports import Cgroup, LockLostError, Store

NO_PLAN: Final = Plan(ceiling={}, grantable={}, kept_for_host=0, host_margin=None, members={})
ATTEMPTS: Final = 200
"""The agent gives up when it has lost the lock this often in a row, which takes at least as many looks."""


def _repeat_if_lost[T](lock: Callable[[], AbstractContextManager[State]], turn: Callable[[State], T]) -> T:
    for _ in range(ATTEMPTS - 1):
        with suppress(LockLostError), lock() as state:
            return turn(state)
    with lock() as state:
        return turn(state)


class Pool:
    """Its methods raise OSError if the shared files cannot be used."""

    def __init__(
        self,
        store: Store,
        open_cgroup: Callable[[str, Member], Cgroup],
        available_mib: Callable[[float], float] = lambda _enough: math.inf,
    ) -> None:
        """`available_mib` returns what the machine can still give out. It may stop counting at its argument."""
        self.store = store
        self.available_mib = available_mib
        self.plan = NO_PLAN
        self.cgroups: dict[str, Cgroup] = {}
        """The files of each member of the plan."""
        self.claims: Mapping[str, WriteClaim] = {}
        """The calls that were under way when this process last had the lock."""
        self._open_cgroup = open_cgroup
        self._plan_number = 0
        self._permit: NodePermit | None = None
        self._unchanged: Mapping[str, ContainerPermit] = {}
        """The members that an earlier permit had with the same terms. Most plans change only a few."""
        self._member_usage = MemberUsage()

    # The plan.

    @property
    def permit(self) -> NodePermit:
        """The plan as the scheduler reads it. This stays the same object until the plan is replaced."""
        if self._permit is None:
            self._permit = NodePermit.from_plan(self.plan, self._unchanged)
        return self._permit

    @contextmanager
    def locked(self) -> Iterator[State]:
        """Take the lock, and load the plan if the agent has replaced it."""
        with self.store.locked() as state:
            # While the next plan is written, its file is of no use, and the plan so far stays in force.
            is_being_replaced = 0 < state["plan"] < state["plans"]
            if state["plan"] != self._plan_number and not is_being_replaced:
                plan = self.store.load_plan() if state["plan"] else NO_PLAN
                self._switch_to(plan, state["plan"])
            self.claims = state["claims"]
            yield state

    def transact[T](self, turn: Callable[[State], T]) -> T:
        """Run `turn` under the lock, and again whenever the watcher has taken the lock over meanwhile.

        A repetition may or may not find what the earlier run has saved, and must be right in both cases.
        """
        return _repeat_if_lost(self.locked, turn)

    def transact_without_plan[T](self, turn: Callable[[State], T]) -> T:
        """Do the same, but leave the stored plan unread, because it may be damaged."""
        return _repeat_if_lost(self.store.locked, turn)

    def latest(self) -> State:
        """Return the state for reading only. This seldom takes the lock.

        The watcher may be between a note and its write. The state is then as if the watcher had died there.
        """
        state = self.store.peek()
        if state is not None and state["plan"] == self._plan_number:
            return state
        return self.transact(lambda state: state)

    def refresh(self) -> None:
        """Load the plan if the agent has replaced it."""
        self.transact(lambda _state: None)

    def install(self, plan: Plan, now: float) -> None:
        """Replace the plan. The watcher then no longer acts on the earlier one, even if the files are full."""
        if plan == self.plan:
            saved = self.store.peek() or self.transact_without_plan(lambda state: state)
            if saved["plan"] == self._plan_number == saved["plans"]:
                return
        self.store.prepare_plan(plan)
        try:
            number = self.transact_without_plan(lambda state: self._store_plan(state, plan, now))
        except LockLostError, TimeoutError:
            raise  # The watcher may be in the middle of a peak, and nothing is wrong with its plan.
        except OSError:
            self.transact_without_plan(lambda state: self.store.save(state | {"plan": 0}))
            raise
        self._switch_to(plan, number)

    def _store_plan(self, state: State, plan: Plan, now: float) -> int:
        """Return the number under which the plan is in force."""
        state["plans"] = max(state["plans"], self._plan_number) + 1
        self.store.save(state)
        self.store.save_plan(plan)

        members = plan["members"]
        state["plan"] = state["plans"]
        state["claims"] = {name: claim for name, claim in state["claims"].items() if now < claim["until"]}
        state["growth"] = {member: growth for member, growth in state["growth"].items() if member in members}
        state["notes"] = {member: noted for member, noted in state["notes"].items() if member in members}
        self.store.save(state)
        return state["plan"]

    def close(self) -> None:
        """Close all files."""
        self._switch_to(NO_PLAN, 0)
        self.store.close()

    def _switch_to(self, plan: Plan, number: int) -> None:
        """The files of runs that go on stay open."""
        cgroups = {}
        for container_id, member in plan["members"].items():
            earlier = self.plan["members"].get(container_id)
            if earlier and earlier["place"] == member["place"] and earlier["started_at"] == member["started_at"]:
                cgroups[container_id] = self.cgroups.pop(container_id)
            else:
                cgroups[container_id] = self._open_cgroup(container_id, member)
        for ended in self.cgroups.values():
            ended.close()
        known = self._permit.members if self._permit else self._unchanged
        self._unchanged = {
            container_id: terms
            for container_id, terms in known.items()
            if plan["members"].get(container_id) == self.plan["members"][container_id]
        }
        self.plan = plan
        self.cgroups = cgroups
        self._plan_number = number
        self._permit = None
        self._member_usage.keep_only(cgroups)

    # The limits in the kernel.

    def limit(self, container_id: str, name: str) -> int | None:
        """Return a container's own limit, or None if it has none or is not a running member."""
        if container_id not in self.cgroups:
            return None
        try:
            return self.cgroups[container_id].limit(name)
        except OSError:
            return None

    def note(self, state: State, container_id: str, name: str) -> Note | None:
        """Return the note of a limit, unless a restart or somebody else has replaced the watcher's value."""
        note = notes.stored_note(state, container_id, name)
        return note and notes.if_valid(note, self.limit(container_id, name))

    def base(self, state: State, container_id: str) -> int | None:
        """Return a container's last memory limit that may be a baseline, because it was not set automatically."""
        note = self.note(state, container_id, MEMORY)
        return note["base"] if note else self.limit(container_id, MEMORY)

    def budget(self, state: State, name: str, now: float) -> Budget:
        """Return what the members hold of one resource. The agent checks its updates against this."""
        readings = Readings()

        def usage(container_id: str) -> int | None:
            member = self.permit.members[container_id]
            for request in self._member_usage.requests(container_id, member, name, now):
                if request not in readings.values:
                    readings.values[request] = read_cgroup(self.cgroups[container_id], request[0], now)
            return self._member_usage.measure(readings, container_id, member, name, now)

        limits = {container_id: self.limit(container_id, name) for container_id in self.cgroups}
        return budget_in_kernel(self.permit, state, name, limits, usage, now)
