"""Which limits a container should be created with.

`need` turns samples into the CPU that was needed, and `run` into memory, with `start` and `trend`. `record`
remembers that in bounded space, and `advice` makes limits and their reasons of it. `sizing` keeps the records of
all workloads in the `store`, and publishes their recommendations.
"""

from components.policy_manager.sizing.sizing import Sizing

__all__ = ["Sizing"]
