"""What a performance event leads to. Pure: facts in, a decision out."""

import math
from dataclasses import dataclass
from typing import Final, NamedTuple

from components.common.settings import PolicySettings
from components.policy_manager.episode import Episode, Step
from schemas.enums import Reason, SyncState
from schemas.limits import KINDS, ROOMS, Amount, Limits, shown
from schemas.metrics import Strain
from schemas.performance import PerfEvent, PerfRecovered
from schemas.resources import ResourceState
from schemas.units import LARGEST_QUANTITY

_ROUNDING: Final = 1e-6
"""1000 x 1.1 is 1100.0000000000002 in floating point, and must not become 1101."""
NODE_BUSY_PERCENT: Final = 90.0
"""At this CPU usage a node is busy: containers without a CPU limit then compete by weight."""


@dataclass(frozen=True)
class Facts:
    """All that a decision rests on."""

    event: PerfEvent
    policy: PolicySettings
    state: ResourceState | None
    """The workload's latest state from ResourceManager; None: none was received."""
    paused: str | None = None
    """Which pause holds automatic scaling back, in words; None: none."""
    open_action: str | None = None
    """The workload's action that has not ended."""
    waits_for: frozenset[str] = frozenset()
    """The limits that the open action asks for, if that action only waits for room."""
    temporary: frozenset[str] = frozenset()
    """The limits that a start-up boost has raised temporarily."""
    lacks: str = ""
    """What the open action waits for, in words."""
    episode: Episode | None = None
    """The scalings of the episode so far, each with its verdict."""
    cooldown_left_s: float = 0.0
    took: Limits | None = None
    """The limits before the last step back to the baseline, if that step caused the degradation; else None."""


@dataclass(frozen=True)
class NotRequired:
    """Nothing is to be done, and why."""

    reason: Reason | None
    message: str


@dataclass(frozen=True)
class Scale:
    """Scale from `current` to `target`, provided that the generation is still `base_generation`."""

    current: Limits
    target: Limits
    base_generation: int | None


Decision = NotRequired | Scale


class _Sign(NamedTuple):
    """A sign that a resource is short: a measured value and its threshold."""

    text: str
    value: float | None
    short_from: float


@dataclass(frozen=True)
class _Use:
    """The usage and limit of one resource, and the signs that a higher limit would help."""

    field: str
    used: int
    limit: int | None
    signs: tuple[_Sign, ...]

    def __str__(self) -> str:
        name = self.field.removesuffix("_limit")
        if self.field == "cpu_shares":
            said = [f"cpu {KINDS['cpu_limit'].show(self.used)}, unlimited, with {self.limit} shares"]
            return " ".join([*said, *(sign.text for sign in self.signs if sign.value)])
        if self.limit is None:
            return f"{name} {KINDS[self.field].show(self.used)}, unlimited"
        share, used = 100 * self.used / self.limit, KINDS[self.field].show(self.used)
        said = [f"{name} {used} of {KINDS[self.field].show(self.limit)} ({share:.0f} %)"]
        return " ".join([*said, *(sign.text for sign in self.signs[1:] if sign.value)])

    @property
    def short(self) -> bool:
        return self.limit is not None and any((sign.value or 0) >= sign.short_from for sign in self.signs)


def decide(facts: Facts) -> Decision:
    """Decide what to do. The first rule that matches wins."""
    event, state, episode = facts.event, facts.state, facts.episode
    left_alone = _left_alone(facts)
    if left_alone is not None:
        return left_alone
    if state is None:
        return NotRequired(Reason.NO_DATA, f"nothing is known of {event.workload_id} on {event.node}")
    current = limits_in_force(state, event.limits)
    if current is not None and facts.took is not None and facts.open_action is None:
        return Scale(current, facts.took, state.generation)
    if event.usage is None or current is None:
        missing, verb = ("use", "is") if event.usage is None else ("limits", "are")
        return NotRequired(
            Reason.NO_DATA, f"the {missing} of {event.workload_id} on {event.node} {verb} not known"
        )
    uses = _uses(event, event.usage, current, facts.policy)
    if all(use.limit is None for use in uses):
        return NotRequired(Reason.UNLIMITED, f"nothing to raise: {_list(uses)}")
    bottlenecks = [use for use in uses if use.short]
    fruitless = episode.fruitless if episode is not None else ()
    nothing_left = bool(fruitless) and not bottlenecks and not facts.cooldown_left_s
    if len(fruitless) >= facts.policy.patience or nothing_left or (episode is not None and episode.given_up):
        return NotRequired(Reason.NO_EFFECT, _no_effect(fruitless, uses))
    if not bottlenecks:
        return NotRequired(Reason.NO_BOTTLENECK, f"neither is near its limit: {_list(uses)}")
    awaited = _awaited(facts, {use.field for use in bottlenecks})
    if awaited is not None:
        return NotRequired(Reason.COOLDOWN, awaited)
    lasting = [use for use in bottlenecks if use.field not in facts.temporary]
    raised = {use.field: raised_to(use.field, use.limit or 0, facts.policy) for use in lasting}
    target = {use.field: raised[use.field] for use in lasting if raised[use.field] > (use.limit or 0)}
    if not target:
        return NotRequired(Reason.AT_MAXIMUM, f"{_list(bottlenecks)}; {_list_maximum(facts.policy)}")
    return Scale(current, Limits.model_validate(target), state.generation)


