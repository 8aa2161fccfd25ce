"""Which of a workload's sources gives its latency. An inferred latency never displaces a stated one. Pure."""

import re
from enum import IntEnum, auto

from components.common.source_settings import SourceSettings
from components.metrics_adapter.catalog import is_no_request, look_up
from components.metrics_adapter.source import LATENCY, is_in_seconds


class Certainty(IntEnum):
    """How surely the owner means a source as the latency, the least first."""

    DURATION = auto()
    """Only its unit suggests it, as for `gc_pause_ms`."""
    CHOSEN = auto()
    """A label names the endpoint, and leaves the choice of the metric to us."""
    OF_REQUESTS = auto()
    IN_SECONDS = auto()
    """Every release has taken seconds for the latency. Other units once kept their own name."""
    STATED = auto()


def value_name(entry: SourceSettings) -> str:
    """The name of the value that a source reads, as far as its keys tell."""
    return entry.metric or (entry.path or entry.topic or LATENCY).rpartition("/")[2].rpartition(".")[2]


def certainty_of(name: str) -> Certainty:
    """What the name of a duration says."""
    if name == LATENCY or look_up(name.removesuffix("_bucket").removesuffix("_sum")):
        return Certainty.STATED
    if is_no_request(name):
        return Certainty.DURATION
    if re.search("request|response|latency|http|rpc", name):
        return Certainty.STATED if is_in_seconds(name) else Certainty.OF_REQUESTS
    return Certainty.IN_SECONDS if is_in_seconds(name) else Certainty.DURATION
