"""Reads the permitted containers when that is due, and raises a limit when a rule calls for it."""

import math
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any, Final

from components.node_agent.watcher.plan import CPU, MEMORY, Cgroup, Member, Plan
from components.node_agent.watcher.pool import Change, Pool
from components.node_agent.watcher.rules import (
    CPU_PERIOD_S,
    MEMORY_PERIOD_S,
    CpuRule,
    MemoryRule,
    Need,
    Usage,
)

ENDED_RETRY_S: Final = 0.05
"""A container whose files are gone is tried again after this long, because a restart brings them back."""

Report = dict[str, Any]
"""One change, as the fields of the message `InstantChange`."""


class _Rest:
    """Follows the CPU time of a cgroup. While that stands still, nothing in the cgroup needs to be read."""

    def __init__(self, activity: Callable[[], object]) -> None:
        self._read = activity
        self._activity: object = None
        self._active_until = math.inf
        self.still_at = -math.inf
        """When it was last found that nothing had run."""

    def is_still(self, now: float) -> bool:
        try:
            activity = self._read()
        except OSError:
            activity = now
        if activity != self._activity:
            # Each limit is looked at once more, even one that has the longest period.
            self._activity, self._active_until = activity, now + 2 * MEMORY_PERIOD_S[1]
        elif now > self._active_until:
            self.still_at = now
        return now > self._active_until


class _Watched:
    """One run of a permitted container."""

    def __init__(self, key: str, member: Member, cgroup: Cgroup) -> None:
        self.key, self.member, self.cgroup = key, member, cgroup
        self.memory = MemoryRule()
        self.cpu = CpuRule(member["place"]["period_us"] / 1e6, member["started_at"])
        self.rest = _Rest(cgroup.activity)
        self.due_at = 0.0
        self.limit_due_at = {MEMORY: 0.0, CPU: 0.0}
        self.memory_limit: int | None = None
        """The limit at the last reading; None: it must be read again."""
        self.memory_period_s = MEMORY_PERIOD_S[1]
        self.has_grown = False
        """Whether its memory has grown, and the agent has not been told yet."""


class _Group:
    """The watched containers below one parent cgroup. While nothing runs below it, only the parent is read."""

    def __init__(self, watched: list[_Watched]) -> None:
        self.watched = watched
        self.rest = _Rest(watched[0].cgroup.group_activity)
        self.rest_s = 0.0
        """The time between two readings of the parent while nothing runs; 0: something runs."""
        self.due_at = 0.0