def limits_in_force(state: ResourceState, sampled: Limits | None = None) -> Limits | None:
    """The limits to start from: the desired ones if synchronized, else the actual ones, else the sampled ones.

    None: not known.
    """
    actual = state.actual if state.actual is not None else sampled
    if state.desired is not None and state.sync_state is SyncState.SYNCHRONIZED:
        return (actual or Limits()).merged(state.desired)
    return actual


def _left_alone(facts: Facts) -> NotRequired | None:
    """Why scaling is skipped; None: it is not skipped."""
    own = facts.state.policy if facts.state else None
    if isinstance(facts.event, PerfRecovered):
        return NotRequired(None, "recovered, nothing to do")
    if facts.paused is not None:
        return NotRequired(Reason.PAUSED, f"automatic scaling is paused {facts.paused}")
    if own is not None and own.untouchable:
        return NotRequired(Reason.UNSUPPORTED, own.refusal(facts.event.workload_id))
    return None


def _awaited(facts: Facts, short: set[str]) -> str | None:
    """What must be awaited before another step, in words; None: nothing."""
    if short <= facts.temporary:
        return "it has just started, and has more for a while"
    if facts.open_action is not None and not facts.waits_for:
        return f"action {facts.open_action} has not ended yet"
    if facts.open_action is not None and short <= facts.waits_for:
        return f"action {facts.open_action} waits for room{facts.lacks and f': {facts.lacks}'}"
    if facts.cooldown_left_s > 0:
        return f"{facts.cooldown_left_s:.1f} s of {facts.policy.cooldown_s:g} s are left"
    return None


def _no_effect(fruitless: tuple[Step, ...], uses: list[_Use]) -> str:
    steps = "; ".join(str(step) for step in fruitless) or "what was given was taken back"
    count = "one scaling" if len(fruitless) == 1 else f"{len(fruitless)} scalings"
    return f"{count} did not help: {steps}; now {_list(uses)}"


def _uses(event: PerfEvent, usage: Amount, current: Limits, policy: PolicySettings) -> list[_Use]:
    """CPU and memory, each with its signs; the usage sign comes first."""
    strain, weight = event.strain or Strain(), _weight(event, usage, current, policy)
    cpu, memory = current.cpu_limit, current.memory_limit
    throttled, pressure = strain.cpu_throttled_percent, strain.memory_pressure_percent
    hits, kills = strain.memory_limit_hits, strain.oom_kills
    return [
        weight
        if cpu is None and weight.short
        else _Use(
            "cpu_limit",
            usage.cpu,
            cpu,
            (
                _Sign("", _share(usage.cpu, cpu), policy.cpu_percent),
                _Sign(f"throttled in {throttled or 0:.0f} % of its periods", throttled, policy.throttled_percent),
            ),
        ),
        _Use(
            "memory_limit",
            usage.memory,
            memory,
            (
                _Sign("", _share(usage.memory, memory), policy.memory_percent),
                _Sign(f"waiting for memory {pressure or 0:.0f} % of the time", pressure, policy.pressure_percent),
                _Sign(f"at its limit {hits} times", hits, 1),
                _Sign(f"{kills} processes killed for want of memory", kills, 1),
            ),
        ),
    ]


def _weight(event: PerfEvent, usage: Amount, current: Limits, policy: PolicySettings) -> _Use:
    """The CPU weight as a resource: on a busy node it decides what a container without a CPU limit gets."""
    busy, pressure = event.node_cpu_percent, event.strain.cpu_pressure_percent if event.strain else None
    signs = (
        _Sign(f"on a node {busy or 0:.0f} % busy", busy, NODE_BUSY_PERCENT),
        _Sign(f"waiting for CPU {pressure or 0:.0f} % of the time", pressure, policy.pressure_percent),
    )
    return _Use("cpu_shares", usage.cpu, current.cpu_shares, signs)


def _share(used: int, limit: int | None) -> float | None:
    return 100 * used / limit if limit else None


def raised_to(field: str, limit: int, policy: PolicySettings) -> int:
    """The limit times the factor, within minimum and maximum."""
    wanted = math.ceil(limit * policy.factor - _ROUNDING)
    most = policy.max_shares if field == "cpu_shares" else policy.max.asked.get(field, LARGEST_QUANTITY)
    return int(min(max(wanted, policy.min.asked.get(field, 1)), most))


def _list(uses: list[_Use]) -> str:
    return ", ".join(str(use) for use in uses)


def _list_maximum(policy: PolicySettings) -> str:
    most = ", ".join(f"{kind.option} {shown(name, policy.max)}" for name, kind in ROOMS.items())
    return f"the maximum is {most}, {policy.max_shares} shares"
