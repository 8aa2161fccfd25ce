"""The open episodes as retained topics, including those that an earlier run of this process left."""

from collections.abc import Iterable
from typing import Final

from components.common.component import Instant, Output
from components.monitoring_server.fleet import WORKLOADS_MAX, Fleet
from components.monitoring_server.workload import Episode, Workload
from schemas.codec import Cleared
from schemas.performance import PerfState

TAKE_OVER_S: Final = 60.0
"""An episode from an earlier process run ends if it is not seen again within this time."""

Key = tuple[str, str]


class OpenEpisodes:
    """What is retained in `perf/state`, by node and workload. Bounded by the workloads."""

    def __init__(self) -> None:
        self._published: dict[Key, PerfState] = {}
        self._earlier: dict[Key, tuple[str, int, float]] = {}
        """Episodes of an earlier process run: id, first sign (UTC epoch ms), expiry (monotonic s)."""

    def all(self) -> Iterable[PerfState]:
        """The retained states, to be published again: the broker may have lost them."""
        return list(self._published.values())

    def inherited(self, workload: Workload, now: Instant) -> Episode | None:
        """Take over the workload's episode from an earlier process run, if there is one."""
        found = self._earlier.pop((workload.node, workload.name), None)
        if found is None:
            return None
        episode_id, since, _ = found
        return Episode(episode_id, now.monotonic - max(0, now.epoch_ms - since) / 1000)

    def update(self, workload: Workload, episode: Episode, now: Instant) -> PerfState:
        """The state to publish for an open episode."""
        indicators = workload.indicators(now.monotonic)
        episode.since_ms = episode.since_ms or now.epoch_ms - round((now.monotonic - episode.first_bad_at) * 1000)
        self._published[workload.node, workload.name] = state = PerfState(
            node=workload.node,
            workload_id=workload.name,
            episode_id=episode.episode_id,
            since=episode.since_ms,
            indicators=indicators,
            message=PerfState.message_of(indicators, episode.outcome),
        )
        return state

    def on_retained(self, state: PerfState, now: Instant) -> list[Output]:
        """Remember a retained state that this process run did not publish."""
        key = (state.node, state.workload_id)
        if key not in self._published and len(self._earlier) < WORKLOADS_MAX:
            self._earlier[key] = (state.episode_id, state.since, now.monotonic + TAKE_OVER_S)
        return []

    def forget(self, key: Key) -> None:
        """Forget an earlier run's episode whose topic was cleared."""
        self._earlier.pop(key, None)

    def ended(self, key: Key) -> list[Cleared]:
        """Clear the topic of an episode."""
        known = self._published.pop(key, None) or self._earlier.pop(key, None)
        return [] if known is None else [Cleared(PerfState, {"node": key[0], "workload_id": key[1]})]

    def sweep(self, fleet: Fleet, now: float) -> list[Cleared]:
        """Clear the topics of workloads that went away, and of episodes that were not continued."""
        found = {key: fleet.find(*key) for key in self._published}
        gone = [key for key, workload in found.items() if workload is None or workload.episode is None]
        gone += [key for key, (_, _, until) in self._earlier.items() if now >= until]
        return [cleared for key in gone for cleared in self.ended(key)]
