"""Writes a `NodePermit` in the form in which the watcher gets it. `NodePermit.from_plan` reads that form."""

from collections.abc import Callable
from typing import Any, cast

from components.node_agent.scheduler.permit import ContainerPermit, LimitRange, NodePermit
from components.node_agent.scheduler.plan import CPU, MEMORY, Amounts, Member, Plan, Range


def stored_plan(permit: NodePermit, members: dict[str, Member], grantable: Amounts) -> Plan:
    """Return the stored form of a permit, whose `members` are in that form already."""
    plan = Plan(
        ceiling={CPU: permit.cpu_ceiling, MEMORY: permit.memory_ceiling},
        grantable=grantable,
        kept_for_host=permit.kept_for_host,
        host_margin=permit.host_margin,
        members=members,
    )
    optional = _that_are_set(
        for_peaks=permit.for_peaks, for_queues=permit.for_queues, usable_in_sets=permit.usable_in_sets
    )
    if permit.usable_cpu or permit.long_waiting_share < 1:
        optional.update(usable_cpu=permit.usable_cpu, long_waiting_share=permit.long_waiting_share)
    return cast("Plan", plan | optional)


def stored_member(member: ContainerPermit) -> Member:
    """Return the stored form of one member."""
    stored = Member(
        name=member.name,
        place=member.place,
        limits=_amounts(member, lambda bounds: bounds.last_seen),
        parents=_parents(member),
        counts_up_to=_amounts(member, lambda bounds: bounds.loan_above),
        most=_amounts(member, lambda bounds: bounds.maximum),
        least=_amounts(member, lambda bounds: bounds.floor),
        owed=_amounts(member, lambda bounds: bounds.pending or None),
        base=member.memory_baseline,
        restore_after_s=member.memory.restore_after_s,
        priority=member.priority,
        factor=member.factor,
        ended=member.has_ended,
        started_at=member.started_at,
    )
    if member.passes is not None:
        stored["passes"] = list(member.passes)
    optional = _that_are_set(
        sets=dict(member.sets),
        processors=sorted(member.processors),
        unlimited=_amounts(member, lambda bounds: bounds.unlimited_at),
        ranges={name: _range(member, name) for name in (CPU, MEMORY) if member.range(name).has_details},
        protected=member.gets_relief,
        observed=member.is_observed,
        cpu_role=member.cpu_role,
        standing=member.standing,
        most_borrowed=member.max_borrowed,
        start_limit=member.start_limit,
        later_limit=member.later_limit,
        ran_out=member.ran_out,
    )
    return cast("Member", stored | optional)


def _range(member: ContainerPermit, name: str) -> Range:
    bounds = member.range(name)
    details = _that_are_set(
        restore_after_s=bounds.restore_after_s if name == CPU else None,  # For memory, the member has this field.
        rest=bounds.target,
        at_least=bounds.first_raise,
        short_percent=bounds.short_percent,
        peak=bounds.peak,
        need=bounds.need,
        need_kind=bounds.need_kind,
        announced=bounds.announced,
        lowest=bounds.lowest,
        lowest_for=bounds.lowest_for,
        proposes=bounds.proposes,
        returns_by_action=bounds.returns_by_action,
        unused_s=bounds.unused_s,
        unused_limit=bounds.unused_limit,
    )
    return cast("Range", details)


def _amounts(member: ContainerPermit, value_of: Callable[[LimitRange], int | None]) -> Amounts:
    values = {CPU: value_of(member.cpu), MEMORY: value_of(member.memory)}
    return {name: value for name, value in values.items() if value is not None}


def _parents(member: ContainerPermit) -> dict[str, Amounts]:
    parents: dict[str, Amounts] = {}
    for name in (CPU, MEMORY):
        for parent, limit in member.range(name).parents:
            limits = parents.setdefault(parent, {})
            if limit is not None:
                limits[name] = limit
    return parents


def _that_are_set(**fields: Any) -> dict[str, Any]:
    """Return the optional fields that have a value. Most are absent, which keeps a large plan short."""
    return {key: value for key, value in fields.items() if value}
