"""Temporary limits: more CPU while a container starts, and the bounds of a vehicle mode."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from components.common.component import Instant, Output
from components.common.labelled import policy_for
from components.policy_manager.decision import Scale
from components.policy_manager.history import Boost
from components.policy_manager.journal import Change
from components.policy_manager.messages import Key, scaling_action, with_derived_id
from components.policy_manager.shortage import within_free_room
from components.policy_manager.state import State
from schemas.enums import CauseType
from schemas.limits import Limits
from schemas.node import ContainerReport, NodeSnapshot

RUNS_MAX: Final = 10_000
YOUNG_MS: Final = 5000
"""A container gets no boost if it is older than this when its agent reports it."""
MODE_RETRY_S: Final = (1.0, 30.0)
"""The first and the longest delay before a mode's refused limits are requested again. The delay doubles each time.
A retry can succeed, because ResourceManager may learn of the mode a moment later."""


class Overrides:
    """Begins and ends boosts and modes. `History` remembers the limits from before."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._runs: dict[Key, str] = {}
        """The last boosted start of each workload."""
        self._retries: dict[Key, tuple[float, float]] = {}
        """When a mode's limits may be requested again, and the current delay."""

    def on_snapshot(self, snapshot: NodeSnapshot, now: Instant) -> list[Output]:
        """Boost containers that have just started. Their age is measured on their node's clock alone."""
        out: list[Output] = []
        for one in snapshot.containers:
            if 0 <= (snapshot.ts or 0) - one.started_at <= YOUNG_MS and one.actual:
                out += self._boost((snapshot.node, one.workload_id), one, one.actual.cpu_limit, now)
        return out

    def _boost(self, key: Key, report: ContainerReport, present: int | None, now: Instant) -> list[Output]:
        policy = policy_for(self._state.settings, report.workload_id, report.policy)
        container = f"start-{report.runtime_id[:12]}-"
        run = f"{container}{report.started_at}"
        history, state = self._state.history(key), self._state.workloads.get(key)
        known = history.temporary
        boosted = run in (self._runs.get(key), known.run if known else None)
        if policy.startup is None or present is None or boosted or self._state.blocked(key):
            return []
        desired = state.desired.cpu_limit if state is not None and state.desired is not None else None
        before, created = Limits(cpu_limit=present if known else desired or present), report.created_with
        if known is not None and (known.run.startswith(container) or known.created_with == created):
            before, created = known.before, known.created_with  # the earlier boost has not ended
        most = min(policy.startup.cpu, policy.max.cpu_limit or policy.startup.cpu)
        if most <= (before.cpu_limit or 0):
            return []
        if len(self._runs) >= RUNS_MAX:
            self._runs.clear()
        self._runs[key] = run
        for_ms = round(policy.startup.for_s * 1000)
        boost = Boost(run=run, before=before, created_with=created, since=now.epoch_ms, for_ms=for_ms)
        then = replace(history, temporary=boost)
        scale = Scale(Limits(cpu_limit=present), Limits(cpu_limit=most))
        action = scaling_action(key, run, CauseType.STARTUP_BOOST, scale, now, policy.priority)
        return self._state.commit(Change(begins=(action,), histories={key: then}), now, "STARTUP_BOOST")

    def end_boosts(self, now: Instant) -> Iterator[Output]:
        """Restore the earlier limits of workloads whose boost is over."""
        for key, history in list(self._state.histories.items()):
            boost, state = history.temporary, self._state.workloads.get(key)
            if boost is None or not boost.over(now) or self._state.blocked(key):
                continue
            if state is not None and state.actual is not None:
                scale = Scale(state.actual, boost.before)
                action = scaling_action(key, boost.run, CauseType.STARTUP_BOOST, scale, now)
                back = with_derived_id(action, "over", now.epoch_ms)
                yield from self._state.commit(Change(begins=(back,)), now, "STARTUP_BOOST")

    def set_mode(self, mode: str | None, now: Instant) -> list[Output]:
        """Apply the new mode at once, even where the last mode's limits were refused."""
        self._state.set_mode(mode)
        self._retries.clear()
        return list(self.keep_mode(now))

    def keep_mode(self, now: Instant) -> Iterator[Output]:
        """Bring limits into the bounds of the vehicle's mode. When it is over, restore them."""
        state = self._state
        has_modes = any(one.mode is not None for one in state.settings.policy)
        for key, known in list(state.workloads.items()):
            history = state.history(key)
            if not (has_modes or history.before_mode) or state.untouchable(key):
                continue
            retry_at, waited_s = self._retries.get(key, (now.monotonic, 0.0))
            if now.monotonic < retry_at or state.blocked(key) or (current := state.limits(key)) is None:
                continue
            policy = state.policy(key)
            wanted = history.in_mode(current, policy)
            target = wanted.unlike(current)
            if target.empty:
                # A late state may still show the limits from before the mode. So wait for the mode's limits.
                if policy.mode is None and history.mode.intact(current) == history.before_mode:
                    state.commit(Change(histories={key: history.with_mode()}), now)
                continue
            if waited_s:  # an earlier request may have failed for lack of room
                target = within_free_room(target, current, state.capacity.get(key[0]))
            wait_s = min(max(2 * waited_s, MODE_RETRY_S[0]), MODE_RETRY_S[1])
            self._retries[key] = (now.monotonic + wait_s, wait_s)
            scale = Scale(current, target, known.generation)
            action = state.own_action(key, CauseType.MODE, scale, now, policy.priority)
            then = history if policy.mode else replace(history, before_mode=wanted)
            yield from state.commit(Change(begins=(action,), histories={key: then}), now, "MODE")
