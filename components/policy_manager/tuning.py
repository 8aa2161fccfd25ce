"""Every number that steers the estimator and the control law, with its reason. Policies have the others."""

from typing import Final

PERIOD_S: Final = 0.1
"""The kernel's CFS period. The agent samples a container at its limit as often."""
SECOND_S: Final = 0.95
"""The agent's regular sample period, less its jitter."""
PEAK_PERIODS: Final = 2
"""A sample's `cpu_peak` is the mean of so many periods."""

SATURATED_S: Final = 1.5 * PERIOD_S
"""Two samples show a saturation. One request can fill a single period."""
CALM_S: Final = 2 * SECOND_S
"""This long after a saturation, one whole second has been measured without it."""
MEAN_OVER_S: Final = 5
"""Use is a mean of so many seconds. On a busy node a single one is off by more than the deadband."""
STALE_S: Final = 60.0
"""An older sample says nothing about now."""

DEADBAND: Final = 0.1
"""A need, a limit or a metric has changed if it differs by this share. Less is not worth an action."""
NUDGE: Final = 1 + 1.5 * DEADBAND
"""The smallest factor that is clearly outside the deadband."""
JOB_STEP: Final = 100
"""Millicores. A job's limit moves in such steps. A smaller move is not worth the CPU that an action costs."""
CLEAR_DROP: Final = 0.3
"""A load has clearly dropped when even its peaks are lower by this share."""
PEAKS_S: Final = 10.0
"""Peaks are taken over this time. Bursts that are further apart are episodes of their own."""
WRONG_FALLS: Final = 2
"""After so many falls that had to be taken back, the load counts as uneven. One may be an accident."""
FALL_HOLDS_S: Final = 120.0
"""A fall that lasts this long was right. With its reversal, that is one action a minute."""

DRAIN_S: Final = 20.0
"""After its last raise a workload has this long to work off its queue. Then the episode is judged."""
RETRY_S: Final = 300.0
"""Giving up ends after this long: behind a time-out, an overloaded program looks like a hung one."""
