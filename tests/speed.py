"""Time bounds. Speed is judged only with PIRISCALE_TIMED=1, which the stage `timed` of `.ci/run all` sets."""

import os


def bound_s(goal_s: float, *, busy_s: float = 20.0) -> float:
    """`goal_s` when speed is judged. Otherwise `busy_s`, which only a fault exceeds, even on a busy machine."""
    return goal_s if os.environ.get("PIRISCALE_TIMED") == "1" else busy_s
