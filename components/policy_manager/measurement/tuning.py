"""The constants of the estimator and the control law, each with its reason. What users can set is in policies.

The length of a measurement counts the time that its samples cover, not the time on the clock. So these values hold
for any `metrics_interval_s`.
"""

from typing import Final

CFS_PERIOD_S: Final = 0.1
"""The kernel's default period for CPU limits. The agent samples a container at its limit once per period."""
PEAK_PERIODS: Final = 2
"""A sample's `cpu_peak` is the highest mean usage over this many periods."""
SATURATED_S: Final = 1.5 * CFS_PERIOD_S
"""It takes two fast samples to show a saturation, because one request can fill a single period."""
RELIEVED_S: Final = 5 * CFS_PERIOD_S
"""A saturation has ended when none was seen for this long.

A busy neighbour can interrupt it for a shorter time. A saturation must also last this long before the service
claims more than its limit from the usage of others.
"""
MEAN_S: Final = 9.5 * CFS_PERIOD_S
"""A mean usage covers ten periods, less the jitter of the samples.

A shorter mean would depend on whether it happens to contain a burst.
"""
SETTLED_S: Final = 2 * MEAN_S
"""This long after a change, at least one whole mean has been measured since the change."""
BUSY_MARGIN: Final = 2.0
"""When a neighbour of the same priority asks for more CPU, a service claims this multiple of its usage.

On a busy node a service waits for a processor, so its usage can be far below its load.
"""
STARTUP_WORK_S: Final = 2.0
"""Work that begins this soon after a container's start counts as start-up work, and not as a peak."""
STALE_S: Final = 60.0
"""A sample that is older than this says nothing about the present."""

MARGIN: Final = 1.1
"""Two means of a steady load can differ by this factor. So a service claims this multiple of what was measured."""
SHORT_MARGIN: Final = 1.25
"""A late and saturated service claims this multiple of its usage.

Its usage equals its limit, so its claim grows with each raise. On a full node, the service with the higher
priority therefore gets the CPU in the end.
"""
DEADBAND: Final = 0.1
"""A change of a need or a limit by less than this share is not worth an action."""

HEADROOM_S: Final = 3600.0
"""The default of `restore_after_s` for a service's CPU. The peaks of a drive can be many minutes apart."""
PEAK_SLOTS: Final = 10
"""`restore_after_s` is divided into this many time slots, and the highest need of each slot is stored.

A steady load thus causes ten writes to the journal in `restore_after_s`, instead of one each second.
"""

PREALLOCATION_FACTOR: Final = 4.0
"""Without a `max`, preallocation aims at this multiple of the baseline. It equals the default bound on memory."""
CALM_S: Final = 5.0
"""Capacity is preallocated again when no workload has taken any for this long.

The steps of a search follow each other faster, so nothing is handed out between two of them.
"""
MEMORY_MARGIN: Final = 1.1
"""A memory need is this multiple of the limit at which the usage would reach `memory_percent`.

With the default of 80 %, a usage of 100 MiB needs 100 ÷ 0.8 × 1.1 = 138 MiB.
"""

IDLE_MEAN_S: Final = 20.0
"""Background jobs borrow the CPU that was idle on average over this time.

With a shorter time, their limits would follow each peak of a service, and always too late.
"""
LOAN_PERIOD_S: Final = 10.0
"""A background job's CPU limit changes at most this often. Nobody waits for that, and each scaling costs CPU."""
BUSY_LOAN_PERIOD_S: Final = 60.0
"""The same while the limits of services move. A scaling at that moment would make them wait for a processor."""
LOAN_DEADBAND: Final = 0.05
"""A background job's CPU limit changes by at least this share of the node, divided by the number of such jobs.

All background jobs together then deviate by at most 5 % of the node, which is half of the default `reserved`.
"""

DRAIN_S: Final = 20.0
"""After its last raise, a workload has this long to drain its queue. Then the raises of the episode are judged."""
RETRY_S: Final = 300.0
"""A workload that seemed hung gets raises again after this long.

If its requests time out, an overloaded program looks the same as a hung program.
"""
