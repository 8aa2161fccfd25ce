"""What holds a late workload back, collected from the decision about it. It adds no rule of its own. Pure."""

from collections.abc import Iterator

from components.common.signs import DEFAULT_SIGNS
from components.policy_manager import tuning
from components.policy_manager.demand import ceiling
from components.policy_manager.fleet import Node
from components.policy_manager.reconcile import Plan
from components.policy_manager.record import CPU_LIMIT
from schemas.codec import TEXT_LENGTH_MAX
from schemas.diagnosis import NAMED_MAX, Bottleneck, Diagnosis
from schemas.enums import Reason
from schemas.limits import CPU
from schemas.units import MILLICORES_PER_CPU


def diagnose(node: Node, plan: Plan) -> tuple[Diagnosis, ...] | None:
    """The bottlenecks of a workload, the decisive one first; None: it is in time."""
    if (episode := plan.facts.record.episode) is None:
        return None
    short = episode.diagnoses
    if (
        plan.facts.record.searched_at > episode.heard_at
        and CPU_LIMIT not in episode.short & plan.facts.limits.keys()
    ):
        short += (_diagnosis(Bottleneck.CPU_LIMIT, plan.facts.account(CPU_LIMIT).why, CPU_LIMIT),)
    if episode.caller is not None:
        return (*_obstacles(plan, short), *short) if short else None
    found = (*short, *_dependencies(node, plan)) or (_nothing_short(node, plan),)
    return (*_obstacles(plan, short), *found)


def _obstacles(plan: Plan, short: tuple[Diagnosis, ...]) -> Iterator[Diagnosis]:
    """Why the limits that are short are not raised."""
    facts = plan.facts
    if short and facts.paused is not None:
        yield _diagnosis(Bottleneck.PAUSED, f"automatic scaling is paused {facts.paused}")
    elif short and facts.policy.observe:
        yield _diagnosis(Bottleneck.OBSERVING, f"{facts.name} is only observed")
    for name in (one.limit for one in short if one.limit and one.limit in facts.limits):
        most, refused = ceiling(facts, name), plan.workload.refusals.get(name)
        if refused is not None and refused.reason is Reason.PARENT_LIMIT:
            yield _diagnosis(Bottleneck.PARENT_LIMIT, refused.text, name)
        elif name in plan.lacks:
            yield _diagnosis(Bottleneck.NODE_FULL, plan.lacks[name], name, *plan.holders[name])
        elif facts.limits[name] >= most.limit:
            yield _diagnosis(most.bottleneck, most.why, name)


def _dependencies(node: Node, plan: Plan) -> Iterator[Diagnosis]:
    short = {
        one.name: one.record.episode.diagnoses[0].evidence
        for one in node.workloads.values()
        if one.caller is plan.workload and one.record.episode and one.record.episode.diagnoses
    }
    if short:
        evidence = "; ".join(f"{name}: {text}" for name, text in short.items())
        yield _diagnosis(Bottleneck.DEPENDENCY, evidence, None, *short)


def _nothing_short(node: Node, plan: Plan) -> Diagnosis:
    reading = plan.facts.episode.reading
    used = reading.used.cpu if reading else 0
    processors = round(used / MILLICORES_PER_CPU)
    if processors and abs(used / MILLICORES_PER_CPU - processors) < tuning.DEADBAND:
        return _diagnosis(Bottleneck.THREADS, f"it uses {CPU.show(used)} CPU, as {processors} busy thread(s) do")
    others = (one for one in node.workloads.values() if one is not plan.workload)
    throttled = sorted(one.name for one in others if one.sample and DEFAULT_SIGNS.cpu_in(one.sample).throttled)
    return _diagnosis(Bottleneck.NONE, "no sample shows CPU or memory short", None, *throttled)


def _diagnosis(bottleneck: Bottleneck, evidence: str, limit: str | None = None, *workloads: str) -> Diagnosis:
    return Diagnosis(
        bottleneck=bottleneck, evidence=evidence[:TEXT_LENGTH_MAX], limit=limit, workloads=workloads[:NAMED_MAX]
    )
