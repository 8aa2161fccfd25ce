"""The time line of one scaling: each message of the chain, from the degradation to the verdict.

Messages belong together by event_id and action_id. An answer belongs to its request.
A state of the workload belongs to the action that is running on it.
"""

from collections import OrderedDict
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Final

from components.tools.overview.codes import refusal_in
from components.tools.overview.decisions import BY_PEOPLE, proposal_of
from components.tools.overview.events import Level
from components.tools.overview.instant import as_status, only_records
from components.tools.overview.steps import ChainMessage, Step, ids_of, level_of_effect, level_of_outcome, step_of
from schemas.codec import Decoded
from schemas.enums import ActionOutcome, EventOutcome, Phase, Reason
from schemas.instant import InstantChange
from schemas.limits import Limits
from schemas.performance import Indicator, PerfDegraded, PerfEffect, PerfOutcome, PerfRecovered
from schemas.resources import Reconcile, ResourceState
from schemas.scaling import Cause, ScalingAction, ScalingStatus

TIMELINES_MAX: Final = 200
STEPS_MAX: Final = 100
"""The most steps of one time line. Later ones are counted. The end is always kept."""
AFTER_END: Final = 10
"""Steps that may follow the end."""

INSTANT: Final = "INSTANT"

IDS_MAX: Final = 300
"""The most ids that lead to one time line."""


@dataclass(slots=True)
class Timeline:
    """The messages of one scaling, or of one performance event that led to none."""

    key: str
    """What it is found by: the event_id where there is one, else the action_id. Opaque."""
    node: str
    workload: str
    began_ms: float
    cause: str
    """The type of its cause, INSTANT for an instant change, or RECOVERED for the end of a degradation."""
    asked_for: Cause | None = None
    """Why and for whom its action was asked for."""
    event_id: str | None = None
    action_id: str | None = None
    target: Limits | None = None
    before: Limits | None = None
    """Limits in force when it began, as its first message says."""
    actual: Limits | None = None
    """Limits in force at its end."""
    indicators: tuple[Indicator, ...] = ()
    """The application's own metrics that were beyond their thresholds."""
    effect: PerfEffect | None = None
    """Whether it helped."""
    dry_run: bool = False
    proposal: str = ""
    """What would be done, as the outcome of an observed event tells it."""
    outcome: str | None = None
    """COMPLETED, REJECTED, FAILED, INCONSISTENT or NOT_REQUIRED; None: not ended."""
    reason: Reason | None = None
    root_reason: Reason | None = None
    """The reason to show, which may be the shortage behind `reason`."""
    message: str = ""
    ended_ms: float | None = None
    in_force_ms: float | None = None
    """When its first action was completed. That may be long after a refusal."""
    timings_ms: dict[Phase, float] = field(default_factory=dict)
    """Time spent in each phase by ActionController's own measure."""
    steps: list[Step] = field(default_factory=list)
    left_out: int = 0
    """Steps that there was no room for."""
    repeats: int = 0
    """Messages that came again. They are no steps."""
    ids: list[tuple[str, str]] = field(default_factory=list)
    """The ids that lead to it."""

    @property
    def observed(self) -> bool:
        """Whether it is an automatic decision that was only shown."""
        return bool(self.proposal) or (self.dry_run and self.cause not in BY_PEOPLE)

    @property
    def level(self) -> Level:
        """What its end means."""
        if self.observed:
            return Level.QUIET
        if self.effect is not None and level_of_effect(self.effect) is Level.WARN:
            return Level.WARN
        return (
            Level.BUSY
            if self.outcome is None
            else level_of_outcome(EventOutcome(self.outcome), self.reason, self.asked_for)
        )

    @property
    def took_ms(self) -> float | None:
        """From its first message to its end; None: not ended."""
        return None if self.ended_ms is None else self.ended_ms - self.began_ms

    def add(self, new: Step, at_ms: float) -> None:
        """Append a step."""
        if len(self.steps) >= STEPS_MAX + (0 if self.outcome is None else AFTER_END):
            self.left_out += 1
            return
        last_ms = self.steps[-1].at_ms if self.steps else at_ms
        at_ms = max(at_ms, last_ms)
        since_start, since_last = at_ms - self.began_ms, at_ms - last_ms
        self.steps.append(replace(new, at_ms=at_ms, since_start_ms=since_start, since_last_ms=since_last))


