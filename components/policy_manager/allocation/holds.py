"""Capacity that is held for stopped workloads, but that running ones may take. ResourceManager names it. Pure.

They take no part in the allocation, so nobody is lowered or lacks anything because of them. The watcher takes
their capacity without any action, and ResourceManager grants their CPU to a raise that sets `keeps_room`. For a
raise of memory, a stopped workload gives its extra by an action. For the rest of that raise, and for
preallocation, ResourceManager ends holds.
"""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from components.policy_manager.allocation.plan import Plan
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.workload import Workload


class Holds(NamedTuple):
    """The holds on one resource of a node."""

    yielded: Mapping[Workload, int]
    size: int
    """What they add to the free capacity together. In a full pod, that is less than their sum."""


def holds_on(node: Node, name: str, free: int, wanted: Mapping[Plan, int], now: float) -> tuple[int, Holds]:
    """The free capacity for a plan, and the holds within it. `free` is that of the running workloads.

    A stopped workload cannot take another's hold. So no hold yields while a stopped workload asks for more.
    """
    if not (yielded := node.yielded(name, now)):
        return free, Holds({}, 0)
    unallocated = node.unallocated(name, now)
    if any(plan.workload.stopped and limit > plan.facts.limits[name] for plan, limit in wanted.items()):
        return unallocated, Holds({}, 0)
    return free, Holds(yielded, free - unallocated)


def lowered(name: str, kept: Mapping[Plan, int], lacks: int) -> Iterator[tuple[Plan, int]]:
    """The limits to which stopped workloads are lowered to free `lacks`. The lowest priority gives first.

    `kept` has what each would keep otherwise.
    """
    for plan in sorted(kept, key=lambda plan: (plan.facts.policy.priority, plan.facts.name)):
        limit, own = plan.facts.limits[name], plan.claims[name]
        least = limit if plan.dry_run else max(own.floor, own.idle, own.kept)
        share = min(kept[plan], max(least, limit - lacks))
        lacks -= 0 if plan.dry_run else limit - share
        yield plan, share
