"""Says what a node's agent has decided about a limit."""

from typing import Final

from components.views.words.quantities import listed
from schemas.limit_status import Condition, Rule
from schemas.limits import KINDS
from schemas.messages.instant import LimitStatus

_CONDITIONS: Final = {
    Condition.IGNORED: "is left alone",
    Condition.STEADY: "is steady",
    Condition.RAISED: "was just raised",
    Condition.LOWERED: "was just lowered",
    Condition.PROPOSED: "awaits an action",
    Condition.BLOCKED: "cannot be raised",
}
_RULES: Final = {
    Rule.MEMORY_PEAK: "for a memory peak",
    Rule.START_LIMIT: "for what an earlier run needed",
    Rule.MEMORY_RETURN: "because its raise is unused",
    Rule.EARLY_RETURN: "because another container lacks that memory",
    Rule.STARTUP_WORK: "because it has just started",
    Rule.CPU_SHORTAGE: "for a shortage of CPU",
    Rule.CPU_WAITING: "because a service waits for processors",
    Rule.CPU_RETURN: "because its raise is unused",
    Rule.NEED: "for an event, a boost or a floor",
    Rule.NODE_OVERDRAWN: "because the limits exceed the node",
    Rule.PARENT_OVERDRAWN: "because the limits exceed its pod, slice or processors",
    Rule.TARGET: "from free capacity",
    Rule.LOAN: "to follow the idle CPU",
    Rule.LOAN_RETURN: "to borrow idle CPU again",
}


def describe_limit_status(status: LimitStatus) -> str:
    """Return a text such as "its memory limit is steady; 96 MiB would be safe now".

    The text is empty for a steady limit without an unused raise, because there is nothing to tell.
    """
    has_unused_raise = status.lowest_safe < status.in_force
    if status.condition is Condition.STEADY and not has_unused_raise:
        return ""
    kind = KINDS[status.limit]
    decided = f"its {kind.noun} limit {_CONDITIONS[status.condition]}"
    if status.rule:
        decided += f" {_RULES[status.rule]}"
    return listed(decided, f"{kind.words(status.lowest_safe)} would be safe now" if has_unused_raise else "")
