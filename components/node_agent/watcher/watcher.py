"""The watcher's loop: ask the scheduler, read or write what it asks for, and repeat that until the look ends."""

from itertools import islice
from typing import Any

from components.node_agent.scheduler.decide import decide
from components.node_agent.scheduler.decision import Decision
from components.node_agent.scheduler.plan import Plan, Proposal, Refusal, StatusLine
from components.node_agent.scheduler.readings import SHARED_STATE, Cause, Readings, Request
from components.node_agent.scheduler.shortcuts import first_readings, skip_calm_look, skip_idle_look
from components.node_agent.scheduler.state import Measurements, Report, SchedulerState
from components.node_agent.scheduler.status import LimitId, Status
from components.node_agent.watcher.executor import execute
from components.node_agent.watcher.pool import Pool
from components.node_agent.watcher.sampler import OpenLever, ReadTicks, Sampler


class Watcher:
    """Applies the scheduler to the containers of a pool. Its methods raise OSError if the pool cannot be used."""

    def __init__(self, pool: Pool, read_ticks: ReadTicks, open_lever: OpenLever | None = None) -> None:
        """Without `open_lever`, no container gets a brake."""
        self.sets_brakes = open_lever is not None
        self.state = SchedulerState(read_ticks(), sets_brakes=self.sets_brakes)
        self.measurements = Measurements()
        """What the looks have measured. The caller removes the values that it has passed on."""
        self._pool = pool
        self._sampler = Sampler(pool, read_ticks, open_lever)
        self._followed_plan: Plan | None = None
        """This is None if the next look must follow the pool's plan anew."""
        self._proposals: dict[LimitId, Proposal] = {}
        self._refusals: dict[LimitId, Refusal] = {}
        self._statuses: dict[LimitId, Status] = {}

    @property
    def due_at(self) -> float:
        """When `look` has work next."""
        return 0.0 if self._followed_plan is None else self.state.next_look_at

    @property
    def has_news(self) -> bool:
        """Whether any proposals, refusals or statuses wait to be taken."""
        return bool(self._proposals or self._refusals or self._statuses)

    def refresh(self) -> None:
        """Follow a new plan, and read every container again, because its limits may have changed."""
        self._pool.refresh()
        self._followed_plan = None

    def look(self, now: float) -> list[Report]:
        """Read what is due, and make the changes that are needed. Return the limits that were written."""
        if self._followed_plan is not self._pool.plan:
            self._followed_plan = self._pool.plan
            self._sampler.follow_permit()
            return self._run(Readings(Cause.NEW_PERMIT, self._sampler.awake(now), self._pool.claims), now)
        if now < self.state.next_look_at:
            return []
        awake = self._sampler.awake(now)
        if not awake and skip_idle_look(self.state, now):
            return []
        values: dict[Request, Any] = {}
        self._sampler.read(first_readings(self.state, awake, now), values, now)
        if skip_calm_look(self.state, awake, values, now):
            return []
        return self._run(Readings(Cause.TIME, awake, self._pool.claims, values), now)

    def alarm(self, now: float) -> None:
        """Note that the kernel reports a trip of some brake. The next look reacts to it."""
        self._run(Readings(Cause.ALARM), now)

    def remove_brakes(self, now: float) -> None:
        """Hold nobody, because the watcher ends or cannot raise limits."""
        self._run(Readings(Cause.STOP), now)

    def take_proposals(self) -> list[Proposal]:
        """Return the newest proposal for each limit that has got or lost one since the last call."""
        if not self._proposals:
            return []
        proposals = list(self._proposals.values())
        self._proposals.clear()
        return proposals

    def take_refusals(self) -> list[Refusal]:
        """Return the newest refusal for each limit that has got one since the last call."""
        if not self._refusals:
            return []
        refusals = list(self._refusals.values())
        self._refusals.clear()
        return refusals

    def take_statuses(self, at_most: int | None = None) -> list[StatusLine]:
        """Return the statuses that have changed since they were last taken. Any further ones wait."""
        lines = []
        for container_id, name in list(islice(self._statuses, at_most)):
            status = self._statuses.pop((container_id, name))
            line = StatusLine(
                runtime_id=container_id,
                limit=name,
                condition=status.condition,
                rule=status.rule,
                slack=status.slack,
                unused_s=status.unused_s,
            )
            lines.append(line)
        return lines

    def _run(self, readings: Readings, now: float) -> list[Report]:
        pool = self._pool
        decision = self._decide(readings, now)
        while not decision.is_final:
            if decision.wanted:  # The next step needs the lock. What was read without it may be out of date.
                with pool.locked() as shared:
                    readings = Readings(claims=pool.claims, values={SHARED_STATE: shared})
                    self._sampler.read(decision.wanted, readings.values, now)
                    decision = self._decide(readings, now)
                    results = execute(decision.writes, pool, self._sampler.levers, shared, now)
            else:
                results = execute(decision.writes, pool, self._sampler.levers, None, now)
            if not decision.is_final:
                # A write can take a while, so no reading outlives it.
                decision = self._decide(Readings(claims=pool.claims, results=results), now)
        self._keep_news(decision)
        return list(decision.reports)

    def _decide(self, readings: Readings, now: float) -> Decision:
        """Call `decide` and make its readings, until it needs something else: a write, the lock, or nothing."""
        while True:
            decision = decide(readings, self._pool.permit, self.state, now)
            self.state = decision.state
            if not decision.wanted:
                return decision
            if SHARED_STATE in decision.wanted and SHARED_STATE not in readings.values:
                return decision
            self._sampler.read(decision.wanted, readings.values, now)
            readings.cause = None
            readings.results = ()

    def _keep_news(self, decision: Decision) -> None:
        for proposal in decision.proposals:
            self._proposals[proposal["runtime_id"], proposal["limit"]] = proposal
        for refusal in decision.refusals:
            self._refusals[refusal["runtime_id"], refusal["limit"]] = refusal
        self._statuses.update(decision.changed_statuses)
        if decision.measurements:
            self.measurements.add(decision.measurements)
