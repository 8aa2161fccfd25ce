"""Chooses which workloads lend room to a workload that lacks it, and how much. Pure."""

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from schemas.limits import ROOMS, Amount, Limits, amount_of, rooms
from schemas.resources import NodeCapacity
from schemas.scaling import Loan

HEADROOM: Final = 1.25
"""A lender keeps this multiple of its peak need in the last minute."""
WORTHWHILE: Final = 0.1
"""A lender lends at least this share of a limit, or nothing."""


@dataclass(frozen=True)
class Lender:
    """A workload that may lend."""

    name: str
    priority: int
    limits: Limits
    """The limits in force."""
    peak: Amount
    """The lender's recent peak need."""
    least: Limits
    """The lender always keeps at least these limits."""

    def spare(self, margin_mib: int) -> Amount:
        """The room that the lender can spare, if worth a change. It keeps `margin_mib` of extra memory."""
        found, margin = {}, rooms(Amount(memory=margin_mib))
        for name, peak in rooms(self.peak).items():
            present = self.limits.number(name) or 0
            kept = math.ceil(peak * HEADROOM) + margin[name]
            left = present - max(kept, self.least.number(name) or 0)
            found[name] = left if left >= max(1, present * WORTHWHILE) else 0
        return amount_of(found)


def lacking(wanted: Limits, present: Limits, node: NodeCapacity) -> Amount:
    """The room that a node lacks to raise a workload from `present` to `wanted`."""
    found = {}
    for name, kind in ROOMS.items():
        free = kind.room(node.total) - kind.room(node.allocated) - kind.room(node.reserved)
        target = wanted.number(name)
        found[name] = 0 if target is None else max(0, target - (present.number(name) or 0) - free)
    return amount_of(found)


def lent(lenders: Iterable[Lender], lack: Amount, margin_mib: int) -> dict[str, Amount]:
    """How much each lender gives, by name, to cover as much of `lack` as possible.

    The lowest priority lends first. Among equals, the workload that uses the smallest part of its CPU does.
    """
    given = {}
    for one in sorted(lenders, key=lambda it: (it.priority, it.peak.cpu / (it.limits.cpu_limit or 1), it.name)):
        rest = lack.less(one.spare(margin_mib))
        if rest != lack:
            given[one.name], lack = lack.less(rest), rest
    return given


def lowered(present: Limits, by: Mapping[str, int], least: Limits) -> Limits:
    """The limits that fall when `by` is subtracted. None of them falls below `least`."""
    target = {}
    for name, taken in by.items():
        now = present.number(name) or 0
        lower = max(now - taken, least.number(name) or 1)
        if taken and lower < now:
            target[name] = lower
    return Limits(**target)


def owed(present: Limits, loans: Iterable[Loan], most: Limits) -> Limits:
    """A lender's raised limits when its loans are returned: never above its earlier limits or `most`."""
    target = {}
    for name, kind in ROOMS.items():
        now, those = present.number(name), [one for one in loans if kind.room(one.lent)]
        if now is not None and those:
            had, more = max(kind.room(one.had) for one in those), sum(kind.room(one.lent) for one in those)
            whole = min(now + more, had, most.number(name) or had)
            if whole > now:
                target[name] = whole
    return Limits(**target)


def explained(present: Limits, loans: Sequence[Loan]) -> bool:
    """Whether each limit that a lender lent from is as before its loans, or as the loans left it."""
    for name, kind in ROOMS.items():
        had = max((kind.room(one.had) for one in loans), default=0)
        taken, now = sum(kind.room(one.lent) for one in loans), present.number(name) or 0
        if taken and not kind.same(had, now) and not kind.same(had - taken, now):
            return False
    return True


def total(loans: Iterable[Loan]) -> Amount:
    """The sum of what is lent."""
    return sum((one.lent for one in loans), Amount())


def given_back(loans: tuple[Loan, ...], lender: str, before: Limits, after: Limits) -> tuple[Loan, ...]:
    """The loans left after a lender's limits went from `before` to `after`. The latest loan is settled first."""
    changed = after.only(ROOMS).numbers
    amount = amount_of({name: abs(value - (before.number(name) or 0)) for name, value in changed.items()})
    left = []
    for one in reversed(loans):
        rest = one.lent.less(amount) if one.lender == lender else one.lent
        amount = amount.less(one.lent) if one.lender == lender else amount
        left += [one.model_copy(update={"lent": rest})] if rest != Amount() else []
    return tuple(reversed(left))