class Watcher:
    """Applies the rules to the containers of the pool's plan."""

    def __init__(self, pool: Pool) -> None:
        self._pool = pool
        self._plan: Plan | None = None
        self._watched: dict[str, _Watched] = {}
        self._groups: list[_Group] = []

    @property
    def due_at(self) -> float:
        """When `look` has work next."""
        return min((group.due_at for group in self._groups), default=math.inf)

    def refresh(self) -> None:
        """Follow a new plan, and read every container at the next look, because its limits may have changed."""
        self._pool.refresh()
        self._plan = None

    def look(self, now: float) -> list[Report]:
        """Read what is due, and make the raises that are needed. Raises OSError if the pool cannot be used."""
        if self._plan is not self._pool.plan:
            self._regroup()
        return [report for group in self._groups if now >= group.due_at for report in self._look_at(group, now)]

    def _regroup(self) -> None:
        self._plan, before, groups = self._pool.plan, self._watched, dict[str, list[_Watched]]()
        self._watched = {}
        for key, member in self._plan["members"].items():
            if member["most"]:
                cgroup = self._pool.cgroups[key]
                one = (
                    before[key]
                    if key in before and before[key].cgroup is cgroup
                    else _Watched(key, member, cgroup)
                )
                one.member, one.memory_limit, one.rest = member, None, _Rest(cgroup.activity)
                one.due_at = one.limit_due_at[MEMORY] = 0.0
                self._watched[key] = one
                groups.setdefault(cgroup.group, []).append(one)
        self._groups = list(map(_Group, groups.values()))

    def _look_at(self, group: _Group, now: float) -> Iterator[Report]:
        if group.rest.is_still(now):
            group.rest_s = group.rest_s or min(one.memory_period_s for one in group.watched)
            group.due_at = now + group.rest_s
            return
        group.rest_s = 0.0
        for one in group.watched:
            if now < one.due_at:
                continue
            if one.rest.is_still(now):
                one.due_at = now + one.memory_period_s
                continue
            for name in one.member["most"]:
                if now >= one.limit_due_at[name]:
                    yield from self._look_at_limit(one, name, max(group.rest.still_at, one.rest.still_at), now)
            one.due_at = min(one.limit_due_at[name] for name in one.member["most"])
        # One wake-up serves all containers that are due within the shortest period.
        group.due_at = max(min(one.due_at for one in group.watched), now + MEMORY_PERIOD_S[0])

    def _look_at_limit(self, one: _Watched, name: str, still_at: float, now: float) -> Iterator[Report]:
        try:
            need = self._memory_need(one, still_at, now) if name == MEMORY else self._cpu_need(one, still_at, now)
        except (OSError, ValueError):
            one.cgroup.close()
            one.limit_due_at[name] = now + ENDED_RETRY_S
            return
        if one.has_grown:
            self._pool.note_growth(one.key, now)
            one.has_grown = False
        if need is not None and name == CPU:
            yield from self._raise_cpu(one, need, now)
        elif need is not None:
            changes = self._pool.give(one.key, name, need.wanted, {}, now)
            yield from (self._report(change, need.evidence) for change in changes)

    def _raise_cpu(self, one: _Watched, need: Need, now: float) -> Iterator[Report]:
        usage, enough = self._usage(now), {}
        for key, used in usage.items():
            with suppress(OSError):  # the container has ended
                enough[key] = used.keeps(self._watched[key].cgroup.limit(CPU) or 0, need)
        for change in self._pool.give(one.key, CPU, need.wanted, enough, now):
            if change.container_id == one.key:
                one.cpu.changed_limit(change.after, now, raised_for=need)
                one.limit_due_at[CPU] = now + one.cpu.period_s
                yield self._report(change, need.evidence)
            else:
                self._watched[change.container_id].cpu.changed_limit(change.after, now)
                used_cpu = round(usage[change.container_id].now)
                yield self._report(change, {"used_cpu": used_cpu, "for_workload": one.member["name"]})

    def _memory_need(self, one: _Watched, still_at: float, now: float) -> Need | None:
        need = None
        one.memory.unchanged(still_at)
        if one.memory.may_have_grown(one.cgroup.memory_total(), one.memory_limit or 0):
            one.memory_limit = limit = one.cgroup.limit(MEMORY) or one.member["most"][MEMORY]
            used = one.cgroup.memory_used()
            one.has_grown = one.memory.is_new_high(used, limit, now)
            need = one.memory.need(used, limit, one.member["factor"], now)
            raisable = limit < one.member["most"][MEMORY]
            one.memory_period_s = one.memory.period_s(limit) if raisable else MEMORY_PERIOD_S[1]
            need = need if raisable else None
        one.memory.unchanged(now)
        one.limit_due_at[MEMORY] = now + one.memory_period_s
        return need

    def _cpu_need(self, one: _Watched, still_at: float, now: float) -> Need | None:
        one.cpu.unchanged(still_at)
        limit = one.cgroup.limit(CPU) if one.cpu.may_be_short(one.cgroup.cpu(), now) else None
        raisable = limit is not None and limit < one.member["most"][CPU]
        one.limit_due_at[CPU] = now + (one.cpu.period_s if raisable else CPU_PERIOD_S)
        return one.cpu.need(limit, one.member["factor"]) if limit and raisable else None

    def _usage(self, now: float) -> dict[str, Usage]:
        """The usage of the containers that may be lowered, and that have not been short of CPU lately."""
        for group in self._groups:
            for one in group.watched:
                one.cpu.unchanged(max(group.rest.still_at, one.rest.still_at))
        usage = {key: one.cpu.usage(now) for key, one in self._watched.items() if CPU in one.member["least"]}
        return {key: used for key, used in usage.items() if used is not None}

    def _report(self, change: Change, evidence: Report) -> Report:
        return {
            "workload_id": self._pool.plan["members"][change.container_id]["name"],
            "runtime_id": change.container_id,
            "before": {change.name: change.before},
            "after": {change.name: change.after},
            **evidence,
        }
