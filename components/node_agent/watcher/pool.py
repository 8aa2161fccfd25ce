"""The node's free capacity. Instant and ordinary raises both take from it under one lock, so the limits fit.

The sum is always computed from the kernel's files. An instant change is noted before it is written, so that it
cannot be mistaken for the owner's change, whichever process dies in between.
"""

import math
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from components.node_agent.watcher.plan import CPU, MEMORY, Amounts, Cgroup, Claim, Member, Plan, State, Store

OVERTAKES_S: Final = 120.0
"""An ordinary raise is written at most this long after its grant, so only a younger change can overtake it."""
VALUES_KEPT: Final = 8
"""An observation may be older than the newest few changes, and must still be recognized."""
WORTH: Final = 0.1
"""A change of a CPU limit by less than this share is not made."""
STEP: Final = {CPU: 10, MEMORY: 1}
"""Limits are multiples of this. systemd rounds a CPU quota to whole percents."""
_NO_PLAN: Final = Plan(ceiling={}, grantable={}, members={})


class Change(NamedTuple):
    """One limit that the watcher has written."""

    container_id: str
    name: str
    before: int
    after: int


class Claimed(NamedTuple):
    """What an ordinary update may write."""

    kept: Amounts
    """The instant values that the update must write in place of its own."""
    unrecorded: frozenset[str]
    """The limits that Podman must be told of, even if they are in force."""
    lacks: Amounts
    """By how much a raise would exceed the node. If this is not empty, nothing may be written."""


