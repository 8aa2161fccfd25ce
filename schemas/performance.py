"""Performance events and their outcomes."""

from typing import Annotated, ClassVar, Final, Literal

from pydantic import BaseModel, ConfigDict, Field

from schemas.enums import EventOutcome, PerfStatus, Reason
from schemas.limits import Amount, Limits
from schemas.message import Count, Id, Message, Name, Text
from schemas.metrics import Measure, Strain

LOWER_IS_WORSE: Final = frozenset({"throughput"})
"""For all other metrics, higher is worse."""


class Indicator(BaseModel):
    """A metric beside the threshold that it is judged by."""

    model_config = ConfigDict(frozen=True)

    metric: Annotated[str, Field(min_length=1, max_length=128)]
    value: Annotated[float, Field(allow_inf_nan=False)]
    threshold: Annotated[float, Field(allow_inf_nan=False)]

    @property
    def over(self) -> bool:
        """Whether the value is on the wrong side of its threshold."""
        return self.value < self.threshold if self.metric in LOWER_IS_WORSE else self.value > self.threshold


class PerfEvent(Message):
    """Fields of both performance events; repeated until its outcome comes."""

    identity: ClassVar[tuple[str, ...]] = ("event_id", "node", "workload_id")

    event_id: Id
    episode_id: Id
    node: Name
    workload_id: Name
    indicators: Annotated[tuple[Indicator, ...], Field(max_length=64)] = ()
    usage: Amount | None = Field(None, description="what the container uses; absent: not known")
    limits: Limits | None = Field(None, description="limits in force as last sampled; absent: not known")
    strain: Strain | None = Field(None, description="what it suffered while it was judged; absent: not known")
    node_cpu_percent: Measure | None = Field(None, description="CPU in use on its node, %; absent: not known")


class PerfDegraded(PerfEvent):
    """A workload performs worse than its thresholds allow."""

    status: Literal[PerfStatus.DEGRADED] = PerfStatus.DEGRADED


class PerfRecovered(PerfEvent):
    """A degraded workload performs well again."""

    status: Literal[PerfStatus.RECOVERED] = PerfStatus.RECOVERED
    lasted_ms: Count | None = Field(None, description="from the first sign to this recovery")
    relief_ms: Count | None = Field(None, description="from the first sign to the first good sample after it")


class PerfState(Message):
    """An episode of degradation that lasts, for whoever comes later; emptied when it ends."""

    node: Name
    workload_id: Name
    episode_id: Id
    since: Count = Field(description="when the first sign came, UTC epoch ms")
    indicators: Annotated[tuple[Indicator, ...], Field(max_length=64)] = ()
    message: Text = ""

    @staticmethod
    def message_of(indicators: tuple[Indicator, ...], outcome: "PerfOutcome | None") -> str:
        """What is measured, then the last outcome: "latency_ms 450, threshold 300; AT_MAXIMUM: …"."""
        text = ", ".join(f"{one.metric} {one.value:g}, threshold {one.threshold:g}" for one in indicators)
        text = text or "no new samples"
        if outcome is not None:
            text += f"; {outcome.reason or outcome.outcome}" + f": {outcome.message}" * bool(outcome.message)
        return text[:1024]

    @property
    def last_reason(self) -> Reason | None:
        """The reason of the last outcome. The wire has it only in the text that `message_of` writes."""
        return Reason.__members__.get(self.message.partition("; ")[2].partition(":")[0])


class PerfEffect(Message):
    """Whether a scaling helped: what was degraded, before and after it."""

    event_id: Id
    episode_id: Id
    action_id: Id
    node: Name
    workload_id: Name
    metric: Annotated[str, Field(min_length=1, max_length=128)]
    before: Annotated[float, Field(allow_inf_nan=False, description="median of the window that led to it")]
    after: Annotated[float, Field(allow_inf_nan=False, description="median of the first full window after it")]
    helped: bool = Field(description="better by a tenth at least; of a use that is near its limit: more is used")
    message: Text = ""


class PerfOutcome(Message):
    """What came of a performance event: exactly one distinct outcome each."""

    event_id: Id
    node: Name
    workload_id: Name
    action_id: Id | None = None
    outcome: EventOutcome
    reason: Reason | None = None
    message: Text = ""
