"""Says in the permit what a service's own metric shows about its CPU. The node decides what follows from that."""

from components.policy_manager.inputs.workload import Workload
from components.policy_manager.rules.doubted_raise import is_doubted
from schemas.messages.performance import PerfDegraded, is_late
from schemas.proposals import Standing


def standing_of(workload: Workload) -> Standing | None:
    """Return a workload's standing, or None if no metric of its own speaks for it."""
    episode = workload.record.episode
    if is_doubted(episode):
        return Standing.IN_DOUBT
    if not workload.has_metric:
        return None
    if episode is None:
        return Standing.IN_TIME
    if episode.caller is not None:  # It may be the reason why its caller is late.
        return None
    event = workload.event
    if not isinstance(event, PerfDegraded):  # PolicyManager has restarted, and knows only the stored episode.
        return Standing.LATE if episode.symptom else Standing.IN_TIME
    if not is_late(event.indicators, sporadic=False):
        return Standing.IN_TIME
    # Without a symptom, its samples have stopped, and only the kernel's counters say that it is late.
    return Standing.LATE if episode.symptom else None
