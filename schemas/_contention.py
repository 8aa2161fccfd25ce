"""When processors are full, and how much of a container's waiting others can have caused. Pure.

The watcher, MonitoringServer and PolicyManager all ask here. The module is private, so its names are no promise.
"""

from typing import Final

FULL_SHARE: Final = 0.9
"""From here on, a waking thread often finds no idle processor, whatever the weights are."""


def is_full(busy_share: float) -> bool:
    """Whether processors are full that are busy for this share of their time, whoever uses them."""
    return busy_share >= FULL_SHARE


def waiting_for_others(waiting_share: float, others_millicores: float) -> float:
    """The part of its waiting that is not for its own threads. Others that use 300m explain at most 0.3."""
    return min(waiting_share, others_millicores / 1000)
