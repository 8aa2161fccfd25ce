"""Why a workload gets less than it asks for, in words. It steers nothing. Pure."""

import math
from collections.abc import Mapping

from components.policy_manager.allocation.plan import Plan
from components.policy_manager.allocation.shares import Claim
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import CPU_LIMIT
from components.policy_manager.inputs.workload import Workload
from schemas.capacity import overcommit_for
from schemas.kinds import Kind
from schemas.limits import CPU, ROOMS
from schemas.room import HOLDERS_NAMED


def note_lacks(
    node: Node,
    name: str,
    wanted: Mapping[Plan, int],
    shares: Mapping[str, int],
    capacity: int,
    now: float,
    *,
    yielded: Mapping[Workload, int],
) -> None:
    """Note who lacks a resource, and who holds it. The first words are those of ResourceManager's refusals."""
    if name == CPU_LIMIT:
        _note_overbooking(node, wanted, capacity)
    lacking = [
        plan
        for plan in wanted
        if shares[plan.facts.name] < min(wanted[plan], _needed(plan, name, plan.claims[name]))
    ]
    if not lacking:
        return
    kind, claims = ROOMS[name], [plan.claims[name] for plan in wanted]
    limited = {
        one.name: shares.get(one.name) or one.allocated(name, now) - yielded.get(one, 0)
        for one in node.workloads.values()
    }
    allocated = limited | _usage_without_limit(node, name, limited)
    largest = sorted(filter(allocated.get, allocated), key=lambda who: (-allocated[who], who))[: HOLDERS_NAMED + 1]
    exceeded = node.capacity is not None and sum(limited.values()) > kind.room(node.capacity.grantable)
    headroom = any(min(shares[one.name], one.peak) > _present(one) for one in claims)
    for plan in lacking:
        holders = tuple(who for who in largest if who != plan.facts.name)[:HOLDERS_NAMED]
        more = plan.demands[name].limit - shares[plan.facts.name]
        text = f"needs {kind.show(more)} {kind.lack}, node {node.name} is full"
        if holders:
            notes = {who: " (does not run)" * node.workloads[who].stopped for who in holders}
            named = (f"{who} {kind.show(allocated[who])}{notes[who]}" for who in holders)
            text += f". Held by {', '.join(named)}"
        if node.capacity and node.kept_for_host(name):
            text += f". The host uses {kind.show(node.capacity.host_usage or 0)} outside the containers"
        could_borrow = headroom and not (exceeded or plan.facts.service or plan.facts.policy.background)
        plan.fits_in_headroom |= could_borrow
        plan.lacks[name] = text + _remedy(kind, exceeded=exceeded, could_borrow=could_borrow)
        plan.holders[name] = holders


def note_pinned_lacks(whole: Mapping[Plan, Claim], cut: Mapping[Plan, Claim]) -> None:
    """Note who lacks CPU because its claim was `cut` to its share of a cpuset."""
    for plan, claim in whole.items():
        if cut[plan].highest < _needed(plan, CPU_LIMIT, claim):
            more = plan.demands[CPU_LIMIT].limit - cut[plan].highest
            plan.holders[CPU_LIMIT] = plan.pinned_with[:HOLDERS_NAMED]
            others = ", ".join(plan.holders[CPU_LIMIT])
            plan.lacks[CPU_LIMIT] = f"needs {CPU.show(more)} {CPU.lack}, but shares its cpuset with {others}"


def _usage_without_limit(node: Node, name: str, limited: Mapping[str, int]) -> dict[str, int]:
    """The usage of the containers that have no limit, if ResourceManager counts it as allocated."""
    if node.unexplained.get(name, 0) <= 0 and not ROOMS[name].room(node.unlimited_usage):
        return {}
    unlimited = (one for one in node.workloads.values() if not (limited[one.name] or one.stopped))
    return {one.name: ROOMS[name].room(one.used) for one in unlimited if one.used}


def _remedy(kind: Kind, *, exceeded: bool, could_borrow: bool) -> str:
    """`exceeded`: the limits add up to more than the node has."""
    if exceeded:
        setting = f"[resource_manager] overcommit = {{ {kind.part} = 2.0 }}"
        return f". Their limits exceed the node; allow that with {setting}"
    return (
        ". Part of that is headroom, which a job may use with piriscale.class=background" if could_borrow else ""
    )


def _present(claim: Claim) -> int:
    return max(claim.baseline, claim.use, claim.search, claim.need)


def _needed(plan: Plan, name: str, claim: Claim) -> int:
    """The limit below which a workload counts as lacking capacity.

    For a service that is its usage and its search, but not its headroom. A lender lacks what it has lent.
    """
    if claim.peak:
        return max(claim.baseline, claim.use, claim.search)
    return max(_present(claim), plan.facts.account(name).need)


def _note_overbooking(node: Node, wanted: Mapping[Plan, int], capacity: int) -> None:
    """If the peak needs of the services do not fit together, note the overcommit at which they would."""
    peaks = {plan: min(plan.facts.peak_need, plan.claims[CPU_LIMIT].peak) for plan in wanted}
    asked = sum(max(peak, plan.claims[CPU_LIMIT].idle) for plan, peak in peaks.items())
    services = sorted(filter(peaks.get, peaks), key=lambda plan: (-peaks[plan], plan.facts.name))
    if len(services) < 2 or asked <= capacity or node.capacity is None:
        return
    factor = math.ceil(2 * overcommit_for(CPU, node.capacity, node.capacity.grantable.cpu + asked - capacity)) / 2
    named = ", ".join(f"{plan.facts.name} {CPU.show(peaks[plan])}" for plan in services[:HOLDERS_NAMED])
    text = (
        f"the peaks of the services do not fit together on {node.name}: {named}. "
        f"If they come at different times, set [resource_manager] overcommit = {{ cpu = {factor} }}"
    )
    for plan in services:
        plan.overbooked, plan.overcommit = text, factor
