"""What holds a late workload back, collected from the decision about it. It steers nothing. Pure."""

from collections import Counter
from collections.abc import Iterator
from functools import cached_property

from components.common.signs import DEFAULT_SIGNS
from components.policy_manager.allocation.plan import Plan
from components.policy_manager.inputs.fleet import Node
from components.policy_manager.inputs.record import CPU_LIMIT, WEIGHT
from components.policy_manager.measurement.threads import uses_whole_processors
from components.policy_manager.measurement.tuning import DRAIN_S
from components.policy_manager.rules.demand import ceiling
from schemas.codec import TEXT_LENGTH_MAX
from schemas.diagnosis import DIAGNOSES_MAX, NAMED_MAX, STARVED_JOB, Bottleneck, Diagnosis
from schemas.enums import Reason
from schemas.limits import CPU, MEMORY


class Survey:
    """What the diagnoses of one settling ask about the whole node. Each answer is found once."""

    def __init__(self, node: Node) -> None:
        self.node = node

    @cached_property
    def throttled(self) -> list[str]:
        """The names of the running workloads that are throttled, sorted."""
        running = (one for one in self.node.workloads.values() if not one.stopped)
        return sorted(one.name for one in running if one.sample and DEFAULT_SIGNS.cpu_in(one.sample).throttled)

    @cached_property
    def short_dependencies(self) -> dict[str, dict[str, str]]:
        """By caller: each of its dependencies that is short, with the evidence."""
        found: dict[str, dict[str, str]] = {}
        for one in self.node.workloads.values():
            if one.caller and one.record.episode and one.record.episode.diagnoses:
                found.setdefault(one.caller.name, {})[one.name] = one.record.episode.diagnoses[0].evidence
        return found

    @cached_property
    def parents_use(self) -> Counter[str]:
        """The millicores that the members of each pod or unit use together, by its id."""
        used = Counter[str]()
        for one in self.node.workloads.values():
            if one.report and one.used and not one.stopped:
                used.update({parent.id: one.used.cpu for parent in one.report.parents or ()})
        return used


def diagnose(survey: Survey, plan: Plan) -> tuple[Diagnosis, ...] | None:
    """The bottlenecks of a workload, the decisive one first; None: it is in time."""
    if (episode := plan.facts.record.episode) is None:
        return None
    short = episode.diagnoses
    if (
        plan.facts.record.searched_at > episode.last_event_at
        and CPU_LIMIT not in episode.short & plan.facts.limits.keys()
    ):
        short += (_diagnosis(Bottleneck.CPU_LIMIT, plan.facts.account(CPU_LIMIT).why, CPU_LIMIT),)
    if parent := _exhausted_parent(survey, plan):
        # Tasks under a throttled parent seem to wait for a processor, though one may be idle.
        short = tuple(one for one in short if one.limit != WEIGHT)
        if not any(one.limit == CPU_LIMIT for one in short):
            return (parent, *short)
    if episode.caller is not None:
        return _ranked(plan, short) or None
    found = (*_ranked(plan, short), *_dependencies(survey, plan), *_starved_jobs(survey, plan))
    return found[:DIAGNOSES_MAX] or (_nothing_short(survey, plan),)


def _ranked(plan: Plan, short: tuple[Diagnosis, ...]) -> tuple[Diagnosis, ...]:
    """The limits that are short, after the reasons why they are not raised.

    The weight reaches its maximum in one step. So that is no cause, but those that the workload waits behind are.
    """
    facts = plan.facts
    found = [obstacle for one in short if one.limit != WEIGHT and (obstacle := _obstacle(plan, one.limit or ""))]
    for one in sorted(short, key=lambda one: one.limit == WEIGHT):
        most = _obstacle(plan, WEIGHT) if one.limit == WEIGHT else None
        evidence = f"{one.evidence}; it has all the weight it may get: {most.evidence}" if most else one.evidence
        found.append(_diagnosis(one.bottleneck, evidence, one.limit, *one.workloads))
    if short and facts.paused is not None:
        return (_diagnosis(Bottleneck.PAUSED, f"automatic scaling is paused {facts.paused}"), *found)
    if short and facts.policy.observe:
        return (_diagnosis(Bottleneck.OBSERVING, f"{facts.name} is only observed"), *found)
    return tuple(found)


