"""What `why` says about preallocation: the switch to a workload without it, and otherwise what it had."""

from components.tools.episodes.causes import Cause, Kind
from components.tools.episodes.deployed import Remedy
from components.tools.episodes.remedies import label_for
from components.tools.overview.diagnoses import RELIEVED_BY_A_RAISE
from components.tools.overview.episode import Episode
from components.tools.overview.kills import MEMORY_LIMIT, Obstacle
from schemas.limits import ROOMS
from schemas.wording import for_people


def what_it_had(episode: Episode, cause: Cause) -> str:
    """What preallocation had given the limit that was too low. Empty: preallocation was off for that limit."""
    name = _short_limit(episode, cause)
    if name is None or (target := episode.preallocation_target.number(name)) is None:
        return ""
    kind, own = ROOMS[name], episode.baseline.number(name) or 0
    had = (episode.killed_under_mib if episode.killed else None) or episode.began_with.number(name)
    if had is None:
        return ""
    if had >= target:
        return (
            f"preallocation was on, and even {kind.words(had)} was not enough; its baseline is {kind.words(own)}"
        )
    amount = f"its baseline of {kind.words(had)}" if had <= own else kind.words(had)
    reason = for_people(episode.not_preallocated or "the preallocated limit was not in force yet")
    return f"preallocation was on, but it had only {amount} instead of {kind.words(target)}: {reason}"


def switch_for(episode: Episode, cause: Cause) -> Remedy | None:
    """The advice to switch preallocation on, if it could have prevented the kill or the late first peak."""
    name = _short_limit(episode, cause)
    if (
        name is None
        or name in episode.preallocation_target.numbers
        or name in episode.needs_no_switch
        or episode.switched_off
        or (episode.killed and not _could_prevent_kill(episode))
    ):
        return None
    text = "let piriscale raise its limits from the node's free capacity before a peak: set a policy key, or"
    if episode.killed:
        return label_for(episode, "preallocate", "memory").after(text)
    began_with, own = episode.began_with.number(name), episode.baseline.number(name)
    first_peak = began_with is not None and own is not None and began_with <= own
    if first_peak and episode.somebody_waited and cause.bottleneck in RELIEVED_BY_A_RAISE:
        return label_for(episode, "preallocate", "true").after(text)
    return None


def _could_prevent_kill(episode: Episode) -> bool:
    """Preallocation has the same maximum and the same free memory as instant raises, and begins after a start."""
    missed, in_the_way = episode.missed_raise, (Obstacle.NO_PERMIT, Obstacle.WATCHER_DOWN, Obstacle.TOO_FAST)
    return missed is not None and missed.obstacle in in_the_way and not missed.at_start


def _short_limit(episode: Episode, cause: Cause) -> str | None:
    """The limit of its own that was too low; None: the cause is another, so preallocation does not matter."""
    if cause.kind in (Kind.LEAK, Kind.COLLECTOR):
        return None
    if episode.killed:
        return MEMORY_LIMIT if episode.killed_under_mib and not episode.killed_by_other_limit else None
    if cause.kind in (Kind.RECOVERED_BY_ITSELF, Kind.RAISED_IN_VAIN) or not cause.diagnoses:
        return None
    decisive = cause.diagnoses[0]
    return decisive.limit if decisive.limit in ROOMS else None
