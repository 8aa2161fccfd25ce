"""Says when to count the time for which a raise has been unused, so that the next run can go on from there.

A run may end in a power cut, so the count cannot wait for its end. But each count is written to a disk. So the
counts are frequent only while a run is young: about half of a short run counts, and nearly all of a long one.
"""

from typing import Final

SHORTEST_GAP_S: Final = 4.0
LONGEST_GAP_S: Final = 300.0


def is_count_due(run_s: float, uncounted_s: float) -> bool:
    """Return whether to count the last `uncounted_s` of a run that has lasted for `run_s`."""
    before_s = run_s - uncounted_s
    return uncounted_s >= min(LONGEST_GAP_S, max(SHORTEST_GAP_S, before_s))
