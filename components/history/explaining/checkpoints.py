"""Explains a checkpoint that does not fit the memory limit of its restore. It does no I/O.

Podman before 5.1 stores no update, so a restore begins at the created limit. The kernel kills it while its
memory is read back. Podman reports no run and no death for that, and gives no reason for a failed restore.
"""

from typing import Final

from components.history.ends import EndCause, RecordedEnd
from components.history.explaining.deployed import Remedy, give_memory
from components.history.explaining.explanation import advise
from components.history.explaining.present import Answer
from components.views.state.episode import BY_HAND
from components.views.state.newest import Key
from components.views.state.overview import Overview
from components.views.words.moments import EventTime
from schemas.limits import MEMORY
from schemas.messages.diagnosis import Bottleneck
from schemas.messages.node import Deployment

RESTORE_MARGIN: Final = 1.25
"""A restore needs more than the program has used, because CRIU works inside the container's cgroup."""


def answer_for_restore(end: RecordedEnd, *, runs_again: bool = False) -> Answer:
    """Return the answer for a failed restore. If its cause is not known, each that fits gets its remedy."""
    is_too_large = end.cause is EndCause.RESTORE_TOO_LARGE
    remedies = []
    if not runs_again:
        afresh = "start it afresh if it is still down, which loses the state in its checkpoint"
        remedies.append(Remedy(afresh, f"podman start {end.workload_id}"))
    if not is_too_large:
        log = f"podman inspect --format '{{{{.StaticDir}}}}/restore.log' {end.workload_id}"
        remedies.append(Remedy("read the log of the restore, whose path this prints", log))
    if end.memory_limit:
        remedies.append(make_restorable(end.deployment, end.memory_limit, end.checkpointed_memory or 0))
    lines = [("cause", end.cause_in_words), *advise(remedies[0])]
    for other in remedies[1:]:
        lines += advise(other, "or")
    title = f"{end.workload_id} on {end.node} {end.failure}, {EventTime(end.at)}"
    cause = Bottleneck.MEMORY_LIMIT if is_too_large else "CRASH"
    return Answer((end.node, end.workload_id), title, lines, cause, remedies[0], end=end)


def make_restorable(deployment: Deployment | None, limit: int, used: int) -> Remedy:
    """Return how a container gets a limit that its next checkpoint fits. Sizes are in MiB."""
    larger = max(2 * limit, round(RESTORE_MARGIN * used))
    return give_memory(deployment or BY_HAND, larger).after("before the next checkpoint,")


def note_on_checkpoint(overview: Overview, key: Key) -> str | None:
    """Return the note for a container that is checkpointed now, and whose restore will lack its raise."""
    report = overview.measures.report_of(key)
    limit = report.restored_with.memory_limit if report.restored_with and not report.running else None
    state = overview.workloads.get(key)
    desired = (state.desired.memory_limit or 0) if state and state.desired else 0
    if not limit or desired <= limit:
        return None
    return (
        f"it is checkpointed, and Podman restores it with {MEMORY.words(limit)} instead of "
        f"{MEMORY.words(desired)}; if that does not fit, start it afresh with `podman start {key[1]}`"
    )
