"""Reads the permitted containers when that is due, and moves a limit when a rule calls for it."""

import math
from collections.abc import Iterator
from functools import partial
from typing import Any, Final

from components.node_agent.watcher.activity import Activity, Siblings
from components.node_agent.watcher.cpu_rule import CPU_PERIOD_S, CpuRule
from components.node_agent.watcher.memory_rule import LONGEST_PERIOD_S, SHORTEST_PERIOD_S, MemoryRule
from components.node_agent.watcher.plan import CPU, MEMORY, Cgroup, Growth, Member, Need, Plan
from components.node_agent.watcher.pool import Change, Pool

ENDED_RETRY_S: Final = 0.05
"""A container whose files are gone is tried again after this long, because a restart brings them back."""
REVIEW_S: Final = 0.5
"""How often the raises of all containers are reviewed, including those of the sleeping ones."""

Report = dict[str, Any]
"""One change, as the fields of the message `InstantChange`."""


class _Watched:
    """One run of a permitted container."""

    def __init__(self, key: str, member: Member, cgroup: Cgroup) -> None:
        self.key, self.member, self.cgroup = key, member, cgroup
        self.memory = MemoryRule(member["started_at"])
        self.start_limit: int | None = None
        """The plan's `start_limit` that was applied last."""
        self.cpu = CpuRule(member["place"]["period_us"] / 1e6, member["started_at"])
        self.due_at = {MEMORY: 0.0, CPU: 0.0}
        self.looked_at = -math.inf
        self.is_outdated = True
        """Whether its usage must be read even if its total is unchanged."""

    @property
    def period_s(self) -> float:
        is_raisable = self.memory.limit < self.member["most"].get(MEMORY, 0)
        return self.memory.period_s if is_raisable else LONGEST_PERIOD_S

    @property
    def has_raise(self) -> bool:
        return self.memory.limit > self.member["least"].get(MEMORY, math.inf)

    def slept_until(self, moment: float) -> None:
        if self.looked_at < moment:
            self.memory.unchanged(moment)
            self.cpu.unchanged(moment)


