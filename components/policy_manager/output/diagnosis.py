"""Collects the bottlenecks of a late workload from its plan. They are only published, and steer nothing."""

from collections import Counter
from collections.abc import Iterator
from functools import cached_property

from components.capacity.processor_sets import shared_of
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import CPU_LIMIT, WEIGHT
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.measurement.tuning import DRAIN_S
from components.policy_manager.rules.bottlenecks import BUSY_MILLICORES, new_diagnosis
from components.policy_manager.rules.permit import comes_second
from components.policy_manager.rules.plan import WorkloadPlan
from components.policy_manager.rules.ranges import Ceiling, ceiling
from components.policy_manager.rules.standing import standing_of
from components.signals.memory_floor import REPORTED_S
from components.signals.signs import DEFAULT_SIGNS
from components.signals.threads import all_threads_run
from components.wording.refusals import describe, diagnosis_of, kind_of_parent
from schemas.codec import TEXT_LENGTH_MAX
from schemas.enums import Reason
from schemas.limits import CPU, KINDS, MEMORY
from schemas.messages.diagnosis import DIAGNOSES_MAX, NAMED_MAX, Bottleneck, Detail, Diagnosis
from schemas.messages.node import Parent
from schemas.proposals import Standing
from schemas.units import MILLICORES_PER_CPU


class Survey:
    """Facts about the whole node that several diagnoses need. Each is computed at most once in a pass."""

    def __init__(self, node: Node) -> None:
        self.node = node

    @cached_property
    def throttled(self) -> list[str]:
        """The names of the running workloads that are throttled, sorted."""
        running = (workload for workload in self.node.workloads.values() if not workload.stopped)
        return sorted(
            workload.name
            for workload in running
            if workload.sample and DEFAULT_SIGNS.cpu_in(workload.sample).throttled
        )

    @cached_property
    def short_dependencies(self) -> dict[str, dict[str, str]]:
        """For each late caller, its dependencies that are short of a resource, with the evidence."""
        by_caller: dict[str, dict[str, str]] = {}
        for workload in self.node.workloads.values():
            episode = workload.record.episode
            if workload.caller and episode and episode.diagnoses and not comes_second(workload):
                by_caller.setdefault(workload.caller.name, {})[workload.name] = episode.diagnoses[0].evidence
        return by_caller

    @cached_property
    def pinned(self) -> dict[Workload, frozenset[int]]:
        """The CPUs of each workload that is pinned, and not merely kept off the isolated ones."""
        shared = self.node.capacity and shared_of(self.node.capacity)
        return {workload: cpus for workload, cpus in self.node.pinned().items() if cpus != shared}

    @cached_property
    def parents_use(self) -> Counter[str]:
        """The millicores that the members of each pod or unit use together, by the id of that parent."""
        used = Counter[str]()
        for workload in self.node.workloads.values():
            if workload.used and not workload.stopped:
                used.update({parent.id: workload.used.cpu for parent in workload.parents})
        return used


def diagnose(survey: Survey, plan: WorkloadPlan) -> tuple[Diagnosis, ...] | None:
    """Return the bottlenecks of a workload with the decisive one first, or None if the workload is in time."""
    if (episode := plan.facts.record.episode) is None:
        return None
    short = tuple(_with_other_cause(plan, diagnosis) for diagnosis in episode.diagnoses)
    was_raised_since_event = plan.facts.record.searched_at > episode.last_event_at
    if was_raised_since_event and CPU_LIMIT in plan.facts.limits and CPU_LIMIT not in episode.short:
        short += (new_diagnosis(Bottleneck.CPU_LIMIT, plan.facts.mark(CPU_LIMIT).why, CPU_LIMIT),)
    if parent := _exhausted_parent(survey, plan):
        # Under a throttled parent, processes show CPU pressure even if a processor is idle. Weight cannot help.
        short = tuple(diagnosis for diagnosis in short if diagnosis.limit != WEIGHT)
        if not any(diagnosis.limit == CPU_LIMIT for diagnosis in short):
            return (parent, *short)
    shared = (
        _shared_cpus(survey, plan) if any(diagnosis.limit in (CPU_LIMIT, WEIGHT) for diagnosis in short) else None
    )
    if episode.caller is not None:
        return _ranked(plan, short, shared) or None
    ranked = (_with_headroom(survey, plan, diagnosis) for diagnosis in _ranked(plan, short, shared))
    diagnoses = (*ranked, *_dependencies(survey, plan), *_starved_jobs(survey, plan))
    return diagnoses[:DIAGNOSES_MAX] or (_nothing_short(survey, plan),)


