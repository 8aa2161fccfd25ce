"""What the configuration and the labels say about a run that PolicyManager has not seen yet. Pure.

The module is private, so its names are no promise.
"""

import json
import math
import zlib

from components.common.settings import PolicySettings, Settings, ThresholdSettings


def policy_checksum(settings: Settings) -> int:
    """It is equal for two components whose settings give each workload the same policy and thresholds."""
    rules = [one.model_dump(exclude_unset=True) for one in (*settings.policy, *settings.monitoring.thresholds)]
    switches = settings.policy_manager.model_dump(include={"observe", "instant"})
    return zlib.crc32(json.dumps([rules, switches], sort_keys=True, default=_in_order).encode())


def _in_order(value: object) -> object:
    """The order of a set differs between processes."""
    return sorted(value) if isinstance(value, set | frozenset) else str(value)


def watches_memory(thresholds: ThresholdSettings | None) -> bool:
    """Whether memory that grows towards the limit is a reason for a raise."""
    return thresholds is not None and thresholds.memory_percent not in (None, "off")


def default_memory_max(policy: PolicySettings, baseline: int) -> int | None:
    """The maximum in MiB of a workload whose policy has no `max`; None: only the node bounds it."""
    return None if policy.max_memory_factor is None else math.floor(baseline * policy.max_memory_factor)
