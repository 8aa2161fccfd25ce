"""Invariant 41: CPU that is in use is taken only on evidence, and only as much as the taker needs."""

import math
from collections import deque

from tests.fixtures.cpu import USUAL_SHARES
from tests.simulation.doubt.actor import SERVED
from tests.simulation.doubt.cast import GRANTABLE, USUAL_PRIORITY
from tests.simulation.doubt.giving import outranks_unlabelled
from tests.simulation.world import Violation

EVIDENCE = "41 (CPU in use is taken only on evidence)"
AMOUNT = "41 (no more is taken than the taker needs)"
UNLABELLED = "41 (a container without labels keeps its limits, and what it may keep of its usage)"
PROTECTED = "41 (a protected container gives nothing)"
REMEMBERED_S = 2.0
"""Evidence may be this old when a limit is lowered for it."""
BURSTS_LIKE_A_PEAK, PERIOD_S = 2, 0.1
"""A burst looks like a peak that brings the same work in each period. It may be mistaken for one this often."""
SETTLED_S = 1.0
"""A decrease that was decided before a load could be seen is no fault."""
FULL_SHARE, FULL_S = 0.8, 0.2
"""Processors are really full if they are busy for this share of this time."""
DRAINS_WITHIN_S, NEED_FACTOR = 0.5, 2.0
"""A taker needs its load and what drains its queue in this time. One step may take it to this multiple of that."""
RAISED_WITHIN_S = 0.5
"""An action raises the taker this soon after the donor was lowered."""
OVERFULL, OVERFULL_S = 1.05, 4.0
"""A usage is known to the control plane only after some samples."""


