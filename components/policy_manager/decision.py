"""What a performance event leads to. Pure: facts in, a decision out."""

import math
from dataclasses import dataclass
from typing import Final, NamedTuple

from components.common.settings import PolicySettings
from components.policy_manager.episode import Episode, Step
from schemas.enums import Reason, SyncState
from schemas.limits import ROOMS, SCALED, Amount, Limits
from schemas.metrics import Strain
from schemas.performance import PerfEvent, PerfRecovered
from schemas.resources import ResourceState
from schemas.units import LARGEST_QUANTITY
from schemas.wording import shown

_ROUNDING: Final = 1e-6
"""1000 x 1.1 is 1100.0000000000002 in floating point, and must not become 1101."""
NODE_BUSY_PERCENT: Final = 90.0
"""At this CPU usage a node is busy: containers without a CPU limit then compete by weight."""
WEIGHTS: Final = {name: kind for name, kind in SCALED.items() if name not in ROOMS}
"""The scaled kinds that take no room. A policy raises one only where its resource has no limit."""


@dataclass(frozen=True)
class Facts:
    """The inputs of a decision."""

    event: PerfEvent
    policy: PolicySettings
    state: ResourceState | None
    """The workload's latest state from ResourceManager; None: none was received."""
    paused: str | None = None
    """The pause that stops automatic scaling here, in words; None: there is none."""
    open_action: str | None = None
    """The workload's action that has not ended."""
    waits_for: frozenset[str] = frozenset()
    """The limits that the open action asks for, if that action only waits for room."""
    temporary: frozenset[str] = frozenset()
    """The limits that a start-up boost has raised temporarily."""
    lacks: str = ""
    """What the open action waits for, in words."""
    episode: Episode | None = None
    """The scalings of the episode so far, each with its effect."""
    cooldown_left_s: float = 0.0
    took: Limits | None = None
    """The limits before the last step back to the baseline, if that step caused the degradation; else None."""


@dataclass(frozen=True)
class NotRequired:
    """The reason why no scaling is needed."""

    reason: Reason | None
    message: str


@dataclass(frozen=True)
class Scale:
    """Scale from `current` to `target`, provided that the generation is still `base_generation`."""

    current: Limits
    target: Limits
    base_generation: int | None = None


Decision = NotRequired | Scale


_Signs = dict[str, list[tuple[str, float | None, float]]]
"""The signs that a limit is too low, by its name. Each has a text with a placeholder, a value and a threshold."""


class _Use(NamedTuple):
    """How much of one limit is used, in words, and whether a higher limit would help."""

    field: str
    limit: int | None
    text: str
    short: bool


def decide(facts: Facts) -> Decision:  # noqa: C901 - a table: a row for each outcome
    """Decide what to do. The first rule that matches wins."""
    event, state, episode = facts.event, facts.state, facts.episode
    workload = f"{event.workload_id} on {event.node}"
    if isinstance(event, PerfRecovered):
        return NotRequired(None, "recovered, nothing to do")
    if facts.paused is not None:
        return NotRequired(Reason.PAUSED, f"automatic scaling is paused {facts.paused}")
    if state is None:
        return NotRequired(Reason.NO_DATA, f"nothing is known of {workload}")
    if state.policy is not None and state.policy.untouchable:
        return NotRequired(Reason.UNSUPPORTED, state.policy.refusal(event.workload_id))
    current = limits_in_force(state, event.limits)
    if current is not None and facts.took is not None and facts.open_action is None:
        return Scale(current, facts.took, state.generation)
    if event.usage is None or current is None:
        missing, verb = ("use", "is") if event.usage is None else ("limits", "are")
        return NotRequired(Reason.NO_DATA, f"the {missing} of {workload} {verb} not known")
    signs = _signs(event, facts.policy)
    uses = [_use(name, event.usage, current, facts.policy, signs) for name in SCALED if name in ROOMS]
    if all(use.limit is None for use in uses):
        return NotRequired(Reason.UNLIMITED, f"nothing to raise: {_list(uses)}")
    bottlenecks = [use for use in uses if use.short]
    ineffective = episode.ineffective if episode is not None else ()
    nothing_left = bool(ineffective) and not bottlenecks and not facts.cooldown_left_s
    if len(ineffective) >= facts.policy.patience or nothing_left or (episode is not None and episode.given_up):
        return NotRequired(Reason.NO_EFFECT, _no_effect(ineffective, uses))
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


