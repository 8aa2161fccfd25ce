"""The section `[monitoring]` of the configuration: when a workload counts as degraded."""

from typing import Annotated, Literal

from pydantic import Field, model_validator

from components.common.broker_settings import Section
from components.common.quantities import Measure, Mode, Pattern, Percent, Seconds, Share


class ThresholdSettings(Section):
    """When a workload counts as degraded. Workloads match by exact name or glob; the first match counts.

    An entry with a `mode` applies only in that vehicle mode, and comes before entries without one.

    "off" disables that threshold. Without `throttled_percent`, throttling can explain an episode, not start one.
    """

    workload: Pattern
    latency_ms: Measure | None = None
    throughput_min: Measure | None = None
    fps_min: Measure | None = None
    above: dict[str, float] = Field(default_factory=dict)
    """The workload is degraded above these values, by their names in `values`."""
    below: dict[str, float] = Field(default_factory=dict)
    """The workload is degraded below these values."""
    cpu_percent: Percent | Literal["off"] | None = None
    memory_percent: Percent | Literal["off"] | None = None
    throttled_percent: Share | None = None
    mode: Mode | None = None


class MonitoringSettings(Section):
    """How degradation is judged: `needed` of the last `window` samples over the threshold."""

    window: Annotated[int, Field(ge=1, le=1000)] = 5
    needed: Annotated[int, Field(ge=1, le=1000)] = 3
    repeat_s: Seconds = 30.0
    stale_s: Seconds = 10.0
    hysteresis_percent: Annotated[float, Field(ge=0, lt=100)] = 10.0
    partition: Annotated[str, Field(pattern=r"^[1-9][0-9]?/[1-9][0-9]?$")] = "1/1"
    """Which part of all nodes this instance watches: "2/3" is the second of three."""
    thresholds: tuple[ThresholdSettings, ...] = ()

    @model_validator(mode="after")
    def _makes_sense(self) -> "MonitoringSettings":
        if self.needed > self.window:
            raise ValueError(f"needed ({self.needed}) must be at most window ({self.window})")
        mine, parts = self.part
        if mine > parts:
            raise ValueError(f'partition "{self.partition}" names part {mine} of {parts}')
        return self

    @property
    def part(self) -> tuple[int, int]:
        """Number of this part, from 1, and how many there are."""
        mine, _, parts = self.partition.partition("/")
        return int(mine), int(parts)