class Watcher:
    """Applies the rules to the containers of the pool's plan."""

    def __init__(self, pool: Pool) -> None:
        self.due_at = 0.0
        """When `look` has work next. One wake-up serves all containers."""
        self.highest: dict[str, int] = {}
        """By workload, the highest memory usage that was read since the caller last cleared this."""
        self._pool = pool
        self._plan: Plan | None = None
        self._watched: dict[str, _Watched] = {}
        self._by_activity: dict[Activity, _Watched] = {}
        self._groups: list[Siblings] = []
        self._growth: dict[str, Growth] = {}
        self._looked_at = self._review_at = -math.inf
        self._rest_s: float | None = None
        """The shortest period of all containers; None: a reading has outdated it."""

    def refresh(self) -> None:
        """Follow a new plan, and read every container at the next look, because its limits may have changed."""
        self._pool.refresh()
        self._plan, self.due_at = None, 0.0

    def look(self, now: float) -> list[Report]:
        """Read what is due, and make the changes that are needed. Raises OSError if the pool cannot be used."""
        if self._plan is not self._pool.plan:
            self._regroup()
        elif now < self.due_at:
            return []
        awake = [one for group in self._groups for one in map(self._by_activity.get, group.awake(now)) if one]
        awake.sort(key=lambda one: -one.member["priority"])
        reports = [report for one in awake for report in self._look_at(one, now)]
        self._looked_at = now
        if now >= self._review_at:
            self._review_at = now + REVIEW_S
            reports += self._review(now)
        while self._growth:
            self._pool.note_growth(*self._growth.popitem())
        self._rest_s = self._rest_s or min((one.period_s for one in self._watched.values()), default=math.inf)
        due = (one.due_at[name] for one in awake for name in one.member["most"])
        self.due_at = max(min([now + self._rest_s, *due]), now + SHORTEST_PERIOD_S)
        return reports

    def _regroup(self) -> None:
        """Unwatched containers are followed too, so that their CPU time does not cause a reading of all others."""
        self._plan, before, groups = self._pool.plan, self._watched, dict[str, list[Activity]]()
        self._watched, self._by_activity, self._rest_s, self._review_at = {}, {}, None, -math.inf
        for key, member in self._plan["members"].items():
            cgroup, known = self._pool.cgroups[key], before.get(key)
            groups.setdefault(cgroup.group, []).append(activity := Activity(cgroup.cpu_time_us))
            if member["most"]:
                one = known if known and known.cgroup is cgroup else _Watched(key, member, cgroup)
                one.member, one.due_at[MEMORY], one.is_outdated = member, 0.0, True
                self._watched[key] = self._by_activity[activity] = one
        parents = {one.cgroup.group: one.cgroup.group_cpu_time_us for one in self._watched.values()}
        self._groups = [Siblings(cpu_time_us, groups[name]) for name, cpu_time_us in parents.items()]

    def _look_at(self, one: _Watched, now: float) -> Iterator[Report]:
        one.slept_until(self._looked_at)
        one.looked_at = now
        for name, find_need in ((MEMORY, self._memory_need), (CPU, self._cpu_need)):
            if name not in one.member["most"] or now < one.due_at[name]:
                continue
            try:
                need = find_need(one, now)
            except (OSError, ValueError):
                one.cgroup.close()
                one.due_at[name] = now + ENDED_RETRY_S
                continue
            if name == MEMORY:
                yield from self._carry_over(one, now)
                yield from self._raise_memory(one, need, now) if need else self._step_back(one, now)
            elif need:
                yield from self._raise_cpu(one, need, now)

    # Memory.

    def _memory_need(self, one: _Watched, now: float) -> Need | None:
        need = None
        if one.memory.may_have_grown(one.cgroup.memory_total()) or one.is_outdated:
            self._read_memory(one, now)
            one.is_outdated = False
            need = one.memory.need(one.member["factor"]) if one.memory.limit < one.member["most"][MEMORY] else None
        one.memory.unchanged(now)
        one.due_at[MEMORY] = now + one.period_s
        return need

    def _read_memory(self, one: _Watched, now: float) -> None:
        limit, period_s = one.cgroup.limit(MEMORY) or one.member["most"][MEMORY], one.period_s
        if growth := one.memory.add(one.cgroup.memory(), limit, now):
            self._growth[one.key] = growth
        name, used = one.member["name"], math.floor(min(one.memory.used, limit))  # swap can exceed the limit
        self.highest[name] = max(self.highest.get(name, 0), used)
        self._rest_s = self._rest_s if one.period_s == period_s else None

    def _keeps_memory(self, now: float, key: str) -> int | None:
        if (one := self._watched.get(key)) is None or MEMORY not in one.member["most"]:
            return None
        one.slept_until(self._looked_at)
        try:
            self._read_memory(one, now)
        except (OSError, ValueError):
            return None
        return one.memory.keeps()

    def _raise_memory(self, one: _Watched, need: Need, now: float) -> Iterator[Report]:
        for change in self._pool.give(one.key, MEMORY, need, partial(self._keeps_memory, now), now):
            is_raise = change.container_id == one.key
            yield self._memory_report(change, now) | (
                need.evidence if is_raise else {"for_workload": one.member["name"]}
            )

    def _carry_over(self, one: _Watched, now: float) -> Iterator[Report]:
        wanted, limit = one.member.get("start_limit"), one.memory.limit
        if wanted is None or wanted == one.start_limit:
            return
        one.start_limit = wanted
        if wanted > limit:
            for report in self._raise_memory(one, Need(wanted, limit, {}), now):
                yield report | {"carried_over": True}
        elif limit == one.member["base"] or self._pool.is_from_last_run(one.key):
            for change in self._pool.step_back(one.key, limit, max(wanted, one.memory.keeps()), now):
                yield self._memory_report(change, now)

    def _step_back(self, one: _Watched, now: float) -> Iterator[Report]:
        member, limit = one.member, one.memory.limit
        if one.has_raise and (after_s := member["restore_after_s"]):
            lower = one.memory.step_back(member["least"][MEMORY], member["factor"], after_s)
            for change in self._pool.step_back(one.key, limit, lower, now) if lower else ():
                yield self._memory_report(change, now)

    def _review(self, now: float) -> Iterator[Report]:
        raised = [one for one in self._watched.values() if one.has_raise]
        for one in raised:
            if self._keeps_memory(now, one.key):
                yield from self._step_back(one, now)
        for change in self._pool.make_room(partial(self._keeps_memory, now), now) if raised else ():
            yield self._memory_report(change, now)

    def _memory_report(self, change: Change, now: float) -> Report:
        one, self._rest_s = self._watched[change.container_id], None
        one.memory.set_limit(change.after, now)
        one.due_at[MEMORY] = min(one.due_at[MEMORY], now + one.period_s)
        return self._report(change) | {"used_memory": math.ceil(one.memory.used)}

    # CPU.

    def _cpu_need(self, one: _Watched, now: float) -> Need | None:
        limit = one.cgroup.limit(CPU) if one.cpu.may_be_short(one.cgroup.cpu(), now) else None
        raisable = limit is not None and limit < one.member["most"][CPU]
        one.due_at[CPU] = now + (one.cpu.period_s if raisable else CPU_PERIOD_S)
        return one.cpu.need(limit, one.member["factor"]) if limit and raisable else None

    def _raise_cpu(self, one: _Watched, need: Need, now: float) -> Iterator[Report]:
        for other in self._watched.values():
            other.slept_until(self._looked_at)
        usage = {key: used for key, other in self._watched.items() if (used := other.cpu.usage(now))}

        def keeps(key: str) -> int | None:
            return max(1, usage[key].keeps(self._pool.limit(key, CPU) or 0, need)) if key in usage else None

        for change in self._pool.give(one.key, CPU, need, keeps, now):
            if change.container_id == one.key:
                one.cpu.changed_limit(change.after, now, raised_for=need)
                one.due_at[CPU] = now + one.cpu.period_s
                yield self._report(change) | need.evidence
            else:
                self._watched[change.container_id].cpu.changed_limit(change.after, now)
                used_cpu = round(usage[change.container_id].now)
                yield self._report(change) | {"used_cpu": used_cpu, "for_workload": one.member["name"]}

    def _report(self, change: Change) -> Report:
        return {
            "workload_id": self._pool.plan["members"][change.container_id]["name"],
            "runtime_id": change.container_id,
            "before": {change.name: change.before},
            "after": {change.name: change.after},
        }
