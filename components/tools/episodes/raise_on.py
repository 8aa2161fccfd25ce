"""When `why` offers the label that gets a service its CPU before its metric is late."""

from typing import Final

from components.tools.episodes.causes import Cause, Kind
from components.tools.episodes.deployed import Remedy
from components.tools.episodes.remedies import label_for
from components.tools.overview.episode import Change, Episode
from schemas.diagnosis import Bottleneck
from schemas.enums import RaiseOn

RAISE_ON: Final = "raise-on"
"""The label, and its name in `Episode.needs_no_switch`."""


def raise_on_switch_for(episode: Episode, cause: Cause, preallocation: Remedy | None) -> Remedy | None:
    """The advice to raise on throttling, if a sooner raise would have prevented a late first peak.

    Preallocation prevents the same lateness, but it holds capacity between the peaks. So it is only mentioned.
    """
    began_with, baseline = episode.began_with.cpu_limit, episode.baseline.cpu_limit
    is_first_peak = began_with is not None and baseline is not None and began_with <= baseline
    waited_for_metric = episode.worst is not None and episode.worst.is_app_metric
    was_throttled = cause.kind is Kind.BOTTLENECK and cause.bottleneck is Bottleneck.CPU_LIMIT
    was_cured = episode.cured and episode.raised.get(episode.workload_id, Change()).after.cpu_limit is not None
    if RAISE_ON in episode.needs_no_switch or not (
        is_first_peak and waited_for_metric and was_throttled and was_cured
    ):
        return None
    text = "let piriscale raise its CPU limit as soon as it is throttled, before it is late"
    if preallocation:
        text += f" (`{preallocation.paste}` would raise it before the peak instead)"
    return label_for(episode, RAISE_ON, RaiseOn.THROTTLING).after(f"{text}: set a policy key, or")
