"""The events that a node's agent has witnessed. It gives each an id and a time, once."""

from enum import StrEnum
from typing import Final

from pydantic import Field

from schemas.message import Count, Frozen, Id, LongMessage, Name
from schemas.messages.node import Deployment, Heap
from schemas.messages.performance import OomKill

EVENTS_MAX: Final = 64
"""The maximum number of events of each kind that an agent keeps."""


class OutageCause(StrEnum):
    """Why a component was away."""

    STOPPED = "STOPPED"
    KILLED = "KILLED"
    """It ended without being stopped in order, as after a crash."""
    REBOOT = "REBOOT"
    DISCONNECTED = "DISCONNECTED"


class Outage(Frozen):
    """A time in which a component did not work."""

    id: Id
    since: Count = Field(description="when it began, UTC epoch ms")
    until: Count | None = Field(None, description="when it ended, UTC epoch ms; absent: it has not")
    cause: OutageCause | None = Field(None, description="why it did not work; absent: not known")
    may_be_shorter: bool | None = Field(None, description="true: it began at some time between since and until")


class WitnessedKill(OomKill):
    """One report of OOM kills, with its workload."""

    id: Id
    workload_id: Name


class FailedEnd(Frozen):
    """A run of a watched container, or its restore, that has failed although nobody had stopped it."""

    id: Id
    workload_id: Name
    image_id: str = Field("", max_length=256)
    at: Count = Field(description="when it ended, UTC epoch ms")
    exit_code: int = Field(description="the exit code of its first process, or of Podman for a restore")
    oom_killed: bool | None = Field(None, description="true: the kernel has ended it for lack of memory")
    memory_limit: Count | None = Field(None, description="its last memory limit, MiB; absent: none, or not known")
    was_raised: bool | None = Field(None, description="true: that was more than it had been created with")
    full_shm: bool | None = Field(None, description="true: it has left its /dev/shm full")
    failed_restore: bool | None = Field(None, description="true: it is a restore of a checkpoint, and never ran")
    checkpointed_at: Count | None = Field(None, description="when that checkpoint was made, UTC epoch ms")
    heap: Heap | None = Field(None, description="absent: no language runtime with a fixed heap was seen")
    deployment: Deployment | None = Field(None, description="what created it; absent: not known")


class NodeEvents(LongMessage):
    """The newest events of a node, the oldest first. Each is repeated in later messages, so count an id once."""

    divisible = ("ends",)

    node: Name
    kills: tuple[WitnessedKill, ...] = Field((), max_length=EVENTS_MAX, description="OOM kills")
    ends: tuple[FailedEnd, ...] = Field((), max_length=EVENTS_MAX, description="runs that have failed")
    outages: tuple[Outage, ...] = Field((), max_length=EVENTS_MAX, description="the times in which no agent ran")
