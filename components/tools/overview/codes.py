"""What a message reports, as codes. If an older sender gave none, they are read from its sentence."""

from typing import NamedTuple

from schemas import _sentences
from schemas.diagnosis import Bottleneck, Detail, Diagnosis
from schemas.enums import Reason
from schemas.performance import PerfOutcome, PerfState
from schemas.scaling import ScalingStatus


class Refusal(NamedTuple):
    """Why an action was not completed, or why an event led to none."""

    reason: Reason | None
    message: str
    root_reason: Reason | None
    """The reason to show. It is the node's shortage if a COOLDOWN or an EXPIRED came from that."""
    observed: bool
    """Whether the workload is only observed."""


def refusal_in(one: ScalingStatus | PerfOutcome | PerfState) -> Refusal:
    """The refusal in a status, in an outcome, or in the last outcome of an open episode."""
    if not isinstance(one, PerfState):
        reason, message = one.reason, one.message
    elif one.outcome_message is not None:
        reason, message = one.reason, one.outcome_message
    else:
        reason, message = _sentences.outcome_in(one.message)
    root_reason = one.shortage or _sentences.shortage_in(reason, message) or reason
    observed = not isinstance(one, ScalingStatus) and (one.observed or _sentences.is_observed(reason, message))
    return Refusal(reason, message, root_reason, observed)


def detail_of(diagnosis: Diagnosis) -> str | None:
    """The special case of a bottleneck. It is a `Detail`, unless the sender is newer."""
    if diagnosis.detail is not None:
        return diagnosis.detail
    if diagnosis.bottleneck is Bottleneck.PARENT_LIMIT:
        return Detail.UNIT if _sentences.names_a_unit(diagnosis.evidence) else Detail.POD_OR_SLICE
    return _sentences.detail_in(diagnosis.evidence)


def overcommit_of(diagnosis: Diagnosis) -> float | None:
    """The CPU overcommit at which the peaks of the services would fit; None: the bottleneck is another."""
    if detail_of(diagnosis) != Detail.PEAKS_DO_NOT_FIT:
        return None
    return diagnosis.overcommit or _sentences.overcommit_in(diagnosis.evidence)
