"""The limits that a container should be created with."""

from pydantic import Field

from schemas.limits import Limits
from schemas.message import Count, Frozen, Message, Name, Text
from schemas.node import Deployment


class Overall(Frozen):
    """What a workload has needed with its present image, in all modes of the vehicle."""

    image_id: str = Field("", max_length=256)
    observed_s: Count = Field(description="how long it was observed, seconds")
    recommended: Limits = Field(description="the limits that cover every mode")
    needed: Limits = Field(description="the least limits that would have been enough, without a margin")
    oom_kills: Count = Field(0, description="at its own memory limit, in the last two days of each mode")
    leaks: bool = Field(False, description="whether its memory is likely a leak")


class Recommendation(Message):
    """The limits that a container should be created with, from its use in the present mode.

    Deleting the topic makes PolicyManager begin anew. It confirms that with a message without recommended limits.
    """

    node: Name
    workload_id: Name
    name: Text | None = Field(None, description="its name across deployments; absent: workload_id")
    observed_s: Count = Field(description="how long it was observed, seconds")
    current: Limits = Field(description="its own limits")
    recommended: Limits = Field(description="the limits to create it with")
    message: Text = Field("", description="why, and whether there is too little data")
    deployment: Deployment | None = Field(None, description="what created it; absent: not known")
    memory_max: Count | None = Field(
        None,
        description="its present maximum, MiB, if it needs the label memory-max to keep that with these limits",
    )
    cpu_max: Count | None = Field(
        None, description="its present maximum, millicores, if `max_factor` would lower that with these limits"
    )
    labels_are_anothers: bool | None = Field(
        None, description="true: piriscale.container gives the labels of its pod or model to another member"
    )
    overall: Overall | None = Field(None, description="what the advice for a fleet rests on")