class Pool:
    """One process's access to the pool. Its methods raise OSError if the shared files cannot be used."""

    def __init__(self, store: Store, open_cgroup: Callable[[str, Member], Cgroup]) -> None:
        self.plan = _NO_PLAN
        self.cgroups: dict[str, Cgroup] = {}
        """The files of each member of the plan."""
        self._store, self._open_cgroup, self._number = store, open_cgroup, 0

    # The watcher's side.

    def refresh(self) -> None:
        """Load the plan if the agent has replaced it."""
        with self._store.locked() as state:
            self._follow(state)

    def note_growth(self, key: str, now: float) -> None:
        """Tell the agent that a container's memory has grown."""
        with self._store.locked() as state:
            state["grew_at"][key] = now
            self._store.save(state)

    def give(self, key: str, name: str, wanted: int, idle: Mapping[str, int], now: float) -> list[Change]:
        """Raise a limit as close to `wanted` as the plan and the free capacity allow.

        `idle` has the limits that other containers could do with. They first give up what is lacking.
        """
        with self._store.locked() as state:
            self._follow(state)
            member = self.plan["members"].get(key)
            if member is None or (before := self.cgroups[key].limit(name)) is None:
                return []
            held = self._held(state, name, now)
            # An ordinary update that is under way already has its capacity, and is not undercut within the permit.
            wanted = min(max(_rounded_up(name, wanted), held[key]), member["most"].get(name, 0))
            lowered = self._lower_idle(state, key, name, wanted, idle, held=held, now=now)
            after = min(wanted, self._attainable(key, name, held))
            if not _is_worth(name, before, after):
                return lowered
            return [*lowered, self._write(state, Change(key, name, before, after), now)]

    def _lower_idle(
        self, state: State, key: str, name: str, wanted: int, idle: Mapping[str, int], *, held: Amounts, now: float
    ) -> list[Change]:
        """Lower idle containers, the largest surplus first, until `wanted` is attainable. Updates `held`."""
        members, targets = self.plan["members"], {}
        for other, enough in idle.items():
            least = members[other]["least"].get(name) if other in members else None
            if least is not None and other != key and not _claimed(state, other, now):
                targets[other] = max(least, _rounded_up(name, enough))
        targets = {other: limit for other, limit in targets.items() if _is_worth(name, limit, held[other])}
        if not _is_worth(name, held[key], min(wanted, self._attainable(key, name, held | targets))):
            return []
        changes = []
        for other in sorted(targets, key=lambda one: targets[one] - held[one]):
            attainable = self._attainable(key, name, held)
            if attainable < wanted and self._attainable(key, name, held | {other: targets[other]}) > attainable:
                gives = _rounded_up(name, max(wanted - attainable, math.ceil(WORTH * held[other])))
                change = Change(
                    other, name, held[other], max(targets[other], _rounded_up(name, held[other]) - gives)
                )
                with suppress(OSError):  # the container has ended, or its CPU burst forbids a lower quota
                    changes.append(self._write(state, change, now))
                    held[other] = change.after
        return changes

    def _attainable(self, key: str, name: str, held: Amounts) -> int:
        """The highest limit that fits the node, and each pod, unit and slice around the container.

        The members of a pod stay within its limit together. Otherwise one could get another OOM-killed.
        """
        members = self.plan["members"]
        free = self.plan["ceiling"][name] - self._sum(name, held)
        for parent, limits in members[key]["parents"].items():
            if name in limits:
                inside = (limit for other, limit in held.items() if parent in members[other]["parents"])
                free = min(free, limits[name] - sum(inside))
        return held[key] + max(0, free) // STEP[name] * STEP[name]

    def _write(self, state: State, change: Change, now: float) -> Change:
        values = state["unrecorded"].setdefault(change.container_id, {}).setdefault(change.name, [])
        values[:] = [*values[1 - VALUES_KEPT :], change.after]
        state["changed_at"] = now
        self._store.save(state)
        self.cgroups[change.container_id].set_limit(change.name, change.after)
        return change

    # The agent's side.

    def install(self, plan: Plan, now: float) -> None:
        """Replace the plan. When this returns or raises, the watcher no longer acts on the earlier one."""
        with self._store.locked() as state:
            number = max(state["plan"], self._number) + 1
            state["plan"] = 0
            self._store.save(state)
            self._store.save_plan(plan)
            self._use(plan, number)
            state["plan"] = number
            state["claims"] = {key: one for key, one in state["claims"].items() if _claimed(state, key, now)}
            state["grew_at"] = {key: at for key, at in state["grew_at"].items() if key in plan["members"]}
            state["unrecorded"] = {key: one for key, one in state["unrecorded"].items() if key in plan["members"]}
            self._store.save(state)

    def unrecorded(self) -> dict[str, dict[str, list[int]]]:
        """See `State.unrecorded`. Call this after reading the kernel, so that it covers what was read."""
        with self._store.locked() as state:
            return state["unrecorded"]

    def may_outgrow(self, key: str, memory: int | None, *, since: float) -> bool:
        """Whether a container's memory has grown since then, and an update to this limit would give it no more."""
        with self._store.locked() as state:
            self._follow(state)
            if key not in self.cgroups or state["grew_at"].get(key, -math.inf) <= since:
                return False
            return (memory or 0) <= (self._limit(key, MEMORY) or -1)

    def claim(self, key: str, target: Amounts, now: float, until: float, *, is_reconcile: bool = False) -> Claimed:
        """Take the capacity for an ordinary update, until `release` is called or `until` has come.

        The update may have been decided before an instant change was known. So it can raise such a limit further,
        but never undo the change. A reconcile has no new decision, so it does not undo a lowering either.
        """
        with self._store.locked() as state:
            self._follow(state)
            if key not in self.plan["members"]:  # the next plan may have it, while the update is still under way
                state["claims"][key] = Claim(limits=target, until=until)
                self._store.save(state)
                return Claimed({}, frozenset(), {})
            instant = self._still_in_force(state, key)
            lacks = {name: self._lacks(state, key, name, wanted, now) for name, wanted in target.items()}
            kept = {name: value for name, value in instant.items() if target.get(name, 0) < value or lacks[name]}
            if is_reconcile and CPU in instant and target.get(CPU) != instant[CPU]:
                kept[CPU] = instant[CPU]
            lacks = {name: amount for name, amount in lacks.items() if amount and name not in kept}
            if not lacks:
                state["claims"][key] = Claim(limits=target | kept, until=until)
                self._store.save(state)
            return Claimed(kept, frozenset(instant), lacks)

    def _still_in_force(self, state: State, key: str) -> Amounts:
        """A container's instant values. Those that a restart or somebody else has replaced are forgotten."""
        noted, found = state["unrecorded"].get(key, {}), {}
        for name, values in list(noted.items()):
            limit = self._limit(key, name)
            if limit is not None and limit in values:
                found[name], values[:] = limit, [*(one for one in values if one != limit), limit]
            else:
                del noted[name]
        return found

    def _lacks(self, state: State, key: str, name: str, wanted: int, now: float) -> int:
        """ResourceManager has checked the raise, so only an instant change since then can stand in its way."""
        if state["changed_at"] is None or now - state["changed_at"] > OVERTAKES_S:
            return 0
        held = self._held(state, name, now)
        before, after = self._sum(name, held), self._sum(name, held | {key: wanted})
        return max(0, after - max(before, self.plan["grantable"][name]))

    def release(self, key: str, recorded: Amounts, *, ended: bool = True) -> None:
        """End a claim. `recorded` has the desired limits that Podman has accepted.

        If the watcher has raised a limit while Podman was writing it, the raise is written again. If the call has
        not `ended`, it may still take effect, and the claim stays.
        """
        with self._store.locked() as state:
            claim, noted = state["claims"].get(key), state["unrecorded"].get(key, {})
            if claim is None:
                return
            for name, values in list(noted.items()):
                told, limit = recorded.get(name, 0), self._limit(key, name) if key in self.cgroups else None
                # Podman may report a higher limit as written, and leave the instant one in force.
                if told == values[-1] or (told > values[-1] and limit not in values):
                    del noted[name]
                elif values[-1] > (limit or values[-1]):
                    with suppress(OSError):
                        self.cgroups[key].set_limit(name, values[-1])
            if not noted:
                state["unrecorded"].pop(key, None)
            if ended:
                del state["claims"][key]
            self._store.save(state)

    def close(self) -> None:
        """Close all files."""
        self._use(_NO_PLAN, 0)
        self._store.close()

    # Both sides, under the lock.

    def _follow(self, state: State) -> None:
        if state["plan"] != self._number:
            self._use(self._store.load_plan() if state["plan"] else _NO_PLAN, state["plan"])

    def _use(self, plan: Plan, number: int) -> None:
        """Switch to a plan. The files of runs that go on stay open."""
        before, cgroups = self.plan["members"], {}
        for key, member in plan["members"].items():
            same = key in before and all(before[key][one] == member[one] for one in ("place", "started_at"))
            cgroups[key] = self.cgroups.pop(key) if same else self._open_cgroup(key, member)
        for ended in self.cgroups.values():
            ended.close()
        self.plan, self.cgroups, self._number = plan, cgroups, number

    def _limit(self, key: str, name: str) -> int | None:
        try:
            return self.cgroups[key].limit(name)
        except OSError:
            return None

    def _held(self, state: State, name: str, now: float) -> Amounts:
        """Each member's limit, or the higher one that an update under way may leave it with."""
        held = {}
        for key, member in self.plan["members"].items():
            limit, noted = self._limit(key, name), state["unrecorded"].get(key, {}).get(name, [0])[-1]
            held[key] = max(member["limits"].get(name, 0), noted) if limit is None else limit
            if _claimed(state, key, now):
                held[key] = max(held[key], noted, state["claims"][key]["limits"].get(name, 0))
        return held

    def _sum(self, name: str, held: Amounts) -> int:
        """The capacity that these limits take. The members of a pod or slice take at most its limit together."""
        total, inside, bounds = 0, dict[str, int](), dict[str, int]()
        for key, limit in held.items():
            member = self.plan["members"][key]
            counted = min(limit, member["counts_up_to"].get(name, limit))
            parent = next((one for one, limits in member["parents"].items() if name in limits), None)
            if parent is None:
                total += counted
            else:
                inside[parent], bounds[parent] = inside.get(parent, 0) + counted, member["parents"][parent][name]
        return total + sum(min(taken, bounds[parent]) for parent, taken in inside.items())


def _claimed(state: State, key: str, now: float) -> bool:
    return key in state["claims"] and now < state["claims"][key]["until"]


def _is_worth(name: str, lower: int, higher: int) -> bool:
    """Any memory may prevent a kill, but a little more CPU is not worth the scaling that must follow."""
    return higher > lower and (name == MEMORY or higher - lower >= WORTH * lower)


def _rounded_up(name: str, limit: int) -> int:
    return -(-limit // STEP[name]) * STEP[name]