def _with_other_cause(plan: WorkloadPlan, diagnosis: Diagnosis) -> Diagnosis:
    """Add to a shortage of CPU on a full node that the workload may hang or poll, if its metric suggests that."""
    if diagnosis.bottleneck is not Bottleneck.CPU_LIMIT:
        return diagnosis
    standing = standing_of(plan.workload)
    takes_all = plan.facts.episode.is_saturated and plan.facts.refusal(CPU_LIMIT) is not None
    if standing is Standing.IN_DOUBT:
        detail = Detail.MAY_HANG
        text = (
            "Its metric is no better for its raise, so it may be overloaded or hung. "
            "Any neighbour that needs that CPU gets it"
        )
    elif standing is Standing.IN_TIME and takes_all:
        detail = Detail.MAY_POLL
        text = "It is in time by its own metric, so it may only poll"
    else:
        return diagnosis
    evidence = f"{diagnosis.evidence}. {text}"
    return diagnosis.model_copy(update={"evidence": evidence[:TEXT_LENGTH_MAX], "detail": detail})


def _ranked(plan: WorkloadPlan, short: tuple[Diagnosis, ...], shared: Diagnosis | None) -> tuple[Diagnosis, ...]:
    """Return the reasons why the short limits are not raised, followed by the shortages themselves.

    A weight reaches its maximum in one step, so that maximum is not listed as a cause. The cause is the neighbours
    that the workload competes with.
    """
    facts = plan.facts
    weights = [diagnosis for diagnosis in short if diagnosis.limit == WEIGHT]
    limits = [diagnosis for diagnosis in short if diagnosis.limit != WEIGHT]
    obstacles = (_obstacle(plan, diagnosis.limit or "", is_pinned=shared is not None) for diagnosis in limits)
    diagnoses = [*filter(None, obstacles), *limits]
    maximum = _obstacle(plan, WEIGHT) if weights else None
    more = f"; it has all the weight it may get: {maximum.evidence}" if maximum else ""
    # It waits behind those on its own CPUs, however busy the other neighbours are.
    rivals = [
        diagnosis.model_copy(update={"evidence": (diagnosis.evidence + more)[:TEXT_LENGTH_MAX]})
        for diagnosis in ([shared] if shared else weights)
    ]
    diagnoses = rivals + diagnoses if shared else diagnoses + rivals
    if diagnoses and facts.paused is not None:
        return (new_diagnosis(Bottleneck.PAUSED, f"automatic scaling is paused {facts.paused}"), *diagnoses)
    if diagnoses and facts.policy.observe:
        return (new_diagnosis(Bottleneck.OBSERVING, f"{facts.name} is only observed"), *diagnoses)
    return tuple(diagnoses)


