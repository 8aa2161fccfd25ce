"""Which limits a container should be created with.

`run` turns the samples of one run of a container into the CPU and memory that it needed. It uses `start` for the
CPU of the start. `profile` remembers the results in bounded space, and `advice` derives limits and their reasons
from a profile. `sizing` keeps the profiles of all workloads in the `store`, and publishes their recommendations.
"""

from components.policy_manager.sizing.sizing import Sizing

__all__ = ["Sizing"]
