"""The messages in which components report their status and unreadable input."""

from enum import StrEnum
from typing import Annotated

from pydantic import Field

from schemas.enums import ConnectionState
from schemas.message import Count, Message, Name, Text


class ComponentStatus(Message):
    """Birth, readiness and end of a component. `lost` is the will: the broker says it."""

    component: Name
    instance: Name
    state: ConnectionState
    boot_id: Count = 0
    version: Text = ""
    problem: Text | None = Field(None, description="what keeps it from its work; absent: nothing")
    noisy: Text | None = Field(
        None,
        description="topics from which more comes than it can handle, and how much was left out; absent: none",
    )
    misread: Text | None = Field(
        None,
        description="metrics and names that come to nothing, with what may be meant; absent: none",
    )
    machine: Name | None = None
    configuration: Name | None = Field(
        None, description="hash of the rules in its configuration, which all of the control plane share"
    )


class RejectReason(StrEnum):
    """Why a message could not be used."""

    TOO_LARGE = "too_large"
    UNDECODABLE = "undecodable"
    INVALID = "invalid"
    CONTRADICTION = "contradiction"
    UNKNOWN_TOPIC = "unknown_topic"
    HANDLER_FAILED = "handler_failed"


class DeadLetter(Message):
    """A message nobody could use: where it came, why, and how it begins."""

    component: Name
    topic: Text
    reason: RejectReason
    message: Text = ""
    head: Annotated[str, Field(max_length=128)] = Field("", description="its first 64 bytes, hex")
