"""Carries out the rules that follow from a container's range, and not from a reading of its counters.

Those are the needs that the permit names, the room for baselines and floors, the drift to `rest`, and the loans.
"""

import math
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final

from components.node_agent.watcher import transfers
from components.node_agent.watcher.cpu_control import CpuControl
from components.node_agent.watcher.law import loans, rest
from components.node_agent.watcher.law.budget import Budget, is_worth
from components.node_agent.watcher.law.loans import Job, Part
from components.node_agent.watcher.law.memory_rule import STEADY_S
from components.node_agent.watcher.law.rest import CALM_S
from components.node_agent.watcher.law.room import OVERDRAWN_S, Lasting, is_below_floor, turn
from components.node_agent.watcher.meters.cpu_meter import SPENT_SHARE, THROTTLED_SHARE
from components.node_agent.watcher.meters.mean_usage import MeanUsage
from components.node_agent.watcher.plan import CPU, MEMORY, Plan, range_of
from components.node_agent.watcher.pool import Change, Pool, Report
from components.node_agent.watcher.transfers import Keeps, Taking
from components.node_agent.watcher.watched import Watched
from schemas.proposals import Purpose

READING_EACH_S: Final = 0.005
"""Checking whether all limits fit reads each of them. So it waits this long for each, or for a new plan."""


