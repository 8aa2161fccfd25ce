"""More CPU for containers that start, as their policies say, until they do well or the time is over."""

from dataclasses import replace
from typing import Final

from components.common.component import Instant, Output
from components.common.labelled import policy_for
from components.policy_manager.decision import Scale
from components.policy_manager.history import Temporary
from components.policy_manager.journal import Change
from components.policy_manager.messages import Key, next_to, scaling_action
from components.policy_manager.state import State
from schemas.enums import CauseType
from schemas.limits import Limits
from schemas.node import ContainerReport, NodeSnapshot

RUNS_MAX: Final = 10_000
YOUNG_MS: Final = 5000
"""A container gets no boost if it is older than this when its agent reports it."""


class Starts:
    """Boosts containers that start, and ends the boosts."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._runs: dict[Key, str] = {}
        """The last boosted start of each workload."""

    def seen(self, snapshot: NodeSnapshot, now: Instant) -> list[Output]:
        """Boost containers that have just started. Their age is measured on their node's clock alone."""
        said: list[Output] = []
        for one in snapshot.containers:
            if 0 <= (snapshot.ts or 0) - one.started_at <= YOUNG_MS and one.actual:
                said += self._boost((snapshot.node, one.workload_id), one, one.actual.cpu_limit, now)
        return said

    def _boost(self, key: Key, told: ContainerReport, present: int | None, now: Instant) -> list[Output]:
        policy = policy_for(self._state.settings, told.workload_id, told.policy)
        container = f"start-{told.runtime_id[:12]}-"
        run = f"{container}{told.started_at}"
        history, state = self._state.history(key), self._state.workloads.get(key)
        known = history.temporary
        boosted = run in (self._runs.get(key), known.run if known else None)
        if policy.startup is None or present is None or boosted or self._state.held_back(key):
            return []
        desired = state.desired.cpu_limit if state is not None and state.desired is not None else None
        before, created = Limits(cpu_limit=present if known else desired or present), told.created_with
        if known is not None and (known.run.startswith(container) or known.created_with == created):
            before, created = known.before, known.created_with  # the earlier boost has not ended
        most = min(policy.startup.cpu, policy.max.cpu_limit or policy.startup.cpu)
        if most <= (before.cpu_limit or 0):
            return []
        if len(self._runs) >= RUNS_MAX:
            self._runs.clear()
        self._runs[key] = run
        for_ms = round(policy.startup.for_s * 1000)
        boost = Temporary(run=run, before=before, created_with=created, since=now.epoch_ms, for_ms=for_ms)
        then = replace(history, temporary=boost)
        scale = Scale(Limits(cpu_limit=present), Limits(cpu_limit=most), None)
        action = scaling_action(key, run, CauseType.STARTUP_BOOST, scale, now, policy.priority)
        return self._state.commit(Change(begins=(action,), histories={key: then}), now, "STARTUP_BOOST")

    def end(self, now: Instant) -> list[Output]:
        """Restore the earlier limits of workloads whose boost is over."""
        said: list[Output] = []
        for key, history in list(self._state.histories.items()):
            lasts, state = history.temporary, self._state.workloads.get(key)
            if lasts is None or not lasts.over(now) or self._state.held_back(key):
                continue
            if state is not None and state.actual is not None:
                scale = Scale(state.actual, lasts.before, None)
                action = scaling_action(key, lasts.run, CauseType.STARTUP_BOOST, scale, now)
                back = next_to(action, "over", now.epoch_ms)
                said += self._state.commit(Change(begins=(back,)), now, "STARTUP_BOOST")
        return said
