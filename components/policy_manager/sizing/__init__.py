"""Which limits a container should be created with.

`need` turns samples into the CPU that was needed, `record` remembers that in bounded space, `advice` makes limits
and their reasons of it, and `sizing` keeps the records of all workloads and publishes their recommendations.
"""

from components.policy_manager.sizing.sizing import Sizing

__all__ = ["Sizing"]
