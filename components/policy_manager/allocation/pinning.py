"""Workloads that are confined to the same processors share them like a small node. Pure.

`schemas/room.py` says what each of them takes. Those that ask for more than their baselines divide the remainder.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from components.policy_manager.allocation.allocate import Claim, allocate
from components.policy_manager.allocation.plan import Plan
from components.policy_manager.allocation.pods import demanded
from components.policy_manager.inputs.node import Node, runs_on
from components.policy_manager.inputs.record import CPU_LIMIT
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.measurement import tuning
from schemas.limits import CPU
from schemas.processor_sets import is_confined
from schemas.room import set_id
from schemas.units import MILLICORES_PER_CPU

WANTS_ALL_SHARE: Final = 0.9
TAKES_ALL_SHARE: Final = 0.75
"""It must really have used this share of its processors. Any container that is starved seems to want them all."""


def takes_all(workload: Workload) -> bool:
    """Whether a workload has filled its processors, and would still do so if it did not have to wait."""
    size, used = len(runs_on(workload)) * MILLICORES_PER_CPU, workload.used.cpu if workload.used else 0
    has_filled = workload.takes_all or used >= TAKES_ALL_SHARE * size > 0
    return has_filled and workload.needed_cpu >= WANTS_ALL_SHARE * size


def within_cpusets(node: Node, claims: Mapping[Plan, Claim]) -> dict[Plan, Claim]:
    """The claims on CPU that must be cut, so that the limits fit each set of processors.

    The plan of each such workload gets the names of those that it shares its processors with.
    """
    asking = [plan for plan, one in claims.items() if one.highest > one.baseline]
    if not (asking and (sets := node.sets())):
        return {}
    # With a margin, the jitter of a neighbour's usage would take back what the watcher has just given.
    capacity, cut = replace(demanded(node, CPU_LIMIT, list(claims)), margin_share=0), dict[Plan, Claim]()
    baselines = {one.facts.name: min(one.facts.limits[CPU_LIMIT], claims[one].idle) for one in asking}
    capacity, now = capacity.having(baselines), asking[0].facts.now
    is_moving, node_waiting = node.follows_instant_change(CPU_LIMIT, now), sorted(node.waiting(CPU_LIMIT, now))
    for cpus, part in sets.items():
        members = {one: cut.get(one, claims[one]) for one in asking if is_confined(runs_on(one.workload), cpus)}
        urgent = {one.name: one.urgent(can_wait=True) for one in members.values()}
        bounds: dict[int, dict[Plan, int]] = {}
        for plan, claim in members.items():  # a neighbour's usage may block only some of them
            inside = capacity.inside(set_id(part.processors), part.allocatable, plan.facts.name)
            taken = inside.taken
            size = part.allocatable - inside.total + sum(taken[name] for name in urgent)
            # The unused baseline of one that only keeps headroom serves a present need, but no other's headroom.
            unused = sum(baselines[name] - taken[name] for name in urgent if urgent[name] <= baselines[name])
            if (size := max(size, min(sum(urgent.values()), size + unused))) not in bounds:
                waiting = [lacks for name, lacks in node_waiting if name in taken]
                bounds[size] = _bounds(size, members, waiting, is_moving=is_moving)
            if (most := bounds[size].get(plan)) is not None and most < claim.highest:
                others = sorted(taken.keys() - {plan.facts.name}, key=lambda name: (-taken[name], name))
                cut[plan], plan.pinned_with = claim.at_most(most), tuple(others)
    return cut


def _bounds(
    size: int, members: Mapping[Plan, Claim], waiting: Sequence[int], *, is_moving: bool
) -> dict[Plan, int]:
    """The most that each member may have. Limits that fit stay as they are, unless a raise is worth an action."""
    if sum(one.highest for one in members.values()) + sum(waiting) <= size:
        return {}
    shares = allocate(size, members.values(), waiting)
    limits = {plan: plan.facts.limits[CPU_LIMIT] for plan in members}
    rises = any(shares[plan.facts.name] >= limit * (1 + tuning.DEADBAND) for plan, limit in limits.items())
    if rises or waiting or (CPU.exceeds(sum(limits.values()), max(0, size)) and not is_moving):
        # ResourceManager does not make a raise wait for the decreases in its set, so it follows them.
        free, bounds = max(0, size - sum(limits.values())), {}
        for plan, limit in limits.items():
            bounds[plan] = min(shares[plan.facts.name], limit + free)
            free -= max(0, bounds[plan] - limit)
        return bounds
    return {plan: max(limit, members[plan].baseline) for plan, limit in limits.items()}
