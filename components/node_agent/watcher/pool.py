"""The node's capacity. The watcher and the agent's updates both take from it under one lock, so the limits fit.

The sum is always computed from the kernel's files. An instant change is noted before it is written, so that it
cannot be mistaken for the owner's change, whichever process dies in between.
"""

import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import cache
from typing import Any, Final, NamedTuple

from components.node_agent.watcher.law.budget import Budget, rounded_down
from components.node_agent.watcher.law.refusals import Refusals, refusal_of
from components.node_agent.watcher.meters.member_usage import MemberUsage
from components.node_agent.watcher.plan import (
    CPU,
    MEMORY,
    WORTH,
    Amounts,
    Cgroup,
    Growth,
    Member,
    Need,
    Note,
    Plan,
    State,
    Store,
    Transfer,
    WriteClaim,
)
from schemas.room import Bound

VALUES_KEPT: Final = 32
"""The most values in one note. It has several only while a call to Podman may still write an earlier one."""
NO_PLAN: Final = Plan(ceiling={}, grantable={}, kept_for_host=0, host_margin=None, members={})

Keeps = Callable[[str], int | None]
"""Returns the lowest limit that a container can do with at this moment; None: it can give nothing."""
Report = dict[str, Any]
"""One change, as the fields of the message `InstantChange`."""


class Change(NamedTuple):
    """One limit that the watcher has written."""

    container_id: str
    name: str
    before: int
    after: int


