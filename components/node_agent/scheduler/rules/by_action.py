"""The rules for memory limits that only an action can change, as with `instant = false`.

An action takes tenths of a second. So these rules go by the forecast of `meters/memory_forecast.py`, which is the
usage after 1.5 s more of the last half second's growth.

1. When its forecast exceeds such a limit, that is multiplied by `factor` until the forecast fits. One large
   allocation looks like a steep peak, so a forecast counts only up to twice the limit. Its neighbours give for the
   whole raise, because a second action might come too late. Each of them keeps its own forecast and a margin.
2. When the forecast of any other container exceeds all that it could get at once, such limits give their unused
   raises for it. Each keeps its floor, and its own forecast with room to spare.
3. A fast peak cannot wait even for that. So if such a raise keeps a neighbour's instant raises from its
   maximum, it returns just as far when its usage has not grown for five seconds.
4. No step back goes below the highest forecast of five seconds. Otherwise a usage that rises and falls would be
   raised again and again.

`steps/by_action.py` applies the rules.
"""

import math

from components.capacity.steps import one_step_up
from components.node_agent.scheduler.meters.memory_forecast import KEPT_S, MemoryForecast
from components.node_agent.scheduler.meters.memory_meter import MemoryMeter
from components.node_agent.scheduler.permit import WORTHWHILE_SHARE, ContainerPermit, LimitRange
from components.node_agent.scheduler.rules.budget import Budget
from components.node_agent.scheduler.rules.memory_rule import MIN_MARGIN_MIB, lowest_safe_limit
from components.node_agent.scheduler.rules.room import SUFFICIENT_SHARE, turn
from components.node_agent.scheduler.rules.targets import usable_share


def is_outgrown(meter: MemoryMeter, forecast: MemoryForecast) -> bool:
    """Return whether a container grows, and would pass its limit before an action has ended."""
    return forecast.expected > meter.limit and bool(meter.rate) and meter.has_grown


def wanted_limit(member: ContainerPermit, forecast: MemoryForecast, limit: int) -> int:
    """Return the limit of rule 1, before the maximum cuts it."""
    enough = min(forecast.expected, 2 * limit)
    while limit < enough:
        limit = max(limit + 1, one_step_up(limit, member.factor))
    return max(limit, member.memory.first_raise)


def needed_limit(forecast: MemoryForecast) -> int:
    """Return the limit that holds a forecast and a margin."""
    return math.ceil(forecast.expected + MIN_MARGIN_MIB)


def kept_limit(bounds: LimitRange, meter: MemoryMeter, forecast: MemoryForecast, floor: int) -> int:
    """Return what a container keeps under rules 2 and 3. A small decrease is not worth an action."""
    needed = max(lowest_safe_limit(meter), forecast.expected) / min(SUFFICIENT_SHARE, usable_share(bounds))
    kept = max(floor, math.ceil(needed))
    return kept if kept <= (1 - WORTHWHILE_SHARE) * meter.limit else meter.limit


def may_return_early(bounds: LimitRange) -> bool:
    """Return whether rule 3 applies. A target above the floor says that an earlier run or its cache needs more."""
    return bool(bounds.floor and bounds.restore_after_s and bounds.target <= bounds.floor)


def is_at_rest(meter: MemoryMeter, forecast: MemoryForecast) -> bool:
    """Return whether neither its limit nor its usage has risen for long enough for rule 3."""
    has_grown = meter.is_rising or forecast.highest > lowest_safe_limit(meter)
    return meter.read_at - meter.raised_at >= KEPT_S and not has_grown


def held_back_by(budget: Budget, holder: str, kept: int) -> str | None:
    """Return the first neighbour whose instant raises could go further if `holder` had only `kept`."""
    after = budget.having({holder: kept})
    for container_id, member in sorted(budget.members.items(), key=lambda entry: turn(entry[1])):
        if not member.raises_memory_instantly:
            continue
        if budget.attainable(container_id) < min(member.memory.maximum or 0, after.attainable(container_id)):
            return container_id
    return None
