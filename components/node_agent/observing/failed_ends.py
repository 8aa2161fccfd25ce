"""Finds the runs of watched containers that have failed. The container and its log may be gone a moment later."""

from collections.abc import Callable, Iterable
from typing import Final

from components.node_agent.heaps import heap_of
from components.node_agent.observing.endings import has_failed
from components.node_agent.observing.observe import Observation
from components.node_agent.runtime import NO_LIMITS, Container
from schemas.messages.events import FailedEnd
from schemas.messages.node import Heap

REPORTED_WITHIN_S: Final = 60.0
"""Podman reports the end of a run within this time after its container has left the list."""
_PLANNED_EXITS: Final = (124, 130)
"""The exit codes of `timeout` and of SIGINT."""
RESTORE_FAILED: Final = 125
"""The exit code of `podman container restore`. The container itself keeps the code 0 of its checkpoint."""


class FailedEnds:
    """Makes an event of each failed end."""

    def __init__(self, is_watched: Callable[[Container], bool], full_shm: Callable[[], tuple[str, ...]]) -> None:
        """`full_shm` returns the workloads whose last ended run has left its /dev/shm full."""
        self._is_watched = is_watched
        self._full_shm = full_shm
        self._heaps: dict[str, tuple[Heap, float]] = {}
        """The heap that each container's threads have shown, and when it was last listed, by container id."""

    def seen(self, seen: Observation) -> list[FailedEnd]:
        """Return the failed ends in the observation of a snapshot."""
        self._heaps |= {container_id: (heap, seen.at) for container_id, heap in seen.heaps.items()}
        self._heaps = {
            container_id: (heap, listed_at)
            for container_id, (heap, listed_at) in self._heaps.items()
            if seen.at - listed_at <= REPORTED_WITHIN_S
        }
        return self.among(seen.ended)

    def among(self, ended: Iterable[Container]) -> list[FailedEnd]:
        """Return the failed ends among these ended runs."""
        failed = (run for run in ended if _is_failure(run) and self._is_watched(run))
        return [_of_restore(run) if run.restore_failed_at else self._event(run) for run in failed]

    def _event(self, run: Container) -> FailedEnd:
        created_with = (run.created_with or NO_LIMITS).memory_limit
        was_raised = bool(created_with and run.last_memory_limit and run.last_memory_limit > created_with)
        return FailedEnd(
            # Podman has dated the end, so each agent that finds it gives it the same id.
            id=f"{run.id[:12]}-{run.ended_at}",
            workload_id=run.name,
            image_id=run.image_id[:256],
            at=run.ended_at or 0,
            exit_code=run.exit_code or 0,
            oom_killed=run.oom_killed or None,
            memory_limit=run.last_memory_limit,
            was_raised=was_raised or None,
            full_shm=run.name in self._full_shm() or None,
            heap=self._heaps[run.id][0] if run.id in self._heaps else heap_of(run.program),
            deployment=run.deployment,
        )


def _of_restore(run: Container) -> FailedEnd:
    return FailedEnd(
        id=f"{run.id[:12]}-{run.restore_failed_at}",
        workload_id=run.name,
        image_id=run.image_id[:256],
        at=run.restore_failed_at or 0,
        exit_code=RESTORE_FAILED,
        memory_limit=(run.starts_with or NO_LIMITS).memory_limit,
        failed_restore=True,
        checkpointed_at=run.ended_at,
        deployment=run.deployment,
    )


def _is_failure(run: Container) -> bool:
    if run.restore_failed_at:
        return True
    # Many programs answer the signal of `podman stop` with an error code, which is no failure.
    is_planned = run.was_stopped or run.exit_code in _PLANNED_EXITS
    return bool(run.ended_at and run.exit_code) and has_failed(run) and not is_planned
