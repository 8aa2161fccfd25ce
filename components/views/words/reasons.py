"""Explains in words why something was refused or has failed. The codes are left to `--wide` and `--json`."""

from typing import Final

from components.wording.limits import for_people
from schemas.enums import Reason

_WITH_INTERNAL_MESSAGES: Final = (Reason.SUPERSEDED, Reason.EXPIRED, Reason.ID_REUSED)
"""The messages of these reasons name generations and ids, which would only clutter a list."""


def explain_reason(reason: Reason | None, message: str | None) -> str:
    """Return what a reason means, with the figures of its message: "at its maximum (4 is the maximum)"."""
    particulars = for_people(message or "")
    if reason is None:
        return particulars
    if not particulars or reason in _WITH_INTERNAL_MESSAGES:
        return reason.short
    if reason.short in particulars:
        return particulars
    return f"{reason.short} ({particulars})"


def reason_in_a_sentence(reason: Reason | None, message: str | None) -> str:
    """Return the message of a refusal in the user's units, or what the reason means if there is no message.

    This answers the person who has asked, so it keeps each message. One reason can have several remedies.
    """
    if reason is not None and not message:
        return reason.short
    return for_people(message or "")


def explain_stored_reason(text: str) -> str:
    """Explain a text of the history that may begin with the code of a reason, such as "CONTESTED: …"."""
    first_word, _, message = text.partition(" ")
    reason = Reason.__members__.get(first_word.removesuffix(":"))
    if reason is None:
        return for_people(text)
    return explain_reason(reason, message)
