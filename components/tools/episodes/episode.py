"""The record of one episode."""

from enum import StrEnum
from typing import Final

from pydantic import BaseModel, Field

from components.tools.overview.diagnoses import RELIEVED_BY_A_RAISE
from schemas.diagnosis import Bottleneck, Diagnosis
from schemas.limits import MEMORY, Limits
from schemas.performance import Ending, Indicator, PerfEffect, PerfEvent

CHART_POINTS_MAX: Final = 40
CHART_STEP_MS: Final = 250
OUTLIER_SIGMAS: Final = 10
"""Even noise with a long tail explains no greater miss."""


class EpisodeState(StrEnum):
    """Whether an episode has ended, and whether well. Its `ending` tells more."""

    OPEN = "OPEN"
    RECOVERED = "RECOVERED"
    ENDED = "ENDED"
    """Without a recovery: such as when its container went away."""
    INTERRUPTED = "INTERRUPTED"
    """piriscale stopped or lost the broker, so the end is not known."""

    @classmethod
    def after(cls, ending: Ending) -> "EpisodeState":
        """The state of an episode that ended so."""
        if ending is Ending.PIRISCALE_STOPPED:
            return cls.INTERRUPTED
        return cls.RECOVERED if ending.in_time else cls.ENDED


class Chart(BaseModel):
    """The worst value of each step; None: no sample. The step doubles as the episode grows."""

    step_ms: int = CHART_STEP_MS
    values: list[float | None] = Field(default_factory=list)

    def add(self, offset_ms: int, value: float, *, lower_is_worse: bool) -> None:
        """Add a sample, taken `offset_ms` after the chart's start."""

        def worst(*values: float | None) -> float | None:
            return (min if lower_is_worse else max)((one for one in values if one is not None), default=None)

        while (index := max(0, offset_ms) // self.step_ms) >= CHART_POINTS_MAX:
            self.values = [worst(*self.values[first : first + 2]) for first in range(0, len(self.values), 2)]
            self.step_ms *= 2
        self.values += [None] * (index + 1 - len(self.values))
        self.values[index] = worst(self.values[index], float(f"{value:.4g}"))


class Finding(BaseModel):
    """The newest diagnoses with one decisive bottleneck, and how long the workload was late under it."""

    diagnoses: tuple[Diagnosis, ...] = Field(min_length=1)
    late_ms: int = 0


class Change(BaseModel):
    """A workload's limits before the first of some scalings, and the furthest that these took them."""

    before: Limits = Limits()
    after: Limits = Limits()


class Episode(BaseModel):
    """One time that a workload missed a threshold: how badly, why, what was done, and whether that helped."""

    episode_id: str
    node: str
    workload_id: str
    since: int
    """The first sign, UTC epoch ms."""
    state: EpisodeState = EpisodeState.OPEN
    ending: Ending | None = None
    """As MonitoringServer told it; None: it is open, or that was not heard."""
    late_ms: int = 0
    recorded_ms: int = 0
    """The time that the chart covers. Times in which nothing was recorded do not count."""
    resumed: bool = False
    """Whether the recording was interrupted, and went on later."""
    partial: bool = False
    """Whether it is made from retained messages alone. These do not tell who gave way."""
    worst: Indicator | None = None
    latest: Indicator | None = None
    chart: Chart = Field(default_factory=Chart)
    findings: dict[Bottleneck, Finding] = Field(default_factory=dict)
    present: Bottleneck | None = None
    """The key of the newest finding."""
    raised_for: Bottleneck | None = None
    """The shortage under which it had been late longest, at its last raise."""
    cured: bool = False
    """Whether the raises ended it. What was found after them only describes the draining of its queue."""
    noise: float | None = None
    """The metric's standard deviation, if that alone takes it across the threshold."""
    limits: Limits = Limits()
    """The workload's newest limits within the episode."""
    demand: Limits = Limits()
    rival_priority: int | None = None
    """The highest priority of the diagnosed neighbours that have extra."""
    lenders: list[str] = Field(default_factory=list)
    """The diagnosed neighbours that lend already."""
    pause_ended: bool = Field(False, exclude=True)
    """Whether its scaling is known not to be paused now."""
    killed_under_mib: int | None = None
    """The memory limit at its newest OOM kill."""
    raised: dict[str, Change] = Field(default_factory=dict)
    """By workload: itself, and those that it depends on."""
    lowered: dict[str, Change] = Field(default_factory=dict)
    """By workload: those that gave way."""
    by_hand: Change | None = None
    refusal: str = ""
    """Why the newest event led to no scaling."""
    effect: PerfEffect | None = None

    @property
    def is_late(self) -> bool:
        """Whether it is open, and the newest sample misses the threshold."""
        return self.state is EpisodeState.OPEN and (self.latest is None or self.latest.over)

    @property
    def diagnoses(self) -> tuple[Diagnosis, ...]:
        """The present diagnoses while the workload is late. Afterwards those under which it was late longest.

        After a raise that helped, "nothing is short" only describes the wait for the next good sample.
        """
        found = self._decisive()
        if self.killed_under_mib and all(one.bottleneck is Bottleneck.NONE for one in found):
            # PolicyManager finds nothing to raise if it has raised that limit before.
            evidence = f"a process was killed for lack of memory under {MEMORY.show(self.killed_under_mib)}"
            return (Diagnosis(bottleneck=Bottleneck.MEMORY_LIMIT, evidence=evidence, limit="memory_limit"),)
        return found

    @property
    def killed_before_raise(self) -> bool:
        """Whether it was killed under less memory than an earlier episode had got for it."""
        had = self.raised.get(self.workload_id, Change()).before.memory_limit or self.limits.memory_limit
        return 0 < (self.killed_under_mib or 0) < (had or 0) and self.by_hand is None

    def _decisive(self) -> tuple[Diagnosis, ...]:
        if self.is_late and self.present in self.findings:
            return self.findings[self.present].diagnoses
        if self.cured and self.raised_for in self.findings:
            return self.findings[self.raised_for].diagnoses
        helped = self.effect is not None and self.effect.helped
        ranked = sorted(
            self.findings, key=lambda one: (helped and one is Bottleneck.NONE, -self.findings[one].late_ms)
        )
        return self.findings[ranked[0]].diagnoses if ranked else ()

    @property
    def raised_in_vain(self) -> bool:
        """Whether the cause is a limit of its own, and more of that did not help."""
        own_limit = any(one.bottleneck in RELIEVED_BY_A_RAISE for one in self.diagnoses[:1])
        return own_limit and self.effect is not None and self.effect.judged.in_vain

    def note_raise(self) -> None:
        """A raise for it came into force."""
        short = (one for one in self.findings if one is not Bottleneck.NONE)
        self.raised_for = max(short, key=lambda one: self.findings[one].late_ms, default=None)

    def add_effect(self, effect: PerfEffect) -> None:
        """Take a verdict. One that confirms the last keeps its value from before the raises."""
        known = self.effect
        if known is not None and known.helped and not effect.helped and known.workload_id != effect.workload_id:
            return  # the raise of another workload in the chain has helped
        self.cured = effect.helped and self.state is EpisodeState.RECOVERED
        if known is not None and (known.helped, known.metric) == (effect.helped, effect.metric):
            effect = effect.model_copy(update={"before": known.before})
        self.effect = effect

    def add_trends(self, event: PerfEvent) -> None:
        """Take what an event tells of the noise of the episode's metric."""
        for one in event.trends or ():
            if self.worst and one.metric == self.worst.metric:
                explains = abs(self.worst.value - self.worst.threshold) <= OUTLIER_SIGMAS * one.noise
                self.noise = one.noise if one.crosses_by_chance and explains else None

    def add_sample(self, value: float, offset_ms: int) -> None:
        """Add a value of the episode's metric, measured `offset_ms` after the chart's start."""
        if self.worst is None:
            return
        lower_is_worse = self.worst.lower_is_worse
        self.latest = self.worst.model_copy(update={"value": value})
        if value < self.worst.value if lower_is_worse else value > self.worst.value:
            self.worst = self.latest
        self.chart.add(offset_ms, value, lower_is_worse=lower_is_worse)
        passed_ms, self.recorded_ms = max(0, offset_ms - self.recorded_ms), max(offset_ms, self.recorded_ms)
        if self.latest.over:
            self.late_ms += passed_ms
            if self.present in self.findings:
                self.findings[self.present].late_ms += passed_ms

    def add_diagnoses(self, diagnoses: tuple[Diagnosis, ...]) -> bool:
        """Take PolicyManager's newest diagnoses. Returns whether the decisive bottleneck is another one now."""
        before, self.present = self.present, diagnoses[0].bottleneck
        if self.raised and self.raised_for is None and self.present is not Bottleneck.NONE:
            self.raised_for = self.present  # a raise can be told before its reason
        finding = self.findings.setdefault(self.present, Finding(diagnoses=diagnoses))
        # After a raise, the evidence against its own limit is that which led to the raise.
        if self.is_late and not (self.raised and self.present in RELIEVED_BY_A_RAISE):
            finding.diagnoses = diagnoses
        return before is not self.present