def _obstacle(plan: Plan, name: str) -> Diagnosis | None:
    """Why a limit that is short is not raised."""
    facts = plan.facts
    if name not in facts.limits:
        return None
    most, refused = ceiling(facts, name), plan.workload.refusals.get(name)
    if refused is not None and refused.reason is Reason.PARENT_LIMIT:
        return _diagnosis(Bottleneck.PARENT_LIMIT, refused.text.removeprefix(f"{refused.reason}: "), name)
    if refused is not None and refused.reason is Reason.UNSUPPORTED and name == WEIGHT:
        return _diagnosis(Bottleneck.MAXIMUM, refused.text.removeprefix(f"{refused.reason}: "), name)
    search = facts.record.search
    if name == CPU_LIMIT and plan.overbooked and search and search.from_limit < search.peak_need:
        evidence = "; ".join(filter(None, (plan.lacks.get(name), plan.overbooked)))
        return _diagnosis(Bottleneck.NODE_FULL, evidence, name, *plan.holders.get(name, ()))
    if name in plan.lacks:
        return _diagnosis(Bottleneck.NODE_FULL, plan.lacks[name], name, *plan.holders[name])
    used = plan.workload.used
    physical = name == CPU_LIMIT and most.bottleneck in (Bottleneck.THREADS, Bottleneck.HARDWARE)
    if physical and used and not facts.signs.near_limit(used.cpu, most.limit):
        return None  # a search has reached that bound, but the workload has not
    return _diagnosis(most.bottleneck, most.why, name) if facts.limits[name] >= most.limit else None


def _exhausted_parent(survey: Survey, plan: Plan) -> Diagnosis | None:
    """The pod or unit whose members together use its CPU limit. Their own counters show no throttling then."""
    for parent in (plan.workload.report and plan.workload.report.parents) or ():
        used, limit = survey.parents_use[parent.id], parent.limits.cpu_limit
        if limit and plan.facts.episode.about_cpu and plan.facts.signs.near_limit(used, limit):
            name = parent.id.rpartition("/")[2]
            evidence = f"the containers of {name} use nearly all of its {CPU.show(limit)} CPU"
            return _diagnosis(Bottleneck.PARENT_LIMIT, evidence, CPU_LIMIT)
    return None


def _dependencies(survey: Survey, plan: Plan) -> Iterator[Diagnosis]:
    if short := survey.short_dependencies.get(plan.workload.name):
        evidence = "; ".join(f"{name}: {text}" for name, text in short.items())
        yield _diagnosis(Bottleneck.DEPENDENCY, evidence, None, *short)


def _starved_jobs(survey: Survey, plan: Plan) -> Iterator[Diagnosis]:
    """The background jobs that were starved a moment ago. A late service may have waited for a lock of theirs."""
    for job in survey.node.workloads.values() if plan.facts.episode.urgent else ():
        starvation = job.record.starvation
        if job is not plan.workload and starvation is not None and plan.facts.now - starvation.at < DRAIN_S:
            evidence = f"{job.name} {STARVED_JOB}: {starvation}"
            yield _diagnosis(Bottleneck.NEIGHBOURS, evidence, None, job.name, *starvation.by)


def _nothing_short(survey: Survey, plan: Plan) -> Diagnosis:
    reading = plan.facts.episode.reading
    used = reading.used.cpu if reading else 0
    if uses_whole_processors(used):
        return _diagnosis(Bottleneck.THREADS, f"it uses {CPU.show(used)} CPU, and a thread can use only one")
    throttled = [name for name in survey.throttled[: NAMED_MAX + 1] if name != plan.workload.name]
    uses = f": it uses {CPU.show(used)} CPU and {MEMORY.show(reading.used.memory)}" if reading else ""
    found = _diagnosis(Bottleneck.NONE, f"no sample shows CPU or memory short{uses}", None, *throttled)
    if unseen := plan.workload.unseen:
        return found.model_copy(update={"unseen": f"cannot see whether it {', or '.join(unseen)}"})
    return found


def _diagnosis(bottleneck: Bottleneck, evidence: str, limit: str | None = None, *workloads: str) -> Diagnosis:
    return Diagnosis(
        bottleneck=bottleneck, evidence=evidence[:TEXT_LENGTH_MAX], limit=limit, workloads=workloads[:NAMED_MAX]
    )
