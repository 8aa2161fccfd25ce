"""The limits of one resource, as one step sees and moves them under the lock that is shared with the agent.

The watcher and the agent's updates both take capacity under that lock, so the limits always fit together. Their
sum is computed from the kernel's files every time. Unlike ResourceManager's ledger, this one stores nothing.
"""

import math
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace

from components.node_agent.scheduler import notes
from components.node_agent.scheduler.look import Look
from components.node_agent.scheduler.plan import CPU, MEMORY, Note, State
from components.node_agent.scheduler.readings import (
    AVAILABLE_ESTIMATE,
    SHARED_STATE,
    Request,
    Source,
    UnreadableError,
)
from components.node_agent.scheduler.rules import memory_rule
from components.node_agent.scheduler.rules.budget import Budget, budget_in_kernel
from components.node_agent.scheduler.state import Checkpoint
from components.node_agent.scheduler.status import LimitId
from components.node_agent.scheduler.writes import AssumedMemory, Change, Evidence, SetLimit, Shortage
from schemas.limit_status import Rule
from schemas.proposals import Purpose


class Ledger:
    """A step opens a ledger, calls `move` for each change, and then `write` for each of the `changes`.

    Such a step plans no further steps after a write, because it is repeated if that write does not go as planned.
    """

    def __init__(self, look: Look, name: str, rule: Rule, *, only: str | None = None) -> None:
        """Ask for the lock, and for the limits of all members or of `only` one container."""
        self.look = look
        self.name = name
        self.rule = rule
        self.changes: list[Change] = []
        """The moves that the watcher is to write, in their order."""
        self.margin_share = 1.0
        """The share of its margin that a container keeps when its memory is taken."""
        self._usages: dict[str, int | None] = {}

        look.readings.require([SHARED_STATE, (name, only)] if only else self._requests_for_whole_node())
        look.needs_lock = True
        # The ledger notes its moves in a copy. The executor notes the real writes.
        self.shared: State = look.readings.shared_state().copy()
        self.shared["notes"] = dict(self.shared["notes"])

        state = look.state
        self._immovable: set[LimitId] = set()
        if state.checkpoint and state.checkpoint.step is look.step:
            self._immovable = state.checkpoint.immovable
        state.checkpoint = Checkpoint(look.step, state.proposals.copy(), state.refusals.copy(), self._immovable)

    def _requests_for_whole_node(self) -> list[Request]:
        requests = [SHARED_STATE]
        requests += [(self.name, container_id) for container_id in self.look.permit.members]
        requests += [(name, container_id) for container_id, name in self.look.state.proposals.open_limits]
        if self.name == MEMORY and self.look.permit.host_margin is not None:
            requests.append(AVAILABLE_ESTIMATE)
        return requests

    # One container.

    def limit(self, container_id: str) -> int | None:
        """Return a container's limit after the moves so far, or None if the kernel shows none."""
        return self.look.limit(container_id, self.name)

    def note(self, container_id: str) -> Note | None:
        """Return the note of a limit, unless a restart or somebody else has replaced the watcher's value."""
        return notes.if_valid(notes.stored_note(self.shared, container_id, self.name), self.limit(container_id))

    def is_claimed(self, container_id: str) -> bool:
        """Return whether a call to Podman or systemd may still write a container's limits."""
        return notes.is_claimed(self.shared, container_id, self.look.now)

    def is_urgent(self, container_id: str) -> bool:
        """Return whether somebody waits for an action on a container's limit."""
        return self.look.state.proposals.is_urgent(container_id, self.name)

    def may_lower(self, container_id: str) -> bool:
        """Return whether no call and no action is about to lower a limit."""
        is_making_room = self.look.state.proposals.purpose(container_id, self.name) == Purpose.ROOM
        return not (is_making_room or self.is_claimed(container_id))

    def floor(self, container_id: str) -> int | None:
        """Return how far a limit may be lowered now, or None if it may not be lowered at all."""
        member = self.look.permit.members.get(container_id)
        if member is None:
            return None
        bounds = member.range(self.name)
        if bounds.floor is None or not self.may_lower(container_id):
            return None
        floor = max(bounds.floor, bounds.pending)

        # A limit that somebody else has set may be a new baseline. So it stays until the permit knows of it.
        limit = self.limit(container_id)
        note = self.note(container_id)
        if self.name == MEMORY:
            baseline = note["base"] if note else limit
            if baseline and baseline != member.memory_baseline:
                return max(floor, baseline)
        # For CPU, the permit's floor sees to that as soon as the agent has seen the limit.
        elif limit and not note and bounds.last_seen is not None and limit > bounds.last_seen:
            return max(floor, limit)
        return floor

    # The whole node.

    def planned_budget(self, taker: str | None) -> Budget:
        """Return the budget after the urgent proposals, in which all but `taker` also have what is pending."""
        look = self.look
        look.expire_proposals()
        limits = {container_id: self.limit(container_id) for container_id in look.permit.members}
        budget = budget_in_kernel(look.permit, self.shared, self.name, limits, self._usage, look.now)
        proposed = {}
        for container_id, after in look.state.proposals.limits(self.name).items():
            allocated = budget.allocated[container_id]
            if after > allocated:
                # The taker's own proposed raise does not count, because its room may be only proposed too.
                if container_id != taker:
                    proposed[container_id] = after
            elif allocated == limits[container_id]:  # Otherwise a call is raising it.
                proposed[container_id] = after
        return budget.having(proposed).with_pending(taker)

    def in_force(self, budget: Budget) -> Budget:
        """Return a planned budget without the decreases that are only proposed. A write must fit into this."""
        present_limits = self.look.state.proposals.limits_before_room(self.name)
        held = {
            container_id: max(budget.allocated[container_id], limit)
            for container_id, limit in present_limits.items()
        }
        return budget.having(held)

    def within_host(self, budget: Budget, more: int, margin_share: float = 1.0) -> Budget:
        """Return the budget that also lets every container fill its limit without exhausting the machine.

        The caller wants to hand out up to `more`.
        """
        margin = self.look.permit.host_margin
        if self.name == CPU or margin is None:
            return budget
        enough = budget.total + more + margin
        if self.look.readings.available_estimate() >= enough:  # That suffices whatever the containers use.
            return budget
        resident = self._resident_memory([member for member, allocated in budget.allocated.items() if allocated])
        available = self.look.readings.available_memory(enough - int(resident))
        on_host = math.floor(resident + available - margin_share * margin)
        return replace(budget, host=on_host if budget.host is None else min(budget.host, on_host))

    def _resident_memory(self, container_ids: list[str]) -> float:
        readings = self.look.readings
        runs = self.look.state.runs
        members = self.look.permit.members
        # The last reading of a watched container holds while its total is the same, which is cheaper to read.
        watched = [runs[member] for member in container_ids if member in runs and members[member].memory.maximum]
        readings.require([(Source.MEMORY_TOTAL, run.id) for run in watched])
        known = {}
        for run in watched:
            with suppress(UnreadableError):
                if readings.memory_total(run.id) == run.total_at_reading:
                    known[run.id] = run.resident_at_reading

        readings.require([(Source.MEMORY_USAGE, member) for member in container_ids if member not in known])
        resident = 0.0
        for container_id in container_ids:
            if container_id in known:
                resident += known[container_id]
                continue
            with suppress(UnreadableError):
                resident += readings.memory_usage(container_id).resident
        return resident

    def require_usage_inside(self) -> None:
        """Ask for the usage of all members that are inside a pod, a slice or a set which has a limit."""
        look = self.look
        requests = []
        for container_id, member in look.permit.members.items():
            is_in_set = self.name == CPU and member.sets
            if is_in_set or _has_limit(member.range(self.name).parents):
                requests += look.state.member_usage.requests(container_id, member, self.name, look.now)
        look.readings.require(requests)

    def _usage(self, container_id: str) -> int | None:
        look = self.look
        if not self._usages:
            self.require_usage_inside()
        if container_id not in self._usages:
            member = look.permit.members[container_id]
            usage = look.state.member_usage.measure(look.readings, container_id, member, self.name, look.now)
            self._usages[container_id] = usage
        return self._usages[container_id]

    # Moves.

    def move(self, change: Change, purpose: Purpose, taker: str | None = None) -> bool:
        """Plan to write a limit, or propose it where the watcher may not write. Return whether it is written."""
        look = self.look
        container_id = change.container_id
        bounds = look.permit.members[container_id].range(self.name)
        goes_below_floor = change.after < min(change.before, bounds.floor or math.inf)
        if goes_below_floor or bounds.proposes:
            look.propose(change, purpose, self.rule, taker)
            return False
        look.state.proposals.end(container_id, self.name)
        if (container_id, self.name) in self._immovable:
            return False

        note = notes.note_of(change, self.note(container_id), look.now)
        self.shared["notes"][container_id] = self.shared["notes"].get(container_id, {}) | {self.name: note}
        look.planned_limits[container_id, self.name] = change.after
        self.changes.append(change)
        return True

    def write(self, change: Change, evidence: Evidence, shortage: Shortage | None = None) -> None:
        """Add one of the `changes` to the decision. Memory is read once more just before it is taken."""
        assumed = None
        if self.name == MEMORY and change.after < change.before:
            meter = self.look.state.runs[change.container_id].memory
            assumed = AssumedMemory(meter.used, self.margin_share * memory_rule.margin(meter))
        self.look.writes.append(SetLimit(change, self.rule, evidence, assumed, shortage))

    def write_as_room(self, gainer: str | None) -> None:
        """Add the `changes` so far to the decision, as decreases that make room for `gainer`."""
        evidence = Evidence(makes_room=True)
        if gainer and gainer in self.look.permit.members:  # A new permit may have removed it.
            evidence["for_workload"] = self.look.permit.members[gainer].name
        for change in self.changes:
            self.write(change, evidence)
        self.changes = []


def _has_limit(parents: Iterable[tuple[str, int | None]]) -> bool:
    return any(limit is not None for _parent, limit in parents)