def _awaited(facts: Facts, short: set[str]) -> str | None:
    """Why the next scaling must wait; None: it need not."""
    if short <= facts.temporary:
        return "it has just started, and has more for a while"
    if facts.open_action is not None and not facts.waits_for:
        return f"action {facts.open_action} has not ended yet"
    if facts.open_action is not None and short <= facts.waits_for:
        return f"action {facts.open_action} waits for room{facts.lacks and f': {facts.lacks}'}"
    if facts.cooldown_left_s > 0:
        return f"{facts.cooldown_left_s:.1f} s of {facts.policy.cooldown_s:g} s are left"
    return None


def _no_effect(ineffective: tuple[Step, ...], uses: list[_Use]) -> str:
    steps = "; ".join(str(step) for step in ineffective) or "what was given was taken back"
    count = "one scaling" if len(ineffective) == 1 else f"{len(ineffective)} scalings"
    return f"{count} did not help: {steps}; now {_list(uses)}"


def _signs(event: PerfEvent, policy: PolicySettings) -> _Signs:
    """The signs of each scaled kind, besides a use near the limit."""
    strain, pressure = event.strain or Strain(), policy.pressure_percent
    return {
        "cpu_limit": [
            ("throttled in {:.0f} % of its periods", strain.cpu_throttled_percent, policy.throttled_percent),
        ],
        "cpu_shares": [
            ("on a node {:.0f} % busy", event.node_cpu_percent, NODE_BUSY_PERCENT),
            ("waiting for CPU {:.0f} % of the time", strain.cpu_pressure_percent, pressure),
        ],
        "memory_limit": [
            ("waiting for memory {:.0f} % of the time", strain.memory_pressure_percent, pressure),
            ("at its limit {} times", strain.memory_limit_hits, 1),
            ("{} processes killed for lack of memory", strain.oom_kills, 1),
        ],
    }


def _use(name: str, usage: Amount, current: Limits, policy: PolicySettings, signs: _Signs) -> _Use:
    """The use of one resource. If it has no limit, its weight decides how much a container gets on a busy node."""
    kind, limit = ROOMS[name], current.number(name)
    used = f"{kind.part} {kind.show(kind.room(usage))}"
    if limit is not None:
        percent = 100 * kind.room(usage) / limit
        text = f"{used} of {kind.show(limit)} ({percent:.0f} %)"
        return _with_signs(_Use(name, limit, text, percent >= policy.short_percent(kind)), signs)
    for field, weight in current.only(WEIGHTS).numbers.items():
        text = f"{used}, unlimited, with {WEIGHTS[field].words(weight)}"
        use = _with_signs(_Use(field, weight, text, short=False), signs)
        if use.short and WEIGHTS[field].relieves == kind.relieves:
            return use
    return _Use(name, None, f"{used}, unlimited", short=False)


def _with_signs(use: _Use, signs: _Signs) -> _Use:
    own = signs.get(use.field, [])
    texts = [use.text, *(text.format(value) for text, value, _ in own if value)]
    short = use.short or any((value or 0) >= threshold for _, value, threshold in own)
    return _Use(use.field, use.limit, " ".join(texts), short)


def raised_to(field: str, limit: int, policy: PolicySettings) -> int:
    """The limit times the factor, within minimum and maximum."""
    wanted = math.ceil(limit * policy.factor - _ROUNDING)
    return min(max(wanted, policy.min.number(field) or 1), policy.ceiling.number(field) or LARGEST_QUANTITY)


def _list(uses: list[_Use]) -> str:
    return ", ".join(use.text for use in uses)


def _list_maximum(policy: PolicySettings) -> str:
    most = (
        kind.words(policy.ceiling.number(name)) if name in WEIGHTS else f"{kind.option} {shown(name, policy.max)}"
        for name, kind in SCALED.items()
    )
    return f"the maximum is {', '.join(most)}"
