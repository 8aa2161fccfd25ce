"""The arithmetic of room: what is allocated, what is available, and whether a change may be granted.

available = total - allocated - reserved, for CPU and memory apart, per node. Pure functions of records.
"""

from collections import defaultdict
from collections.abc import Iterable
from typing import Final, NamedTuple

from components.common.component import Refusal
from components.resource_manager.records import ActionRow, WorkloadRecord
from schemas.enums import Reason
from schemas.kinds import Kind
from schemas.limits import ROOMS, Amount, Limits
from schemas.node import Parent
from schemas.resources import NodeCapacity

_NO_LIMITS: Final = Limits()


def allocated(record: WorkloadRecord, rows: Iterable[ActionRow]) -> Amount:
    """The room one workload takes: the largest of the limits that it has, may have, or may return to.

    That is desired, actual (last known; measured use where unlimited), and target and rollback of every action
    open or held.
    """
    if record.dormant:
        return Amount()
    active = [row for row in rows if row.counts]
    held = record.managed or record.running  # a container that is gone keeps its room only if managed
    # While an action replaces "unlimited", the node's total that was written for it is still in force.
    in_force = record.unlimited.union(*(row.rollback_unlimited for row in active))
    sources = [_counted(record.actual or _NO_LIMITS, record, in_force, unset_is_use=True)] if held else [(0, 0)]
    if record.desired is not None and not record.withheld:
        sources.append(_counted(record.desired, record, record.unlimited))
    for row in active:
        sources.append(_counted(row.target, record, frozenset()))
        sources.append(_counted(row.rollback, record, row.rollback_unlimited))
    return Amount(cpu=max(cpu for cpu, _ in sources), memory=max(memory for _, memory in sources))


def _counted(
    limits: Limits, record: WorkloadRecord, unlimited: frozenset[str], *, unset_is_use: bool = False
) -> tuple[int, int]:
    """CPU and memory; plain numbers, since many are compared for each request."""
    cpu, memory = limits.cpu_limit, limits.memory_limit
    if "cpu_limit" in unlimited or (cpu is None and unset_is_use):
        cpu = record.usage.cpu
    if "memory_limit" in unlimited or (memory is None and unset_is_use):
        memory = record.usage.memory
    return cpu or 0, memory or 0


class Share(NamedTuple):
    """What one workload takes of its node."""

    cpu: int = 0
    memory: int = 0
    unlimited: bool = False
    """Whether the workload runs without a limit of its own, and is therefore counted by its usage."""
    parents: tuple[Parent, ...] = ()
    """The pods or slices whose limits the workload shares with others, the outermost first."""


def share(record: WorkloadRecord, rows: Iterable[ActionRow]) -> Share:
    """What a workload takes."""
    amount = allocated(record, rows)
    unlimited = record.running and record.actual is not None and _has_no_limit(record)
    return Share(amount.cpu, amount.memory, unlimited, record.parents if amount.cpu or amount.memory else ())


def together(shares: Iterable[Share]) -> Amount:
    """The room that workloads take together. Members of a pod or slice take at most its limits."""
    cpu = memory = 0
    members: defaultdict[str, list[Share]] = defaultdict(list)
    for one in shares:
        if one.parents:
            members[one.parents[0].id].append(one)
        else:
            cpu, memory = cpu + one.cpu, memory + one.memory
    for those in members.values():
        within = together(one._replace(parents=one.parents[1:]) for one in those)
        limits = [one.parents[0].limits for one in those]
        cpu += _at_most(within.cpu, [each.cpu_limit for each in limits])
        memory += _at_most(within.memory, [each.memory_limit for each in limits])
    return Amount(cpu=cpu, memory=memory)


def _at_most(taken: int, reported: list[int | None]) -> int:
    """Cap `taken` at the parent limit that members report. Some reports may be old, so the largest counts."""
    known = [limit for limit in reported if limit is not None]
    return min(taken, max(known)) if len(known) == len(reported) else taken


def _has_no_limit(record: WorkloadRecord) -> bool:
    actual = record.actual or _NO_LIMITS
    return actual.cpu_limit is None or actual.memory_limit is None or bool(record.unlimited)


def judge(
    room: NodeCapacity, before: Amount, after: Amount, taken: Amount, maximum: Limits, wanted: Limits
) -> Refusal | None:
    """Whether a workload's allocation may go from `before` to `after` on a node; None: granted, whole.

    `taken` is the node's allocation after the change: a member of a pod or slice may grow within its limit.

    INFEASIBLE is reported first, since it is final. Current shortages come next, CPU first. A limit that does not
    rise needs no room.
    """
    never, short = [], []
    for name, kind in ROOMS.items():
        rises = kind.room(after) > kind.room(before)
        never.append(_infeasible(kind, room, rises, getattr(maximum, name), getattr(wanted, name)))
        short.append((kind.shortage, _short(kind, room, kind.room(taken) - kind.room(room.allocated))))
    if any(never):
        return Refusal(Reason.INFEASIBLE, "; ".join(filter(None, never)))
    lacks = [(reason, text) for reason, text in short if reason and text]
    return Refusal(lacks[0][0], "; ".join(text for _, text in lacks)) if lacks else None


def _infeasible(kind: Kind, room: NodeCapacity, rises: bool, limit: int | None, asked: int | None) -> str:
    """Why the node, or the policy, can never give so much; empty: they can."""
    write, most = kind.show, kind.room(room.total.less(room.reserved))
    total, held = write(kind.room(room.total)), write(kind.room(room.reserved))
    if asked is not None and rises and asked > most:
        return (
            f"{write(asked)} {kind.noun} can never be given on {room.node}: "
            f"total {total} − reserved {held} leaves {write(most)}; ask for at most that"
        )
    if asked is not None and limit is not None and asked > limit:
        return (
            f"{write(asked)} {kind.noun} is above this workload's maximum, {write(limit)}; ask for less, or raise "
            f"`max` in its [[policy]]"
        )
    return ""


def _short(kind: Kind, room: NodeCapacity, more: int) -> str:
    """Why there is no room for `more` now; empty: there is."""
    total, taken, held = (kind.room(amount) for amount in (room.total, room.allocated, room.reserved))
    free, write = total - taken - held, kind.show
    if more <= max(0, free):
        return ""
    return (
        f"needs {write(more)} more {kind.noun}, node {room.node} has {write(max(0, free))} available: "
        f"total {write(total)} − allocated {write(taken)} − reserved {write(held)}"
    )
