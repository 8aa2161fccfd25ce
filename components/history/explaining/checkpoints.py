"""Explains a checkpoint that does not fit the memory limit of its restore. It does no I/O.

Podman before 5.1 stores no update, so a restore begins at the created limit. The kernel kills it while its
memory is read back. Podman reports no run and no death for that, so only the checkpoint itself can be explained.
"""

from typing import Final

from components.history.explaining.deployed import Remedy, give_memory
from components.history.explaining.explanation import advise
from components.history.explaining.present import Answer
from components.signals.memory_peaks import MemoryPeak
from components.views.state.episode import BY_HAND
from components.views.state.newest import Key
from components.views.state.overview import Overview
from schemas.limits import MEMORY
from schemas.messages.diagnosis import Bottleneck

LAST_SAMPLE_MS: Final = 5000
"""The last sample of a run is at most this much older than the end that Podman states for its checkpoint."""


def answer_for_checkpoint(overview: Overview, key: Key, peak: MemoryPeak | None) -> Answer | None:
    """Return the answer for a container that was checkpointed during a peak above the limit of its restore."""
    limit = _restored_limit(overview, key)
    ended_at = overview.measures.report_of(key).ended_at
    if not (limit and ended_at and peak and peak.highest > limit and _has_lasted_until(peak, ended_at)):
        return None
    cause = (
        f"it used up to {MEMORY.words(peak.highest)}, but Podman has not stored the raise, and restores it with "
        f"{MEMORY.words(limit)}; the kernel kills a restore that does not fit"
    )
    afresh = Remedy("start it without its checkpoint", f"podman start {key[1]}")
    deployment = overview.measures.deployment_of(key) or BY_HAND
    larger = give_memory(deployment, max(peak.highest, _desired_limit(overview, key)))
    lines = [("cause", cause), *advise(afresh), *advise(larger.after("before the next checkpoint,"), "or")]
    title = f"{key[1]} on {key[0]} was checkpointed above the memory limit that a restore gets"
    return Answer(key, title, lines, Bottleneck.MEMORY_LIMIT, afresh, peak=peak)


def note_on_checkpoint(overview: Overview, key: Key) -> str | None:
    """Return the note for a checkpointed container that will lack its raise, but is not known to have used it."""
    limit = _restored_limit(overview, key)
    desired = _desired_limit(overview, key)
    if not limit or desired <= limit:
        return None
    return (
        f"it is checkpointed, and Podman restores it with {MEMORY.words(limit)} instead of "
        f"{MEMORY.words(desired)}; if that does not fit, start it afresh with `podman start {key[1]}`"
    )


def _restored_limit(overview: Overview, key: Key) -> int | None:
    report = overview.measures.report_of(key)
    return report.restored_with.memory_limit if report.restored_with and not report.running else None


def _desired_limit(overview: Overview, key: Key) -> int:
    state = overview.workloads.get(key)
    return (state.desired.memory_limit or 0) if state and state.desired else 0


def _has_lasted_until(peak: MemoryPeak, ended_at: int) -> bool:
    if peak.lasted_ms is None:
        return not peak.interrupted
    return peak.since + peak.lasted_ms >= ended_at - LAST_SAMPLE_MS
