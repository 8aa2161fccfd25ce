"""An OOM kill as the cause of an episode. It comes before every other cause, because it loses work."""

from typing import Final

from components.common import _refusals
from components.tools.episodes.missed_raises import MissedRaise, Obstacle
from schemas.diagnosis import Bottleneck, Diagnosis
from schemas.limits import MEMORY
from schemas.metrics import OomCause

MEMORY_LIMIT: Final = "memory_limit"
KILL_SLACK_MS: Final = 2000
"""A kill this close to an episode belongs to it. The agent reports kills with its next sample, once a second."""
_BOTTLENECKS: Final[dict[OomCause | None, Bottleneck]] = {
    OomCause.PARENT: Bottleneck.PARENT_LIMIT,
    OomCause.NODE: Bottleneck.NODE_FULL,
}
_PREVENT_ANY_RAISE: Final = (Bottleneck.PAUSED, Bottleneck.OBSERVING)


def describe_kills(number: int, cause: OomCause | None, limit_mib: int | None, *, likely: bool = False) -> str:
    """Such as "1 process was killed for lack of memory at its own limit of 64 MiB"."""
    count = "1 process was" if number == 1 else f"{number} processes were"
    killed = f"{count}{' probably' * likely} killed for lack of memory"
    size = f" of {MEMORY.words(limit_mib)}" if limit_mib else ""
    match cause:
        case OomCause.CONTAINER:
            return f"{killed} at its own limit{size}"
        case OomCause.PARENT:
            return f"{killed} at the limit{size} of its pod, unit or slice"
        case OomCause.NODE:
            return f"{killed} on its node"
    return f"{killed} under a limit{size}" if size else killed


def with_kill_first(found: tuple[Diagnosis, ...], cause: OomCause | None, evidence: str) -> tuple[Diagnosis, ...]:
    """PolicyManager's diagnoses, led by one that explains the kill.

    PolicyManager only diagnoses what it might raise. So it may name the CPU alone, or nothing at all, such as when
    the container has ended. If it says why the memory limit was not raised, that is the better explanation.
    """
    of_memory = [one for one in found if one.limit == MEMORY_LIMIT and one.bottleneck is not Bottleneck.PAGE_CACHE]
    if cause not in _BOTTLENECKS and of_memory and (found[0] in of_memory or not is_about_cpu(found[0])):
        return found
    bottleneck = _BOTTLENECKS.get(cause, Bottleneck.MEMORY_LIMIT)
    return (Diagnosis(bottleneck=bottleneck, evidence=evidence, limit=MEMORY_LIMIT), *filter(is_about_cpu, found))


def diagnosis_of(missed: MissedRaise) -> Diagnosis | None:
    """The bound at which instant raises ended. PolicyManager sees only the state after the kill."""
    if missed.obstacle is Obstacle.MAXIMUM:
        return Diagnosis(bottleneck=Bottleneck.MAXIMUM, evidence=missed.text, limit=MEMORY_LIMIT)
    if missed.obstacle is Obstacle.POOL_EMPTY:
        return _refusals.diagnosis_of(MEMORY_LIMIT, missed.text, tuple(missed.holders or ()), missed.parent)
    return None


def is_about_cpu(diagnosis: Diagnosis) -> bool:
    """Whether a diagnosis names a shortage that is independent of a kill."""
    about_memory = diagnosis.limit == MEMORY_LIMIT or diagnosis.bottleneck is Bottleneck.MEMORY_LIMIT
    return not about_memory and diagnosis.bottleneck not in (Bottleneck.NONE, *_PREVENT_ANY_RAISE)
