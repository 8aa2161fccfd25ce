"""Computes what a node may grant, and what its workloads take.

    available = total × overcommit − reserved − allocated

ResourceManager applies it to its ledger, and publishes the result. PolicyManager and the screens only read that.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from components.capacity.room import Parents, taken_together
from schemas.kinds import Kind
from schemas.limits import CPU, ROOMS, Amount, Limits, amount_of
from schemas.message import LARGEST_INTEGER
from schemas.messages.node import Parent
from schemas.messages.resources import NodeCapacity

type Numbers = Sequence[int]
"""One number for each kind in `ROOMS`. Plain numbers are quick to add, and a request adds many."""
NOTHING: Final = (0,) * len(ROOMS)


def allocatable(total: Amount, reserved: Amount, factors: Mapping[str, float]) -> Amount:
    """Return how much may be allocated on a node. `factors` has the overcommit for each part of an amount."""
    scaled = {part: min(round(number * factors[part]), LARGEST_INTEGER) for part, number in total}
    return Amount(**scaled).less(reserved)


def is_whole_node(limit: int, total: int, reserved: int) -> bool:
    """Return whether a limit stands for "unlimited".

    A limit above the node's total has no effect. No grant reaches the total itself if anything is reserved.
    """
    return limit > total or (limit == total and reserved > 0)


def usable(node: NodeCapacity) -> Amount:
    """Return what the containers of a node can really use. Overcommit does not add to that."""
    return node.total.less(node.reserved)


def overcommit_for(kind: Kind, node: NodeCapacity, allocated: int) -> float:
    """Return the factor of `overcommit` at which `allocated` just fits on a node."""
    return (allocated + kind.room(node.reserved)) / (kind.room(node.total) or 1)


def without_holds(node: NodeCapacity) -> NodeCapacity:
    """Return the capacity without the holds of stopped containers. Those yield to a raise, so they block none."""
    return node.model_copy(update={"allocated": node.allocated.less(node.held_for_absent or Amount())})


def is_overcommitted(kind: Kind, node: NodeCapacity) -> bool:
    """Return whether more is allocated on a node than ResourceManager may grant."""
    return kind.room(node.allocated) > kind.room(node.grantable)


def kept_for_host(node: NodeCapacity) -> Amount:
    """Return what the host needs beyond the reserve. A manual action may take it, but an automatic raise may not.

    Of 2000 MiB, 256 are reserved. If the host uses 600 and its margin is 100, then 444 more are kept for it.
    """
    if node.real_memory is None or node.host_margin is None:
        return Amount()
    real_room = max(0, node.real_memory - node.host_margin)
    return Amount(memory=max(0, node.grantable.memory - real_room))


def left(node: NodeCapacity) -> Amount:
    """Return what is really left on a node for automatic raises."""
    return node.available.less(kept_for_host(node))


def margin(node: NodeCapacity) -> Amount:
    """Return what the node's ceiling leaves for the host, and for the growth of containers without a limit."""
    if node.ceiling is None:
        return Amount()
    return node.grantable.less(node.unlimited_usage or Amount()).less(node.ceiling)


def holds_capacity(desired: Limits | None) -> bool:
    """Return whether a container with these desired limits keeps capacity when it stops. A weight takes none."""
    return desired is not None and any(map(desired.number, ROOMS))


def reclaimable(preallocated: Amount | None, unused_cpu: int | None) -> Amount:
    """Return what a workload gives up on request."""
    # What is unused may be its preallocation, so the two are not added.
    return (preallocated or Amount()).larger(Amount(cpu=unused_cpu or 0))


def allocation(kind: Kind, limits: Iterable[int], cpu_baseline: int | None, granted: Iterable[int] = ()) -> int:
    """Return what one workload takes, which is the largest of the `limits` that it has, may get or may return to.

    A background job that borrows takes only its `cpu_baseline`, or a limit that it was `granted` and not lent.
    """
    largest = max(limits, default=0)
    if kind is not CPU or cpu_baseline is None:
        return largest
    own = max((cpu_baseline, *granted))
    return min(largest, own)


def taken_by(members: Iterable[tuple[Numbers, Sequence[Parent]]]) -> Amount:
    """Return what workloads take together. Each comes with the pods or slices above it, the outermost first.

    The members of a pod or slice take at most its limits.
    """
    listed = list(members)
    totals = []
    for index, name in enumerate(ROOMS):
        shares = ((taken[index], limits_above(parents, name)) for taken, parents in listed)
        totals.append(taken_together(shares))
    return amount(totals)


def amount(numbers: Numbers) -> Amount:
    """Convert plain numbers into an amount."""
    return amount_of(dict(zip(ROOMS, numbers, strict=True)))


def limits_above(parents: Sequence[Parent] | None, name: str) -> Parents:
    """Return the id and one kind of limit of each pod, unit or slice above a container."""
    return [(parent.id, parent.limits.number(name)) for parent in parents] if parents else ()
