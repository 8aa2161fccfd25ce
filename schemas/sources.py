"""The places from which metrics_adapter reads metrics."""

from typing import Annotated

from pydantic import Field

from schemas.message import Count, Frozen, Message, Name, Text


class SourceStatus(Frozen):
    """One source, with its last value or its error."""

    workload_id: Name
    kind: Name = Field(description="prometheus, probe, topic or pullpiri")
    address: Text = Field(description="its URL or topic")
    metric: Text = Field(description="the name under which its value is published")
    reads: Text | None = Field(None, description="the application's own name of what is read")
    unit: Text | None = Field(None, description="the unit in which the application gives it, or its `scale`")
    statistic: Text | None = Field(None, description="value, rate, ratio, mean, or a percentile such as p95")
    value: Annotated[float, Field(allow_inf_nan=False)] | None = Field(None, description="absent: none yet")
    at: Count | None = Field(None, description="when the value was read, UTC epoch ms")
    error: Text | None = Field(None, description="why it gives no value, and the remedy; absent: it works")
    note: Text | None = Field(None, description="how the value is computed, if that is not what one would expect")
    unjudged: bool | None = Field(None, description="true: it is a duration that the latency threshold ignores")


class NodeSources(Message):
    """The sources of one node."""

    node: Name
    sources: tuple[SourceStatus, ...] = ()
    unlisted: Count = Field(0, description="further sources that did not fit into this message")
