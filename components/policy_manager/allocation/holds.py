"""The holds that yield to running workloads. ResourceManager says which those are. Pure.

They take no part in the allocation, so nobody is lowered or lacks anything because of them. The watcher takes
their capacity without any action. ResourceManager still counts them when it validates a raise of the chain. For
such a raise, a stopped workload gives its extra by an action, and ResourceManager ends holds for the rest.
"""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from components.policy_manager.allocation.plan import Plan
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.workload import Workload
from schemas.limits import ROOMS


class Holds(NamedTuple):
    """The holds on one resource of a node."""

    yielded: Mapping[Workload, int]
    size: int
    """What they add to the free capacity together. In a full pod, that is less than their sum."""


def holds_on(node: Node, name: str, wanted: Mapping[Plan, int], now: float) -> Holds:
    """No hold ends for a workload that does not run itself, so none yields while such a one asks for more."""
    yielded = _yielded(node, name, now)
    if not yielded or any(it.workload.stopped and limit > it.facts.limits[name] for it, limit in wanted.items()):
        return Holds({}, 0)
    whole = {one: one.holds(name, now) for one in node.workloads.values()}
    rest = {one: held - yielded.get(one, 0) for one, held in whole.items()}
    return Holds(yielded, node.shared(name, whole).total - node.shared(name, rest).total)


def _yielded(node: Node, name: str, now: float) -> dict[Workload, int]:
    """Holds yield only under a permit, and not to a manual action or a withheld limit."""
    said = node.capacity.yielding if node.capacity else None
    if not (said and node.permit and (node.permit.covers_starts or node.instant)) or any(node.waiting(name, now)):
        return {}
    stopped = (one for one in map(node.workloads.get, said) if one and one.stopped)
    return {one: it for one in stopped if (it := min(ROOMS[name].room(said[one.name]), one.holds(name, now)))}


def lowered(name: str, kept: Mapping[Plan, int], lacks: int) -> Iterator[tuple[Plan, int]]:
    """The limits of stopped workloads, if the chain's raises lack so much. The lowest priority gives first.

    `kept` has what each would keep otherwise.
    """
    for plan in sorted(kept, key=lambda plan: (plan.facts.policy.priority, plan.facts.name)):
        limit, own = plan.facts.limits[name], plan.claims[name]
        least = limit if plan.dry_run else max(own.floor, own.idle, own.kept)
        share = min(kept[plan], max(least, limit - lacks))
        lacks -= 0 if plan.dry_run else limit - share
        yield plan, share