class Pool:
    """One process's access to the pool. Its methods raise OSError if the shared files cannot be used."""

    def __init__(
        self,
        store: Store,
        open_cgroup: Callable[[str, Member], Cgroup],
        available_mib: Callable[[int], float] = lambda _enough: math.inf,
    ) -> None:
        """`available_mib` returns the memory that the machine can still give out.

        It may stop counting at its argument.
        """
        self.store, self.plan = store, NO_PLAN
        self.cgroups: dict[str, Cgroup] = {}
        """The files of each member of the plan."""
        self.refusals = Refusals()
        """Why a container did not get what it wanted."""
        self._open_cgroup, self._available_mib, self._number = open_cgroup, available_mib, 0
        self._claims: dict[str, WriteClaim] = {}
        self.usage = MemberUsage()

    # Moving limits.

    def give_memory(
        self, key: str, need: Need, keeps: Keeps, now: float, *, can_wait: bool = False
    ) -> list[Change]:
        """Raise a limit as far as the plan and the capacity allow. Neighbours first give what the need lacks.

        A container that `can_wait` gets nothing while a call may write its limit.
        """
        with self.locked() as state:
            if can_wait and is_claimed(state, key, now):
                return []
            if key not in self.plan["members"] or (before := self.limit(key, MEMORY)) is None:
                return []
            budget = self.budget(state, MEMORY, now).with_floors(key)
            wanted = budget.permitted(key, need.wanted)
            budget, changes = self._within_host(budget, wanted - before), list[Change]()
            more = min(need.needed, wanted) - budget.allocated[key]
            if more > max(0, budget.free(key)):
                if before < (first := budget.attainable(key)):
                    # What is free comes first, because a neighbour may have to give up its page cache.
                    changes, before = self._write(state, Change(key, MEMORY, before, first), now), first
                budget, taken = self._take(state, budget, key, more, keeps, now)
                changes += taken
            if before < (after := min(wanted, budget.attainable(key))):
                changes += self._write(state, Change(key, MEMORY, before, after), now)
            if after < need.wanted and (limit := self.limit(key, MEMORY)):
                self._refuse(state, budget.having({key: max(limit, budget.allocated[key])}), key, need, keeps, now)
            return changes

    def give_cpu(
        self, key: str, decide: Callable[[Budget, Amounts], Transfer], now: float, *, has_queue: bool
    ) -> list[Change]:
        """Carry out a transfer. `decide` gets the budget, and the floors of the neighbours that may be lowered.

        A mere burst that gets nothing is no refusal, because neighbours give more to a container that `has_queue`.
        """
        with self.locked() as state:
            member = self.plan["members"].get(key)
            if member is None or CPU not in member["most"] or (before := self.limit(key, CPU)) is None:
                return []
            budget, changes = self.budget(state, CPU, now).with_floors(key), list[Change]()
            budget = budget.having({key: _own_cpu(state, key, before, budget.allocated[key])})
            wanted, smallest, lowered = decide(budget, self._cpu_floors(state, key, now))
            for other, limit in lowered.items():
                if done := self._write(state, Change(other, CPU, budget.allocated[other], limit), now):
                    budget, changes = budget.having({other: limit}), changes + done
            if (after := min(budget.permitted(key, wanted), budget.attainable(key))) >= max(smallest, before + 1):
                changes += self._write(state, Change(key, CPU, before, after), now)
            elif has_queue:
                room = budget.capacity.room(key, member["most"][CPU])
                self.refusals.add(refusal_of(budget, key, room, before, wanted), before, now)
            return changes

    def lower_cpu(self, taker: str, decide: Callable[[Amounts, Amounts], Amounts], now: float) -> list[Change]:
        """Lower the neighbours that `decide` names. It gets the limits and floors of those that may be lowered."""
        with self.locked() as state:
            floors = self._cpu_floors(state, taker, now)
            limits = {key: limit for key in floors if (limit := self.limit(key, CPU))}
            lowered = (Change(key, CPU, limits[key], after) for key, after in decide(limits, floors).items())
            return [done for change in lowered for done in self._write(state, change, now)]

    def return_borrowed(self, key: str, more: float, least: float, now: float) -> list[Change]:
        """Give a background job back up to `more` of what was taken from it. Less than `least` must be the rest.

        Borrowed CPU takes no capacity. A raise that the job has given does, so that part must fit again.
        """
        with self.locked() as state:
            note, member = self.note(state, key, CPU), self.plan["members"].get(key)
            if not (note and member and (before := self.limit(key, CPU))) or is_claimed(state, key, now):
                return []
            lent, own = min(note["base"], member.get("most_borrowed", 0)), member["counts_up_to"].get(CPU, 0)
            if before < own and (fits := self.budget(state, CPU, now).with_floors(key).attainable(key)) < own:
                lent = min(lent, fits)
            after = lent if before + more >= lent else rounded_down(CPU, before + math.floor(more))
            is_due = before < after and (after == lent or more >= least)
            return self._write(state, Change(key, CPU, before, after), now) if is_due else []

    def _cpu_floors(self, state: State, taker: str, now: float) -> Amounts:
        others = (key for key in self.plan["members"] if key != taker)
        return {key: floor for key in others if (floor := self._floor(state, key, CPU, now))}

    def _refuse(self, state: State, budget: Budget, key: str, need: Need, keeps: Keeps, now: float) -> None:
        """Say what stops a memory peak. That is told early, so that the chain has time to free memory."""
        limit, most = budget.allocated[key], budget.members[key]["most"].get(MEMORY, 0)
        if not (is_short := need.needed > limit):
            budget = budget.having(self._donors(state, budget, key, keeps, now))
        room = budget.capacity.room(key, most)
        if is_short or (room.limit < need.wanted and room.bound is not Bound.MAXIMUM):
            self.refusals.add(refusal_of(budget, key, room, limit, need.needed if is_short else None), limit, now)

    def make_room(self, keeps: Keeps, now: float) -> list[Change]:
        """Take unused memory back while the limits and the floors exceed the node, a pod or a slice."""
        with self.locked() as state:
            # With half the host's margin, the jitter of its usage does not take back what was just given.
            budget = self._within_host(self.budget(state, MEMORY, now).with_floors(None), 0, margin_share=0.5)
            budget, changes = (
                self._take(state, budget, None, 0, keeps, now) if budget.free(None) < 0 else (budget, [])
            )
            return changes + self._make_room_in_parents(state, budget, keeps, now)

    def _make_room_in_parents(self, state: State, budget: Budget, keeps: Keeps, now: float) -> list[Change]:
        """When a member that counts with its usage grows, a raise that is unused no longer fits beside it."""
        changes = list[Change]()
        for key in (key for key, member in budget.members.items() if member["parents"]):
            allocated, floor = budget.allocated[key], self._floor(state, key, MEMORY, now)
            if floor is None or floor >= allocated:
                continue
            tolerated = replace(budget.capacity, margin_share=0.5).in_parents(key)
            if all(room.limit >= allocated for room in tolerated):
                continue
            after = max(
                floor, keeps(key) or allocated, min(room.limit for room in budget.capacity.in_parents(key))
            )
            if after < allocated and (done := self._write(state, Change(key, MEMORY, allocated, after), now)):
                budget, changes = budget.having({key: after}), changes + done
        return changes

    def step_back(self, key: str, before: int, after: int, now: float) -> list[Change]:
        """Lower a memory limit that is still `before`, but not below its floor."""
        with self.locked() as state:
            after = max(after, self._floor(state, key, MEMORY, now) or before)
            is_due = after < before == self.limit(key, MEMORY)
            return self._write(state, Change(key, MEMORY, before, after), now) if is_due else []

    def is_from_last_run(self, key: str) -> bool:
        """Whether a memory limit was noted before this run. Podman 5.1 and later restart with that limit."""
        with self.locked() as state:
            note = self.note(state, key, MEMORY)
            return note is not None and note["at"] < self.plan["members"][key]["started_at"]

    def note_busy(self, now: float) -> None:
        """Let the agent know that the services leave little CPU."""
        with self.locked() as state:
            state["busy_at"] = now
            self.store.save(state)

    def note_growth(self, key: str, growth: Growth) -> None:
        """Let the agent know that a container's memory grows."""
        with self.locked() as state:
            state["growth"][key] = growth
            self.store.save(state)

    def _take(
        self, state: State, budget: Budget, taker: str | None, more: int, keeps: Keeps, now: float
    ) -> tuple[Budget, list[Change]]:
        """Lower the neighbours of `taker`, the largest surplus first, until `more` is free."""
        name, allocated, changes = budget.name, budget.allocated, list[Change]()
        donors = self._donors(state, budget, taker, keeps, now)
        if taker and budget.having(donors).attainable(taker) <= allocated[taker]:
            return budget, []
        for key in sorted(donors, key=lambda one: donors[one] - allocated[one]):
            free = budget.free(taker)
            if free < more and budget.having({key: donors[key]}).free(taker) > free:
                gives = max(more - free, math.ceil(WORTH * allocated[key]))
                # The usage is read again, because an earlier write may have taken a while.
                after = max(self._lowest(state, budget, key, keeps, now), allocated[key] - gives)
                if after < allocated[key] and (
                    done := self._write(state, Change(key, name, allocated[key], after), now)
                ):
                    budget, changes = budget.having({key: after}), changes + done
        return budget, changes

    def _donors(self, state: State, budget: Budget, taker: str | None, keeps: Keeps, now: float) -> dict[str, int]:
        """The neighbours that can give something, each with its lowest limit."""
        lowest = {key: self._lowest(state, budget, key, keeps, now) for key in budget.allocated if key != taker}
        return {key: low for key, low in lowest.items() if low < budget.allocated[key]}

    def _lowest(self, state: State, budget: Budget, key: str, keeps: Keeps, now: float) -> int:
        name, allocated = budget.name, budget.allocated[key]
        floor = self._floor(state, key, name, now) or allocated
        return max(floor, keeps(key) or allocated) if floor < allocated else allocated

    def _floor(self, state: State, key: str, name: str, now: float) -> int | None:
        """How far a limit may be lowered; None: not at all, as while Podman may write it.

        A limit that somebody else has set may be a new baseline. So it stays until the permit knows of it. For CPU
        the plan's `least` sees to that, as soon as the agent has seen the limit.
        """
        member = self.plan["members"].get(key)
        if member is None or name not in member["least"] or is_claimed(state, key, now):
            return None
        if name == MEMORY:
            base = self.base(state, key)
            unknown = base if base != member["base"] else None
        else:
            limit = None if self.note(state, key, CPU) else self.limit(key, CPU)
            unknown = limit if limit and limit > member["limits"].get(CPU, limit) else None
        return max(member["least"][name], member["owed"].get(name, 0), unknown or 0)

    def _within_host(self, budget: Budget, more: int, margin_share: float = 1.0) -> Budget:
        """The budget that also lets every container fill its limit without exhausting the machine."""
        if budget.name != MEMORY or (margin := self.plan["host_margin"]) is None:
            return budget
        enough = budget.total + more + margin
        if self._available_mib(0) >= enough:  # that is enough whatever the containers use
            return budget
        resident = 0.0
        for key, allocated in budget.allocated.items():
            is_watched = MEMORY in budget.members[key]["most"]
            with suppress(OSError, ValueError):
                resident += self.usage.resident(key, self.cgroups[key], is_watched=is_watched) if allocated else 0
        real = math.floor(resident + self._available_mib(enough - int(resident)) - margin_share * margin)
        return replace(budget, host=real if budget.host is None else min(budget.host, real))

    def _write(self, state: State, change: Change, now: float) -> list[Change]:
        """Returns nothing if the container has ended, or if the kernel refuses a decrease."""
        key, name, before, after = change
        notes, earlier = state["notes"].setdefault(key, {}), self.note(state, key, name)
        values = [*(earlier["values"][1 - VALUES_KEPT :] if earlier else ()), after]
        notes[name] = Note(values=values, base=earlier["base"] if earlier else before, at=now, recorded=False)
        state["changed_at"] = now
        self.store.save(state)
        try:
            self.cgroups[key].set_limit(name, after)
        except OSError:
            if (limit := self.limit(key, name)) != after:
                notes[name] = earlier or Note(values=[before], base=before, at=now, recorded=True)
                self.store.save(state)
                if after > before and limit is not None:
                    raise
                return []
        if len(values) > 1 and not is_claimed(state, key, now):
            values[:] = [after]
            self.store.save(state)
        return [change]

    def report(self, change: Change) -> Report:
        """The fields that every change has."""
        return {
            "workload_id": self.plan["members"][change.container_id]["name"],
            "runtime_id": change.container_id,
            "before": {change.name: change.before},
            "after": {change.name: change.after},
        }

    # The plan.

    @contextmanager
    def locked(self) -> Iterator[State]:
        """Take the lock, and load the plan if the agent has replaced it."""
        with self.store.locked() as state:
            if state["plan"] != self._number:
                self._use(self.store.load_plan() if state["plan"] else NO_PLAN, state["plan"])
            self._claims = state["claims"]
            yield state

    def memory_in_call(self, key: str, now: float) -> float | None:
        """The limit that a call writes, as of the last lock; infinite: the one in force; None: no call."""
        claims = (one for one in self._claims.values() if one["container_id"] == key and now < one["until"])
        return min((one["limits"].get(MEMORY, math.inf) for one in claims), default=None)

    def refresh(self) -> None:
        """Load the plan if the agent has replaced it."""
        with self.locked():
            pass

    def install(self, plan: Plan, now: float) -> None:
        """Replace the plan. When this returns or raises, the watcher no longer acts on the earlier one."""
        if is_new := plan != self.plan:
            self.store.prepare_plan(plan)
        with self.store.locked() as state:
            if not is_new and state["plan"] == self._number:
                return
            state["plan"], state["plans"] = 0, max(state["plans"], self._number) + 1
            self.store.save(state)
            self.store.save_plan(plan)
            self._use(plan, state["plans"])
            state["plan"] = state["plans"]
            state["claims"] = {key: one for key, one in state["claims"].items() if now < one["until"]}
            state["growth"] = {key: one for key, one in state["growth"].items() if key in plan["members"]}
            state["notes"] = {key: one for key, one in state["notes"].items() if key in plan["members"]}
            self.store.save(state)

    def close(self) -> None:
        """Close all files."""
        self._use(NO_PLAN, 0)
        self.store.close()

    def _use(self, plan: Plan, number: int) -> None:
        """Switch to a plan. The files of runs that go on stay open."""
        before, cgroups = self.plan["members"], {}
        for key, member in plan["members"].items():
            same = key in before and all(before[key][one] == member[one] for one in ("place", "started_at"))
            cgroups[key] = self.cgroups.pop(key) if same else self._open_cgroup(key, member)
        for ended in self.cgroups.values():
            ended.close()
        self.plan, self.cgroups, self._number = plan, cgroups, number
        self.usage.keep_only(cgroups)
        self.refusals.keep_only(cgroups)

    # Reading, under the lock.

    def limit(self, key: str, name: str) -> int | None:
        """A container's own limit in the kernel; None: it has none, or is not a running member."""
        try:
            return self.cgroups[key].limit(name) if key in self.cgroups else None
        except OSError:
            return None

    def note(self, state: State, key: str, name: str) -> Note | None:
        """The note of a limit, unless a restart or somebody else has replaced the watcher's value."""
        note = state["notes"].get(key, {}).get(name)
        return note if note and self.limit(key, name) in note["values"] else None

    def base(self, state: State, key: str) -> int | None:
        """A container's last memory limit that may be a baseline, because it was not set automatically."""
        note = self.note(state, key, MEMORY)
        return note["base"] if note else self.limit(key, MEMORY)

    def budget(self, state: State, name: str, now: float) -> Budget:
        """Each member holds its limit, or the higher one that a call under way may leave it with."""
        members, allocated, baselines = self.plan["members"], {}, {}
        for key, member in members.items():
            limit, note = self.limit(key, name), state["notes"].get(key, {}).get(name)
            noted = note["values"][-1] if note and not (note["recorded"] or member["ended"]) else 0
            allocated[key] = max(member["limits"].get(name, 0), noted) if limit is None else limit
            for claim in state["claims"].values():
                if claim["container_id"] == key and now < claim["until"]:
                    allocated[key] = max(allocated[key], noted, claim["limits"].get(name, 0))
            base = note["base"] if note and limit in note["values"] else 0
            baselines[key] = member["least"].get(name) or base or allocated[key]

        @cache
        def usage(key: str) -> int | None:
            used = self.usage.read(key, self.cgroups[key], name, members[key], now)
            return 0 if used is None and members[key]["ended"] else used

        return Budget.of(self.plan, name, allocated, baselines, usage)


def _own_cpu(state: State, key: str, limit: int, allocated: int) -> int:
    """The CPU that a container may count on. What an update takes from it may be owed to another workload."""
    claim = state["claims"].get(key)
    return (
        max(limit, claim["limits"].get(CPU, allocated))
        if claim and allocated == claim["found"].get(CPU)
        else allocated
    )


def is_claimed(state: State, key: str, now: float) -> bool:
    """Whether a call to Podman or systemd may still write a container's limits."""
    return any(one["container_id"] == key and now < one["until"] for one in state["claims"].values())