class RangeControl:
    """Its methods raise OSError if the pool cannot be used."""

    def __init__(
        self,
        pool: Pool,
        cpu: CpuControl,
        keeps_memory: Callable[[float, str], int | None],
        report: Callable[[Change, float], Report],
    ) -> None:
        self.displacing: set[str] = set()
        """The containers whose memory raises hold what another one's `rest` lacks."""
        self._pool, self._cpu, self._report = pool, cpu, report
        self._keeps = {CPU: cpu.keeps, MEMORY: keeps_memory}
        self._watched: Mapping[str, Watched] = {}
        self._asked_at = {CPU: -math.inf, MEMORY: -math.inf}
        """When somebody last needed more of each resource."""
        self._read_at = self._peak_at = -math.inf
        self._cpu_overdrawn_at: float | None = None
        """Since when the CPU limits exceed the node; 0: that must be checked; None: they fit."""
        self._in_sets = Lasting()
        self._usage = MeanUsage()
        self._borrowed_at: dict[str, float] = {}

    def follow(self, watched: Mapping[str, Watched]) -> None:
        """Take a new plan."""
        self._watched, self._read_at, self._cpu_overdrawn_at = watched, -math.inf, self._cpu_overdrawn_at or 0.0

    def asked_for_memory(self, now: float) -> None:
        """Note that a peak has needed more. Free memory is handed out again as soon as that has ended."""
        self._peak_at = now

    def review(self, now: float) -> Iterator[Report]:
        """Apply all these rules, the most urgent first."""
        self._pool.proposals.expire(self._pool.limit, now)
        ranged = [one for one in self._watched.values() if "ranges" in one.member]
        ranged.sort(key=lambda one: turn(one.member))
        for name in (MEMORY, CPU):
            needy = [one for one in ranged if "need" in range_of(one.member, name)]
            for one in sorted(needy, key=lambda one: not is_below_floor(one.member, name)):
                yield from self._serve(one, name, now)
        if now - self._read_at >= READING_EACH_S * len(self._pool.cgroups):
            self._read_at = now
            for name in (MEMORY, CPU):
                yield from self._make_room(name, now)
                yield from self._fill([one for one in ranged if "rest" in range_of(one.member, name)], name, now)
        for one in ranged:
            self._return_cpu(one, now)
        self._lend_idle_cpu(now)

    def _keeps_at(self, name: str, now: float) -> Keeps:
        return partial(self._keeps[name], now)

    def _reports(self, changes: list[Change], gainer: str | None, now: float) -> Iterator[Report]:
        member = self._pool.plan["members"].get(gainer) if gainer else None  # a new plan may have removed it
        for_workload = {"for_workload": member["name"]} if member else {}
        return (self._report(change, now) | for_workload | {"makes_room": True} for change in changes)

    def _serve(self, one: Watched, name: str, now: float) -> Iterator[Report]:
        own = range_of(one.member, name)
        if self._pool.proposals.purpose(one.key, name) in (Purpose.NEED, Purpose.ROOM):
            return
        is_floor = is_below_floor(one.member, name)
        if name == CPU and not is_floor:
            yield from self._cpu.serve(one, own["need"], own.get("need_kind"), now)
        else:
            changes = transfers.serve(self._pool, one.key, name, own["need"], self._keeps_at(name, now), now)
            yield from self._reports(changes, one.key, now)
        # A need for memory stays after a pod's limit has refused it. It must not keep free memory from others.
        is_in_vain = name == MEMORY and not (is_floor or self._pool.proposals.is_urgent(one.key, name))
        if not (one.member.get("observed") or is_in_vain):
            self._asked_at[name] = now

    def _make_room(self, name: str, now: float) -> Iterator[Report]:
        pool, keeps = self._pool, self._keeps_at(name, now)
        if is_owed := any(name in member["owed"] for member in pool.plan["members"].values()):
            self._asked_at[name] = now
        if not (givers := [one for one in self._watched.values() if _may_give(one, name)]):
            return
        if name == MEMORY or self._cpu_overdrawn_at is not None:
            gainer, since = _gainer(pool.plan, name, now), self._cpu_overdrawn_at or now
            in_use = is_owed or now - since >= OVERDRAWN_S
            changes, fits = transfers.make_room(pool, name, gainer, keeps, now, in_use=in_use)
            if name == CPU:
                self._cpu_overdrawn_at = None if fits else since
            if changes or pool.proposals.limits(name, Purpose.ROOM):
                self._asked_at[name] = now
            yield from self._reports(changes, gainer, now)
        if any(one.member.get("parents" if name == MEMORY else "sets") for one in givers):
            lasting = partial(self._in_sets.most, now) if name == CPU else lambda _key, fits: fits
            yield from self._reports(transfers.make_room_inside(pool, name, lasting, keeps, now), None, now)

    def _fill(self, resting: list[Watched], name: str, now: float) -> Iterator[Report]:
        pool = self._pool
        if name == MEMORY:
            self.displacing = set()
        if all((pool.limit(one.key, name) or math.inf) >= range_of(one.member, name)["rest"] for one in resting):
            return
        since_peak_s = now - (self._cpu.raised_at if name == CPU else self._peak_at)
        is_calm = now - self._asked_at[name] >= CALM_S and since_peak_s >= (CALM_S if name == CPU else STEADY_S)
        changes = list[tuple[str, list[Change]]]()
        with pool.locked() as state:
            budget = self._for_rest(pool.planned(state, name, None, now), name)
            taking = Taking(pool, state, budget, self._keeps_at(name, now), now)
            for key in rest.below_rest(budget):
                member, before, target = budget.members[key], pool.limit(key, name), rest.target(budget, key)
                if name == MEMORY and taking.budget.attainable(key) < target:
                    self.displacing.update(rest.displacing(taking.budget, key))
                is_due = is_calm or now - member["started_at"] < CALM_S
                is_free = pool.may_lower(state, key, name, now) and not pool.proposals.purpose(key, name)
                if before and is_due and is_free and self._may_fill():
                    taking.changes = []
                    if since_peak_s >= CALM_S:
                        self._take_for_rest(taking, key, before, target)
                    self._propose_rest(taking, key, before, target, now)
                    changes.append((key, taking.changes))
        for key, made in changes:
            yield from self._reports(made, key, now)

    def _for_rest(self, budget: Budget, name: str) -> Budget:
        """The budget with the raises towards `rest` that are under way, and without what only a peak takes."""
        budget = budget.having(self._pool.proposals.limits(name, Purpose.REST))
        for_peaks = self._pool.plan.get("for_peaks", 0) if name == MEMORY else 0
        return self._pool.within_host(replace(budget, node=budget.node - for_peaks), budget.node)

    def _may_fill(self) -> bool:
        return (
            sum(len(self._pool.proposals.limits(name, Purpose.REST)) for name in (CPU, MEMORY))
            < rest.FILLS_AT_ONCE
        )

    def _take_for_rest(self, taking: Taking, key: str, before: int, target: int) -> None:
        """A raise that is only proposed has nothing to give yet. A decrease would replace its proposal."""
        if before + taking.budget.free(key) < target:
            name, holders = taking.budget.name, taking.holders(key, -1).items()
            in_force = {other: one for other, one in holders if one.limit == self._pool.limit(other, name)}
            offers = list(rest.offers(taking.budget, key, in_force))
            if rest.is_worth(before, min(target, before + taking.after(offers).free(key)), target):
                taking.take(key, target - before, offers)

    def _propose_rest(self, taking: Taking, key: str, before: int, target: int, now: float) -> None:
        after = min(target, before + taking.budget.free(key))
        if rest.is_worth(before, after, target):
            if before + self._pool.in_force(taking.budget).free(key) >= after:
                self._pool.propose(Change(key, taking.budget.name, before, after), Purpose.REST, now)
            taking.budget = taking.budget.having({key: after})

    def _return_cpu(self, one: Watched, now: float) -> None:
        if "restore_after_s" not in range_of(one.member, CPU) or not _may_give(one, CPU):
            return
        if limit := self._pool.limit(one.key, CPU):
            lower = one.slow_return.step_back(one.member, limit, one.cpu.take_busiest(), now)
            if lower and not self._pool.proposals.purpose(one.key, CPU):
                self._pool.propose(Change(one.key, CPU, limit, lower), Purpose.RETURN, now)

    def _lend_idle_cpu(self, now: float) -> None:
        pool, usage = self._pool, self._usage
        borrowers = [one for one in self._watched.values() if "most_borrowed" in one.member]
        borrowers = [one for one in borrowers if CPU in one.member["counts_up_to"] and CPU in one.member["least"]]
        self._borrowed_at = {one.key: self._borrowed_at.get(one.key, -math.inf) for one in borrowers}
        if not (borrowers and usage.is_due(now)):
            return
        counters = {}
        for key, cgroup in pool.cgroups.items():
            with suppress(OSError, ValueError, LookupError):
                counters[key] = cgroup.cpu()
        usage.add(counters, now)
        jobs = {one.key: job for one in borrowers if (job := self._job(one))}
        period_s = loans.PERIOD_S if now - self._cpu.raised_at >= CALM_S else loans.BUSY_PERIOD_S
        for key, wanted in loans.loans(jobs, self._parts(jobs)).items():
            limit, after = jobs[key].limit, self._cpu.allowed_loan(key, jobs[key].limit, wanted, now)
            is_due = limit <= jobs[key].floor or now - self._borrowed_at[key] >= period_s
            if is_due and (after == wanted or is_worth(CPU, limit, after)):
                self._borrowed_at[key] = now
                pool.propose(Change(key, CPU, limit, after), Purpose.LOAN, now)

    def _job(self, one: Watched) -> Job | None:
        member, limit, used = one.member, self._pool.limit(one.key, CPU), self._usage.newest.get(one.key)
        if limit is None or used is None:
            return None
        is_held_back = used >= SPENT_SHARE * limit or self._usage.throttled[one.key] >= THROTTLED_SHARE
        floor, most = member["least"][CPU], member["most_borrowed"]
        return Job(member["priority"], limit, floor, max(floor, most), min(used, limit), is_held_back)

    def _parts(self, jobs: Mapping[str, Job]) -> Iterator[Part]:
        plan = self._pool.plan
        sizes = {**plan.get("usable_in_sets", {}), "": plan.get("usable_cpu", 0)}
        for part, usable in sizes.items():
            inside = [key for key, one in plan["members"].items() if not part or part in one.get("sets", ())]
            others = (key for key in inside if "most_borrowed" not in plan["members"][key])
            of_others = sum(self._usage.mean.get(key, 0) for key in others)
            yield Part(usable, of_others, [key for key in inside if key in jobs])


def _may_give(one: Watched, name: str) -> bool:
    """Whether a limit is above the lowest that it may have, as far as that is known without reading it."""
    known = one.memory.limit if name == MEMORY else one.cpu.limit
    limit = max(one.member["limits"].get(name, 0), known if known < math.inf else 0)
    lowest = range_of(one.member, name).get("lowest") or one.member["least"].get(name)
    return lowest is not None and limit > lowest and name not in one.member["counts_up_to"]


def _gainer(plan: Plan, name: str, now: float) -> str | None:
    """For whom room is made: a container that is owed capacity, or else one that has just started."""
    members = {key: one for key, one in plan["members"].items() if not one.get("observed")}
    owed = (key for key, one in members.items() if one["owed"].get(name, 0) > one["limits"].get(name, 0))
    new = (key for key, one in members.items() if now - one["started_at"] < CALM_S)
    return next(owed, max(new, key=lambda key: members[key]["started_at"], default=None))