def _obstacle(plan: WorkloadPlan, name: str, *, is_pinned: bool = False) -> Diagnosis | None:
    """Return why a limit that is too low is not raised, or None if nothing prevents a raise."""
    facts = plan.facts
    if name not in facts.limits:
        return None
    maximum = ceiling(facts, name, by_threads=True)
    refused = plan.workload.refusals.get(name)
    if refused is not None and refused.reason is Reason.PARENT_LIMIT:
        detail = _lowest_parent(plan.workload, name)
        return new_diagnosis(Bottleneck.PARENT_LIMIT, refused.message, name, detail=detail)
    if refused is not None and refused.reason is Reason.UNSUPPORTED and name == WEIGHT:
        return new_diagnosis(Bottleneck.MAXIMUM, refused.message, name)
    if name == CPU_LIMIT and facts.starved and not facts.service and (starvation := facts.record.starvation):
        load = Bottleneck.NEIGHBOURS if starvation.by else Bottleneck.OUTSIDE_LOAD
        return new_diagnosis(load, str(starvation), name, *starvation.by, detail=Detail.BORROWING_STOPPED)
    refusal = facts.refusal(name) if facts.limits[name] < maximum.limit else None
    is_in_set = refusal is not None and refusal.parent and kind_of_parent(refusal.parent) == "cpuset"
    if refusal and (refusal.needed or refusal.attainable <= facts.limits[name]) and not (is_pinned and is_in_set):
        return diagnosis_of(name, describe(refusal), tuple(refusal.holders), refusal.parent)
    # A stopped container that gets more memory must also reserve its CPU, so a lack of CPU can refuse that raise.
    lacked_this = refused is not None and refused.shortage is not None and refused.shortage is KINDS[name].shortage
    if refused and lacked_this and facts.limits[name] < maximum.limit:
        return new_diagnosis(Bottleneck.NODE_FULL, refused.message, name)
    return new_diagnosis(maximum.bottleneck, maximum.why, name) if _has_reached(plan, name, maximum) else None


def _with_headroom(survey: Survey, plan: WorkloadPlan, diagnosis: Diagnosis) -> Diagnosis:
    """Add a hint for a job that lacks the CPU which services keep for their peaks, as it could borrow that."""
    holders = filter(None, map(survey.node.demands.get, diagnosis.workloads or ()))
    is_ordinary_job = not (plan.facts.service or plan.facts.policy.background)
    could_borrow = is_ordinary_job and any(holder.headroom for holder in holders)
    if not (diagnosis.bottleneck is Bottleneck.NODE_FULL and diagnosis.limit == CPU_LIMIT and could_borrow):
        return diagnosis
    evidence = (
        f"{diagnosis.evidence}. Part of that is headroom, which a job may use with piriscale.class=background"
    )
    return diagnosis.model_copy(update={"evidence": evidence[:TEXT_LENGTH_MAX], "detail": Detail.IN_HEADROOM})


def _has_reached(plan: WorkloadPlan, name: str, maximum: Ceiling) -> bool:
    """Return whether a ceiling holds a workload back. A raise can reach it while the usage is still well below."""
    facts = plan.facts
    used = plan.workload.used
    if facts.limits[name] < maximum.limit:
        return False
    if any(
        diagnosis.bottleneck is Bottleneck.MEMORY_LIMIT and diagnosis.limit == name
        for diagnosis in facts.episode.diagnoses
    ):
        reading = facts.episode.reading
        kill = facts.memory_floor.kill
        killed_at_mib = kill.mib if kill and kill.at >= facts.episode.last_event_at - REPORTED_S else 0
        highest = max(killed_at_mib, used.memory if used else 0, reading.used.memory if reading else 0)
        return 100 * highest >= facts.policy.memory_percent * maximum.limit
    is_physical = name == CPU_LIMIT and maximum.bottleneck in (Bottleneck.THREADS, Bottleneck.HARDWARE)
    return not (is_physical and used) or facts.signs.near_limit(used.cpu, maximum.limit)


def _lowest_parent(workload: Workload, name: str) -> Detail:
    """Return the kind of parent that bounds a limit. A unit's `MemoryHigh=` does so without being a parent."""
    parents = [parent for parent in workload.parents if parent.limits.number(name)]
    report = workload.report
    if parents:
        return _kind_of(min(reversed(parents), key=lambda parent: parent.limits.number(name) or 0))
    return Detail.UNIT if report and report.unit and not report.unit.scaled else Detail.POD_OR_SLICE


def _kind_of(parent: Parent) -> Detail:
    return Detail.UNIT if kind_of_parent(parent.id) == "unit" else Detail.POD_OR_SLICE


