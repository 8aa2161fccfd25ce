"""What `why` says about the brake after a kill for which the watcher was too late."""

from typing import Final

from components.tools.episodes.causes import Cause, Kind
from components.tools.episodes.deployed import Remedy
from components.tools.overview.episode import Episode
from components.tools.overview.kills import NoBrake
from schemas._brake import START_S

TOO_EARLY: Final = f"the brake cannot hold a peak in the first {START_S:g} s of a run"


def too_early_for_brake(episode: Episode, cause: Cause) -> str:
    """The note that a kill came too early in its run for the brake; empty: it did not."""
    return TOO_EARLY if _no_brake(episode, cause) is NoBrake.NOT_YET else ""


def brake_switch_for(episode: Episode, cause: Cause) -> Remedy | None:
    """The advice to switch the brake on, if it would probably have prevented the kill."""
    if _no_brake(episode, cause) is not NoBrake.OFF:
        return None
    text = f"let such a peak wait for its raise: add this to [node_agent] on {episode.node}, and restart the agent"
    return Remedy(text, "brake = true")


def _no_brake(episode: Episode, cause: Cause) -> NoBrake | None:
    """Why no brake held the peak. None also for a leak, which fills whatever limit it gets."""
    missed = episode.missed_raise
    return missed.no_brake if missed and cause.kind is not Kind.LEAK and not episode.switched_off else None
