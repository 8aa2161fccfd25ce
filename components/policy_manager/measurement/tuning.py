"""Every number that steers the estimator and the control law, with its reason. Policies have the others.

Lengths of a measurement count sampled time, not the clock's. So they hold at any `metrics_interval_s`.
"""

from typing import Final

CFS_PERIOD_S: Final = 0.1
"""The kernel's default period. The agent samples a container at its limit as often."""
PEAK_PERIODS: Final = 2
"""A sample's `cpu_peak` is the mean of so many periods."""
SATURATED_S: Final = 1.5 * CFS_PERIOD_S
"""Two fast samples show a saturation. One request can fill a single period."""
RELIEVED_S: Final = 5 * CFS_PERIOD_S
"""A saturation is over after this long without one. A busy neighbour can interrupt it for less."""
MEAN_S: Final = 9.5 * CFS_PERIOD_S
"""A mean needs ten periods, less the samples' jitter. Fewer may hold a burst, or none."""
SETTLED_S: Final = 2 * MEAN_S
"""This long after a change, one whole mean has been measured without it."""
START_S: Final = 2.0
"""Work that begins this soon after a container's start belongs to the start."""
STALE_S: Final = 60.0
"""An older sample says nothing about now."""

MARGIN: Final = 1.1
"""Two means of a steady load differ by this factor. So a service claims that much more than was measured."""
SHORT_MARGIN: Final = 1.25
"""A late and saturated service claims this multiple of its use. So priority wins in the end."""
DEADBAND: Final = 0.1
"""A need or a limit that differs by less than this share is not worth an action."""

HEADROOM_S: Final = 3600.0
"""The default of `restore_after_s` for a service's CPU. Its peaks come with the drive, not each minute."""
PEAK_SLOTS: Final = 10
"""Peaks are stored in so many slots of time. So a steady load is written ten times in `restore_after_s`."""

PREALLOCATION_FACTOR: Final = 4.0
"""Without a `max`, preallocation aims at this multiple of the baseline. It equals the default bound on memory."""
CALM_S: Final = 5.0
"""Capacity is preallocated again when nobody has taken any for this long. The steps of a search come faster."""
MEMORY_MARGIN: Final = 1.1
"""A memory need is this much above the limit at which the usage would reach `memory_percent`."""

IDLE_MEAN_S: Final = 20.0
"""Background jobs borrow what was idle in a mean of this time. A shorter one would follow each peak, too late."""
LOAN_PERIOD_S: Final = 10.0
"""A loan changes at most this often. Nobody waits for it, and each scaling costs CPU."""
LOAN_DEADBAND: Final = 0.05
"""A loan changes by at least this share of the node, divided by the number of jobs.

So all jobs together deviate by at most half of what is reserved by default.
"""

DRAIN_S: Final = 20.0
"""After its last raise a workload has this long to work off its queue. Then the episode is judged."""
RETRY_S: Final = 300.0
"""Giving up ends after this long: behind a time-out, an overloaded program looks like a hung one."""