def _exhausted_parent(survey: Survey, plan: WorkloadPlan) -> Diagnosis | None:
    """Return the diagnosis for a pod or unit whose members together use up its CPU limit.

    The members' own counters show no throttling in that case.
    """
    for parent in plan.workload.parents:
        used = survey.parents_use[parent.id]
        limit = parent.limits.cpu_limit
        if limit and plan.facts.episode.about_cpu and plan.facts.signs.near_limit(used, limit):
            name = parent.id.rpartition("/")[2]
            evidence = f"the containers of {name} use nearly all of its {CPU.show(limit)} CPU"
            return new_diagnosis(Bottleneck.PARENT_LIMIT, evidence, CPU_LIMIT, detail=_kind_of(parent))
    return None


def _shared_cpus(survey: Survey, plan: WorkloadPlan) -> Diagnosis | None:
    """Return the diagnosis for a workload whose CPUs are full, because others are pinned to them too."""
    if not (cpus := survey.pinned.get(plan.workload)):
        return None
    used = {
        other.name: other.used.cpu
        for other, other_cpus in survey.pinned.items()
        if other_cpus <= cpus and other.used
    }
    others = [name for name in used if name != plan.facts.name and used[name] >= BUSY_MILLICORES]
    refusal = plan.facts.refusal(CPU_LIMIT)
    if refusal and refusal.holders and refusal.parent and kind_of_parent(refusal.parent) == "cpuset":
        others = list(refusal.holders)
    elif not (others and plan.facts.signs.near_limit(sum(used.values()), len(cpus) * MILLICORES_PER_CPU)):
        return None
    others.sort(key=lambda name: -used.get(name, 0))
    noun = "CPUs" if len(cpus) > 1 else "CPU"
    where = f"{noun} {','.join(map(str, sorted(cpus)))}"
    evidence = f"it is pinned to {where}, together with {', '.join(others[:NAMED_MAX])}"
    return new_diagnosis(Bottleneck.HARDWARE, evidence, CPU_LIMIT, *others, detail=Detail.SHARED_CPUS)


def _dependencies(survey: Survey, plan: WorkloadPlan) -> Iterator[Diagnosis]:
    if short := survey.short_dependencies.get(plan.workload.name):
        evidence = "; ".join(f"{name}: {text}" for name, text in short.items())
        yield new_diagnosis(Bottleneck.DEPENDENCY, evidence, None, *short)


def _starved_jobs(survey: Survey, plan: WorkloadPlan) -> Iterator[Diagnosis]:
    """Yield the background jobs that were starved a moment ago.

    A late service may have waited for a lock that such a job held.
    """
    if not plan.facts.episode.urgent:
        return
    for job in survey.node.workloads.values():
        starvation = job.record.starvation
        if job is not plan.workload and starvation is not None and plan.facts.now - starvation.at < DRAIN_S:
            evidence = f"{job.name} is a background job that was starved, and may have held a lock: {starvation}"
            yield new_diagnosis(
                Bottleneck.NEIGHBOURS, evidence, None, job.name, *starvation.by, detail=Detail.STARVED_JOB
            )


def _nothing_short(survey: Survey, plan: WorkloadPlan) -> Diagnosis:
    """Return the diagnosis for a late workload that is short of neither CPU nor memory."""
    reading = plan.facts.episode.reading
    used = reading.used.cpu if reading else 0
    if all_threads_run(used, plan.facts.usage.cpu.busy_threads):
        return new_diagnosis(Bottleneck.THREADS, f"it uses {CPU.show(used)} CPU, and a thread can use only one")
    if wait := plan.workload.sample and plan.workload.sample.disk_wait:
        return new_diagnosis(Bottleneck.DISK, f"it {wait}", detail=Detail.IO_LIMIT if wait.limits else None)
    throttled = [name for name in survey.throttled[: NAMED_MAX + 1] if name != plan.workload.name]
    uses = f": it uses {CPU.show(used)} CPU and {MEMORY.show(reading.used.memory)}" if reading else ""
    diagnosis = new_diagnosis(Bottleneck.NONE, f"no sample shows CPU or memory short{uses}", None, *throttled)
    if unseen := plan.workload.unseen:
        return diagnosis.model_copy(update={"unseen": f"cannot see whether it {', or '.join(unseen)}"})
    return diagnosis
