"""How nodes are shared: each workload's own limits, its extra and its demand, and each node as one stack."""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final, Literal

from components.tools.overview.newest import Key
from components.tools.overview.overview import Overview
from components.tools.overview.words import listed, natural
from schemas.allocation import WorkloadDemand
from schemas.kinds import Kind
from schemas.limits import KINDS, ROOMS, Limits
from schemas.resources import NodeCapacity, ResourceState
from schemas.wording import describe, describe_actual, for_people

STACKED_MAX: Final = 24
"""So many workloads of a node have slices of their own: those with extra, then the largest."""


@dataclass(frozen=True)
class Share:
    """What a workload has and wants, in words."""

    own: str
    extra: str = "none"
    demand: str = ""
    why: str = ""
    """Why it has this demand, and why it gets less if it does."""
    brief: str = ""
    """All that differs from its own limits: "own 0.5 CPU + 0.5 extra, demand 2"; empty: nothing."""
    priority: int | None = None
    observed: bool = False


@dataclass(frozen=True)
class Slice:
    """A part of a node's CPU or memory."""

    kind: Literal["own", "extra", "other", "reserved", "free"]
    workload: str | None
    amount: int
    """Millicores or MiB."""
    text: str


def share_of(demand: WorkloadDemand | None, actual: Limits | None) -> Share:
    """Without a demand, the limits in force are the workload's own, and all that it wants."""
    if demand is None:
        return Share(describe_actual(actual), demand=describe_actual(actual))
    extras = {name: value for name, kind in ROOMS.items() if (value := kind.room(demand.extra))}
    return Share(
        describe_actual(demand.baseline, demand.demand),
        ", ".join(ROOMS[name].words(value) for name, value in extras.items()) or "none",
        describe(demand.baseline.merged(demand.demand).only({*ROOMS, *demand.demand.by_name})),
        for_people(demand.message),
        listed(*(_brief(name, demand, actual) for name in demand.baseline.merged(demand.demand).numbers)),
        demand.priority,
        demand.observe,
    )


def _brief(name: str, demand: WorkloadDemand, actual: Limits | None) -> str:
    kind, own, wanted = KINDS[name], demand.baseline.number(name), demand.demand.number(name)
    extra, held = kind.room(demand.extra), actual.number(name) if actual else None
    if own is None:
        return f"demand {kind.words(wanted)}"
    below = held is not None and held < own and not kind.same(own, held)
    if not (extra or below or wanted not in (None, own)):
        return ""
    has = f" + {kind.plain(extra)} extra" if extra else f", has {kind.plain(held)}" if below else ""
    return f"own {kind.words(own)}{has}, demand {kind.plain(wanted or own)}"


def stacks_of(overview: Overview) -> dict[str, dict[str, list[Slice]]]:
    """The slices of each node, for each kind in `ROOMS`. They add up to what the node has, with its overcommit."""
    on_node: defaultdict[str, list[ResourceState]] = defaultdict(list)
    for (node, _), state in overview.workloads.items():
        on_node[node].append(state)
    return {
        node: {name: _stack(kind, capacity, _held(overview, name, on_node[node])) for name, kind in ROOMS.items()}
        for node, capacity in overview.nodes.items()
    }


def _held(overview: Overview, name: str, states: Iterable[ResourceState]) -> dict[str, tuple[int, int]]:
    """How much of its limit in force is each workload's own, and how much is extra."""
    held = {}
    for state in states:
        key: Key = (state.node, state.workload_id)
        if limit := state.actual and state.actual.number(name):
            extra = min(limit, ROOMS[name].room(overview.demands[key].extra)) if key in overview.demands else 0
            held[state.workload_id] = (limit - extra, extra)
    return held


def _stack(kind: Kind, node: NodeCapacity, held: dict[str, tuple[int, int]]) -> list[Slice]:
    allocated, reserved, free = map(kind.room, (node.allocated, node.reserved, node.available))
    shown = sorted(held, key=lambda name: (not held[name][1], -held[name][0], name))[:STACKED_MAX]
    limits = sum(sum(held[name]) for name in shown)
    counted = min(1.0, allocated / (limits or 1))  # a pod's members count as the pod's limit at most
    slices = []
    for name in sorted(shown, key=natural):
        own, extra = held[name]
        slices += [
            Slice("own", name, round(own * counted), f"{name} {kind.plain(own)}"),
            Slice("extra", name, round(extra * counted), f"{name} +{kind.plain(extra)}"),
        ]
    other = max(0, allocated - limits)  # smaller workloads, those without a limit, and reservations
    slices += [
        Slice("other", None, other, f"others {kind.plain(other)}"),
        Slice("reserved", None, reserved, f"reserved {kind.plain(reserved)}"),
        Slice("free", None, free, f"free {kind.plain(free)}"),
    ]
    return [one for one in slices if one.amount]
