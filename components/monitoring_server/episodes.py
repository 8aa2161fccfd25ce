"""The open episodes as retained topics, including those that an earlier run of this process left."""

from collections.abc import Iterable
from typing import Final

from components.common.component import Instant, Output
from components.monitoring_server.fleet import WORKLOADS_MAX, Fleet
from components.monitoring_server.workload import Episode, Workload
from schemas.codec import Cleared
from schemas.performance import PerfOutcome, PerfState

HEIRLESS_S: Final = 60.0
"""An episode from an earlier process run ends if it is not seen again within this time."""

Key = tuple[str, str]


class OpenEpisodes:
    """What is retained in `perf/state`, by node and workload. Bounded by the workloads."""

    def __init__(self) -> None:
        self._told: dict[Key, PerfState] = {}
        self._left: dict[Key, tuple[str, int, float]] = {}
        """Episodes of an earlier process run: id, first sign (UTC epoch ms), expiry (monotonic s)."""

    def all(self) -> Iterable[PerfState]:
        """The retained states, to be published again: the broker may have lost them."""
        return list(self._told.values())

    def inherited(self, workload: Workload, now: Instant) -> tuple[str, float] | None:
        """Take over the workload's episode from an earlier process run, if any. Returns its id and first sign."""
        found = self._left.pop((workload.node, workload.name), None)
        if found is None:
            return None
        episode_id, since, _ = found
        return episode_id, now.monotonic - max(0, now.epoch_ms - since) / 1000

    def lasts(
        self, workload: Workload, episode: Episode, now: Instant, outcome: PerfOutcome | None = None
    ) -> PerfState:
        """The state of an episode, built from the current measurements and the outcome of its last event."""
        indicators = workload.indicators(now.monotonic)
        measured = (f"{one.metric} {one.value:g}, threshold {one.threshold:g}" for one in indicators)
        text = ", ".join(measured) or "no new samples"
        if outcome is not None:
            text += f"; {outcome.reason or outcome.outcome}" + f": {outcome.message}" * bool(outcome.message)
        since = now.epoch_ms - round((now.monotonic - episode.sign_at) * 1000)
        key = (workload.node, workload.name)
        before = self._told.get(key)
        if before is not None and before.episode_id == episode.episode_id:
            since = before.since
            if outcome is None:  # keep the previous outcome until the next one arrives
                text += "".join(before.message.partition("; ")[1:])
        self._told[key] = state = PerfState(
            node=workload.node,
            workload_id=workload.name,
            episode_id=episode.episode_id,
            since=since,
            indicators=indicators,
            message=text[:1024],
        )
        return state

    def heard(self, state: PerfState, now: Instant) -> list[Output]:
        """Remember a retained state that this process run did not publish."""
        key = (state.node, state.workload_id)
        if key not in self._told and len(self._left) < WORKLOADS_MAX:
            self._left[key] = (state.episode_id, state.since, now.monotonic + HEIRLESS_S)
        return []

    def forget(self, key: Key) -> None:
        """Somebody emptied the topic."""
        self._left.pop(key, None)

    def ended(self, key: Key) -> list[Cleared]:
        """Empty a topic."""
        known = self._told.pop(key, None) or self._left.pop(key, None)
        return [] if known is None else [Cleared(PerfState, {"node": key[0], "workload_id": key[1]})]

    def sweep(self, fleet: Fleet, now: float) -> list[Cleared]:
        """Empty the topics of workloads that went away, and of episodes that were not continued."""
        found = {key: fleet.find(*key) for key in self._told}
        gone = [key for key, workload in found.items() if workload is None or workload.episode is None]
        gone += [key for key, (_, _, until) in self._left.items() if now >= until]
        return [cleared for key in gone for cleared in self.ended(key)]
