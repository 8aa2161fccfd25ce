"""Reads what happened from the sentences of releases up to 0.5.0, which sent no code for it.

Their messages still arrive in a mixed system, and stay in the stored history. Nothing else may search a message
for words: a new distinction gets an optional field. The phrases here are those of the releases, and never change.
"""

import re
from typing import Final

from schemas.enums import Reason

_DETAILS: Final = {
    "is a background job that was starved, and may have held a lock": "starved_job",
    "Part of that is headroom, which a job may use with piriscale.class=background": "in_headroom",
    "the peaks of the services do not fit together": "peaks_do_not_fit",
    "it is a background job on a busy node": "borrowing_stopped",
}
_OVERCOMMIT: Final = re.compile(r"overcommit = \{ cpu = (\d{1,9}(?:\.\d+)?) \}")
_UNIT: Final = re.compile(r"scale-unit| (?!user@)[\w@.-]+\.service\b")
_SHORTAGES: Final = {" more CPU": Reason.INSUFFICIENT_CPU, " more memory": Reason.INSUFFICIENT_MEMORY}


def detail_in(evidence: str) -> str | None:
    """The value of `Diagnosis.detail`, except for a parent's limit."""
    return next((detail for phrase, detail in _DETAILS.items() if phrase in evidence), None)


def names_a_unit(evidence: str) -> bool:
    """Whether the parent in the evidence of PARENT_LIMIT is the container's own systemd unit."""
    return _UNIT.search(evidence) is not None


def overcommit_in(evidence: str) -> float | None:
    """The value of `Diagnosis.overcommit`."""
    found = _OVERCOMMIT.findall(evidence)
    return float(found[-1]) if found else None


def shortage_in(reason: Reason | None, message: str) -> Reason | None:
    """The value of `shortage`. A COOLDOWN or an EXPIRED quotes the refusal: "needs 200m more CPU"."""
    if reason not in (Reason.COOLDOWN, Reason.EXPIRED):
        return None
    return next((shortage for phrase, shortage in _SHORTAGES.items() if phrase in message), None)


def is_observed(reason: Reason | None, message: str) -> bool:
    """The value of `PerfOutcome.observed`."""
    return reason is Reason.PAUSED and (message.startswith("would ") or message.endswith(" is only observed"))


def outcome_in(state_message: str) -> tuple[Reason | None, str]:
    """The reason and the message of the outcome in `PerfState.message`: "latency_ms 450, …; AT_MAXIMUM: …"."""
    code, _, message = state_message.partition("; ")[2].partition(": ")
    return Reason.__members__.get(code), message


def was_needless(effect_message: str) -> bool:
    """Whether an effect without a `verdict` means NEEDLESS."""
    return effect_message.endswith("; the raise was needless")