class Taking:
    def __init__(self, node):
        self._node = node
        self._limits, self._loads = {}, {}
        """By service, its last limit, and its load with the time at which that began."""
        self._short_at, self._full_at, self._needs = {}, {}, {one: deque() for one in node.service_actors}
        self._used = deque()
        self._taking_bursts = {one: set() for one in node.service_actors}
        self._taken_at, self._overfull_since, self._crowds_since = {}, {}, {}
        self._steady_usage = 0

    def look(self, now):
        self._note_evidence(now)
        before, self._limits = self._limits, {one: one.limit for one in self._node.service_actors}
        for one, had in before.items():
            if one.limit < min(had, SERVED * one.load) and now - self._loads[one][1] > SETTLED_S:
                self._must_have_evidence(one, had, now)
        for one, had in before.items():
            if one.limit > had and now - self._taken_at.get(one, -math.inf) <= RAISED_WITHIN_S:
                self._must_need(one)
        for one in self._node.actors:
            if one.part.kind in ("unlabelled", "protected") and one.truth.limits != one.truth.born_with:
                raise Violation(UNLABELLED, f"{one.name} has {one.truth.limits}")
            if one.part.kind == "protected":
                self._must_be_protected(one, now)
            elif one.name == "steady":
                self._must_keep_its_usage(one, now)

    def _note_evidence(self, now):
        actors, used = self._node.actors, self._used
        used.append((now, [one.program.used_us for one in actors]))
        while len(used) > 2 and now - used[1][0] >= FULL_S:
            used.popleft()
        (began, before), (_, after) = used[0], used[-1]
        usage = {one: (b - a) / 1000 / (now - began or 1) for one, a, b in zip(actors, before, after, strict=True)}
        for one in self._node.service_actors:
            if self._loads.get(one, (None,))[0] != one.load:
                self._loads[one] = one.load, now
            if one.load > one.part.limit and (one.is_late or one.program.queue_us or one.load > one.limit):
                self._short_at[one] = now
            load = one.load
            mistaken = len(self._taking_bursts[one] - {one.bursts})
            if one.bursts and one.program.queue_us and mistaken < BURSTS_LIKE_A_PEAK:
                self._short_at[one], load = now, load + one.part.burst_ms / PERIOD_S
            if self._are_full(one.part.cpuset, usage):
                self._full_at[one] = now
            needs = self._needs[one]
            needs.append((now, load + one.program.queue_us / 1000 / DRAINS_WITHIN_S))
            while now - needs[0][0] > SETTLED_S:
                needs.popleft()

    def _are_full(self, cpuset, usage):
        """A container that may run elsewhere is on these processors only when the others are busy."""
        everywhere = self._node.host_cpus + sum(usage.values()) / 1000 >= FULL_SHARE * self._node.processors
        inside = sum(cpu for one, cpu in usage.items() if cpuset and one.part.cpuset == cpuset)
        return everywhere or inside >= FULL_SHARE * 1000 * len(cpuset or [None])

    def _must_have_evidence(self, donor, had, now):
        def is_recent(times, one):
            return now - times.get(one, -math.inf) <= REMEMBERED_S

        others = [one for one in self._node.service_actors if one is not donor]
        higher = (one for one in others if one.part.priority > donor.part.priority)
        if any(is_recent(self._full_at, one) and one.shares_processors_with(donor) for one in higher):
            return
        takers = [it for it in others if it.part.priority >= donor.part.priority and is_recent(self._short_at, it)]
        self._taken_at |= dict.fromkeys(takers, now)
        for one in takers:
            self._taking_bursts[one].add(one.bursts)
        if not (takers or self._yields_to_unlabelled(donor) or self._yields_to_protected(donor, had)):
            raise Violation(EVIDENCE, f"{donor} had {had}m, beside {others}")

    def _must_need(self, taker):
        if taker.limit > NEED_FACTOR * (need := max(need for _, need in self._needs[taker])):
            text = f"{taker.name} needs {need:.0f}m with its queue"
            raise Violation(AMOUNT, f"{text}, and has taken CPU that was in use: {self._node.service_actors}")

    def _yields_to_unlabelled(self, donor):
        """A raise that stands on the usage of an unlabelled container ends when that usage returns.

        A metric changes that only after the service has missed its threshold.
        """
        busy = (one for one in self._node.actors if one.part.kind == "unlabelled" and one.part.program["load"])
        was_in_time = donor.late_at == -math.inf and donor.part.priority <= USUAL_PRIORITY
        return (was_in_time or not outranks_unlabelled(donor)) and any(busy)

    def _yields_to_protected(self, donor, had):
        """A raise shrinks to what the limit of a protected container and the services leave in their set."""
        inside = [one for one in self._sharing_a_set(donor) if one is not donor]
        reserved = sum(one.part.limit for one in inside if one.part.kind == "protected")
        used = sum(min(one.load, one.limit) for one in inside if one.part.kind == "service")
        room = 1000 * len(donor.part.cpuset or ()) - reserved - used
        return reserved and had > room and donor.limit >= SERVED * room

    def _sharing_a_set(self, actor):
        return [one for one in self._node.actors if actor.part.cpuset and one.part.cpuset == actor.part.cpuset]

    def _must_be_protected(self, protected, now):
        """While messages are held up, an action may not know of it. That is put right afterwards."""
        part, since, self._crowds_since = protected.part, self._crowds_since, {}
        for one in (it for it in self._node.service_actors if it.shares_processors_with(protected)):
            is_heavier = USUAL_SHARES < part.shares < one.truth.limits.cpu_shares
            is_pinned = one.is_raised and part.cpuset and one.part.cpuset == part.cpuset
            if is_heavier or (is_pinned and one.limit + part.limit > 1000 * len(part.cpuset)):
                self._crowds_since[one] = since.get(one, now)
                if now - self._crowds_since[one] > OVERFULL_S:
                    raise Violation(
                        PROTECTED, f"{one.name} has {one.truth.limits}, beside {protected.truth.limits}"
                    )

    def _must_keep_its_usage(self, steady, now):
        """Against services that are neither late by their own metric nor of a higher priority.

        Beside any limited container of a higher priority, no usage without a limit counts. On processors that are
        full without a raise, nothing tells a steady container from one that takes all that is left.
        """
        services, node = self._node.service_actors, self._node
        at_baselines = node.host_cpus + (steady.load + sum(one.part.limit for one in services)) / 1000
        if at_baselines > FULL_SHARE * node.processors or any(
            it.part.priority > USUAL_PRIORITY for it in services
        ):
            return
        unlimited = [one for one in self._sharing_a_set(steady) if one.limit is None]
        if unlimited and sum(one.part.program["load"] for one in unlimited) > 1000 * len(steady.part.cpuset):
            return
        raised = [one for one in services if one.is_raised]
        asked, most = sum(min(one.load, one.limit) for one in services), GRANTABLE * node.cast.capacity
        if asked + steady.load <= most:  # what it loses even then by waiting is never measured as its usage
            self._steady_usage = min(steady.load, steady.usage)
        is_overfull = asked + self._steady_usage > OVERFULL * most
        is_using = any(one.load > one.part.limit for one in raised)
        takers = (one for one in services if one.is_raised or one.is_late)  # a higher priority may take its raise
        if not (is_overfull and is_using) or any(map(outranks_unlabelled, takers)):
            self._overfull_since.pop(steady, None)
        elif now - self._overfull_since.setdefault(steady, now) > OVERFULL_S:
            raise Violation(UNLABELLED, f"{raised} beside its {steady.load}m")