class Timelines:
    """The latest time lines, folded from messages. The oldest that have ended go first when there are too many."""

    def __init__(self, most: int = TIMELINES_MAX) -> None:
        self._most = most
        self._lines: OrderedDict[str, Timeline] = OrderedDict()
        self._by_id: dict[tuple[str, str], Timeline] = {}
        self._running: dict[tuple[str, str], Timeline] = {}
        """The action under way on each workload."""

    def __iter__(self) -> Iterator[Timeline]:
        """The latest first."""
        return reversed(self._lines.values())

    def get(self, key: str) -> Timeline | None:
        """The time line under its `key`, an event_id or an action_id; None when it is not known (any more)."""
        return self._lines.get(key) or self._by_id.get(("event", key)) or self._by_id.get(("action", key))

    def of(self, node: str, workload: str) -> list[Timeline]:
        """Those of one workload, the latest first."""
        return [line for line in self if (line.node, line.workload) == (node, workload)]

    def update(self, message: Decoded, now_ms: float, *, retained: bool = False) -> Timeline | None:
        """Take one message in. Returns its time line, if it has one.

        `now_ms`: when it came, UTC epoch ms, best with fractions. A retained message is no step.
        """
        if retained or not isinstance(message, ChainMessage):
            return None
        ids = ids_of(message)
        if isinstance(message, ResourceState):
            line = self._running.get((message.node, message.workload_id))
        else:
            known = next(filter(None, map(self._by_id.get, ids)), None)
            line = known or self._recorded_by(message) or self._begin(message, now_ms)
        if line is None:
            return None
        for one in ids:
            if one not in self._by_id and len(line.ids) < IDS_MAX:
                self._by_id[one] = line
                line.ids.append(one)
        if _is_repeat(line, step := step_of(message), message):
            line.repeats += 1
        else:
            self._apply(line, message, now_ms)
            line.add(step, now_ms)
        return line

    def _recorded_by(self, message: ChainMessage) -> Timeline | None:
        """The workload's newest instant change, if the message belongs to the reconcile that records it."""
        if not isinstance(message, Reconcile | ScalingStatus):
            return None
        if (message.instant_from if isinstance(message, Reconcile) else message.cause.instant_from) is None:
            return None
        found = (line for line in self.of(message.node, message.workload_id) if line.cause == INSTANT)
        line = next(found, None)
        desired = message.desired or Limits()
        return line if line and line.target and desired.only(line.target.by_name) == line.target else None

    def _begin(self, message: ChainMessage, now_ms: float) -> Timeline | None:
        """A new time line; None: none begins with such a message."""
        match message:
            case PerfDegraded() | PerfRecovered():
                key, cause = message.event_id, "PERF" if isinstance(message, PerfDegraded) else "RECOVERED"
                line = Timeline(key, message.node, message.workload_id, now_ms, cause, before=message.limits)
            case ScalingAction() | ScalingStatus():
                event_id = next((one for kind, one in ids_of(message) if kind == "event"), None)
                key = event_id or message.action_id
                line = Timeline(key, message.node, message.workload_id, now_ms, message.cause.type)
            case Reconcile():
                cause = "RECONCILE" if message.instant_from is None else INSTANT
                line = Timeline(message.action_id, message.node, message.workload_id, now_ms, cause)
            case InstantChange():
                key = as_status(message, round(now_ms)).action_id
                line = Timeline(key, message.node, message.workload_id, now_ms, INSTANT)
            case _:
                return None
        if line.key in self._lines:  # a stranger gave an action the id of an event
            self._forget(line.key)
        self._lines[line.key] = line
        while len(self._lines) > self._most:
            self._drop()
        return line

    def _drop(self) -> None:
        newest = next(reversed(self._lines))
        ended = [key for key, line in self._lines.items() if line.outcome is not None and key != newest]
        idle = [key for key in ended if self._lines[key].action_id is None]  # a stuck workload makes many
        self._forget(next(iter(idle if len(idle) > self._most // 2 else ended or self._lines)))

    def _forget(self, key: str) -> None:
        line = self._lines.pop(key)
        for one in line.ids:
            self._by_id.pop(one, None)
        self._stop_running(line)

    def _apply(self, line: Timeline, message: ChainMessage, now_ms: float) -> None:
        match message:
            case PerfDegraded() | PerfRecovered():
                line.event_id = message.event_id
                line.indicators = tuple(one for one in message.indicators if one.is_app_metric and one.over)
            case ScalingAction():
                if line.outcome is None or line.action_id is None:  # later ones ask for a part, or for the rest
                    line.action_id, line.target, line.dry_run = message.action_id, message.target, message.dry_run
                line.target = message.target.merged(line.target or message.target)
                line.event_id = message.cause.event_id or line.event_id
                line.before, line.asked_for = line.before or message.current, line.asked_for or message.cause
            case InstantChange():
                self._apply_status(line, as_status(message, round(now_ms)), now_ms)
            case Reconcile() if message.instant_from is not None:
                line.action_id, line.before = message.action_id, line.before or message.instant_from
                line.target = line.target or message.desired.only(message.instant_from.by_name)
            case Reconcile():
                line.action_id, line.target = message.action_id, message.desired
                line.before = line.before or message.actual
            case ScalingStatus():
                self._apply_status(line, message, now_ms)
            case PerfEffect():
                line.effect = message
            case PerfOutcome() if line.outcome is None:
                line.proposal = proposal_of(message)
                self._end(line, str(message.outcome), message, now_ms)

    def _apply_status(self, line: Timeline, status: ScalingStatus, now_ms: float) -> None:
        line.action_id, line.dry_run = status.action_id, status.dry_run
        line.cause, line.asked_for = status.cause.type, line.asked_for or status.cause
        if status.cause.instant_from is not None:
            line.cause, line.before = INSTANT, line.before or status.cause.instant_from
        line.timings_ms = dict(status.timings_ms) or line.timings_ms
        line.target = line.target or status.target or status.desired
        if status.dry_run:
            line.before = line.before or status.actual
        if status.phase not in (Phase.ACCEPTED, Phase.WAITING, Phase.DONE):
            self._running[line.node, line.workload] = line
        got_more = status.outcome is ActionOutcome.COMPLETED and status.actual != line.actual
        if status.outcome is ActionOutcome.COMPLETED and line.in_force_ms is None:
            line.in_force_ms = now_ms
        if line.outcome is not None and only_records(status):
            self._stop_running(line)  # the change has been in force since the agent made it
        elif status.outcome is not None and (line.outcome is None or got_more or status.dry_run):
            line.actual = status.actual
            self._end(line, str(status.outcome), status, now_ms)

    def _end(self, line: Timeline, outcome: str, final: ScalingStatus | PerfOutcome, now_ms: float) -> None:
        line.outcome, line.reason, line.message, line.ended_ms = outcome, final.reason, final.message, now_ms
        line.root_reason = refusal_in(final).root_reason
        self._stop_running(line)

    def _stop_running(self, line: Timeline) -> None:
        if self._running.get((line.node, line.workload)) is line:
            del self._running[line.node, line.workload]


def _is_repeat(line: Timeline, new: Step, message: ChainMessage) -> bool:
    """Whether the line has this step already: requests and answers are repeated under the same ids."""
    same = [step for step in line.steps if step.topic == new.topic]
    if isinstance(message, ScalingStatus | ResourceState):  # each differs from the one before, or is no news
        return bool(same) and (same[-1].title, same[-1].text) == (new.title, new.text)
    return any(step.mark == new.mark for step in same)
