"""Handles the reports of other components. These handlers only edit inputs."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Final

from components.capacity.arithmetic import kept_for_host
from components.capacity.contention import needed_cpu
from components.config.pullpiri.cpu_thresholds import policy_at_risk
from components.config.pullpiri.labels import labels_of
from components.policy_manager.inputs.marks import from_demand, valid_record
from components.policy_manager.inputs.node import runs_on
from components.policy_manager.inputs.record import LONG_AGO, MEMORY_LIMIT, PolicyRecord
from components.policy_manager.inputs.reported import ReportedState
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.measurement.usage import Usage
from components.policy_manager.rules import starvation
from components.policy_manager.state import PolicyState, Work
from components.runtime.clock_steps import age_ms
from components.signals.memory_peaks import STEADY_S
from components.signals.signs import Signs, unseen_in
from schemas.codec import Cleared
from schemas.limits import Limits, is_lowest_weight
from schemas.messages.allocation import WorkloadDemand
from schemas.messages.instant import NodeLimits, PermitStatus
from schemas.messages.metrics import ContainerMetrics, ContainerUse
from schemas.messages.node import ContainerReport, NodeSnapshot
from schemas.messages.resources import NodeCapacity, ResourceState
from schemas.messages.scaling import NodeLoans
from schemas.messages.sizing import Recommendation
from schemas.units import MILLICORES_PER_CPU

WANTS_ALL_SHARE: Final = 0.9
"""A workload wants all its processors if it would use this share of them without waiting."""
TAKES_ALL_SHARE: Final = 0.75
"""It must also have really used this share of them, because any starved container seems to want them all."""


def on_state(state: PolicyState, reported: ResourceState, work: Work) -> None:
    """Record a workload's limits, as ResourceManager reports them."""
    key = (reported.node, reported.workload_id)
    if (workload := state.workload(*key)) is None:
        return
    state.mark_changed(workload)
    before = workload.reported
    last_seen = Limits()
    if before:
        last_seen = before.state.actual or before.last_seen
    workload.reported = ReportedState(reported, work.at, last_seen)
    has_these_labels = workload.report and workload.labels and workload.labels == reported.policy
    if not has_these_labels and (before is None or before.state.policy != reported.policy):
        state.resolve_policy(workload, reported.policy)
    if reported.actual is not None and (before is None or before.state.actual is None):
        workload.refusals = {}
        workload.started_at = work.at
    if limits := workload.limits(work.at):
        if key in state.earlier:
            earlier = state.earlier[key].record(limits, work.now, work.at)
            work.edit(workload, replace(earlier, marks={**workload.record.marks, **earlier.marks}))
            work.change.converted.append(key)
        state.sizing.baseline(*key, Limits.model_validate(_baselines(state, workload, limits, work.at)))


def _baselines(state: PolicyState, workload: Workload, limits: dict[str, int], now: float) -> dict[str, int]:
    if not (workload.record.marks or (workload.reported and workload.reported.off_baseline)):
        return limits
    facts = state.facts(workload, now)
    return {name: facts.baseline(name) for name in limits}


def on_capacity(state: PolicyState, capacity: NodeCapacity, _work: Work) -> None:
    """Record a node's capacity."""
    if node := state.node(capacity.node):
        if node.capacity is None or node.capacity.term != capacity.term:  # a new ResourceManager knows no request
            node.repeat_permit_at = LONG_AGO
        node.capacity = capacity
        state.sizing.nodes.note_room(node.name, capacity.grantable.less(kept_for_host(capacity)))
        state.changed.add(node.name)


def on_samples(state: PolicyState, metrics: ContainerMetrics, work: Work) -> None:
    """Record the usage of containers."""
    workloads = state.nodes[metrics.node].workloads if metrics.node in state.nodes else {}
    known = [workloads.get(sample.workload_id) for sample in metrics.containers]
    late = {workload.name for workload in known if workload and workload.late}
    state.sizing.sample(metrics, state.settings.mode, work.now, late)
    for sample, workload in zip(metrics.containers, known, strict=True):
        if workload:
            _tell_sizing(state, workload)
            _on_sample(state, workload, sample, work.at)


def _tell_sizing(state: PolicyState, workload: Workload) -> None:
    """Tell the sizing how piriscale scales a workload, because its advice depends on that."""
    state.sizing.classify(
        workload.node,
        workload.name,
        background=workload.policy.background,
        max_memory_factor=_max_memory_factor(state, workload),
        max_cpu_factor=_max_cpu_factor(state, workload),
    )
    state.sizing.note_raising(workload.node, workload.name, workload.raising, is_watched=workload.watched)


def _on_sample(state: PolicyState, workload: Workload, sample: ContainerUse, now: float) -> None:
    # These come first, because they compare the sample with the previous one.
    _note_memory_usage(state, workload, sample, now)
    _note_starvation(state, workload, sample, now)
    workload.sample = sample
    workload.sampled_at = now
    workload.takes_all = _takes_all(workload, sample)
    if (unseen := unseen_in(sample)) is not None:
        workload.unseen = unseen
    # A throttled service is measured even before its first event, because its queue is already growing.
    may_queue = sample.cpu_throttled_percent and workload.is_service
    if workload.usage or may_queue or workload.involved:
        workload.usage = workload.usage or Usage()
        workload.usage.add(sample, now, Signs.of(workload.policy))
        if workload.record.marks and workload.involved:
            state.active.add(workload.node)


def _takes_all(workload: Workload, sample: ContainerUse) -> bool:
    """Return whether a workload has filled its processors, and would still do so if it did not have to wait."""
    size = len(runs_on(workload)) * MILLICORES_PER_CPU
    used = sample.usage.cpu
    has_filled = workload.takes_all or used >= TAKES_ALL_SHARE * size > 0
    needed = needed_cpu(used, (sample.cpu_pressure_percent or 0) / 100, len(sample.runs_on))
    return has_filled and needed >= WANTS_ALL_SHARE * size


def _note_memory_usage(state: PolicyState, workload: Workload, sample: ContainerUse, now: float) -> None:
    """Follow the memory usage of a workload that is watched or was raised.

    If it stays above the created limit, the workload's next start depends on a raise.
    """
    baseline = (workload.reported.state.baselines or {}).get(MEMORY_LIMIT) if workload.reported else None
    created = workload.report.created_with if workload.report else None
    # Podman 5.1 and later store our raises as the container's limits, so the baseline is the better source.
    if baseline and not baseline.manual:
        limit: int | None = baseline.value
    else:
        limit = created.memory_limit if created else None
    in_force = sample.limits.memory_limit or 0
    floor = workload.memory_floor
    if in_force and (workload.watched or in_force > (limit or in_force) or floor.rising):
        floor.add(sample, now, workload.report.heap if workload.report else None, limit)
    if limit is None or min(sample.usage.memory, in_force) <= limit:
        workload.above_created_since = None
    elif workload.above_created_since is None:
        workload.above_created_since = now
    steady = workload.above_created_since is not None and now - workload.above_created_since >= STEADY_S
    outgrown_mib = limit if steady else None
    if outgrown_mib != workload.outgrown_mib:
        workload.outgrown_mib = outgrown_mib
        state.mark_changed(workload)


def _max_memory_factor(state: PolicyState, workload: Workload) -> float | None:
    """Return the multiple of its baseline to which a workload's memory may be raised, if one applies."""
    policy = workload.policy
    labels = workload.labels
    model_factor = state.settings.pullpiri.max_factor
    if not workload.watched or (labels and (labels.untouchable or labels.memory_max)):
        return None
    if policy.max.memory_limit is None:
        return policy.max_memory_factor
    is_from_model = model_factor and policy.max.memory_limit == int(
        (policy.baseline.memory_limit or 0) * model_factor
    )
    return model_factor if is_from_model else None


def _max_cpu_factor(state: PolicyState, workload: Workload) -> float | None:
    """Return the `max_factor` from which a workload's CPU maximum follows, if it follows from one."""
    policy = workload.policy
    labels = workload.labels
    factor = state.settings.pullpiri.max_factor
    if not (factor and workload.watched) or (labels and (labels.untouchable or labels.cpu_max)):
        return None
    if policy.background:  # the advice would write a maximum, and a written maximum lets the job borrow
        return None
    return factor if policy.max.cpu_limit == int((policy.baseline.cpu_limit or 0) * factor) else None


def _note_starvation(state: PolicyState, job: Workload, sample: ContainerUse, now: float) -> None:
    """Count the time that a job at the lowest weight waits for a CPU.

    A starved job is handled at once, because a service may be waiting for a lock that the job holds.
    """
    if not (job.policy.background and is_lowest_weight(sample.limits.cpu_shares)):
        job.lost_s = 0.0
        return
    baseline = job.baseline_cpu or sample.limits.cpu_limit
    job.lost_s = starvation.lost_time(job.lost_s, sample, now - job.sampled_at if job.sample else 0, baseline)
    if job.lost_s >= starvation.STARVED_S:
        state.mark_changed(job)


def _note_named_members(state: PolicyState, reports: Sequence[tuple[Workload, ContainerReport]]) -> None:
    """Tell the sizing which members of a pod or model `piriscale.container` passes over."""
    named = {
        workload.name: report.group or report.model
        for workload, report in reports
        if workload.labels and workload.labels.container
    }
    groups = set(filter(None, named.values()))
    for workload, report in reports:
        is_passed_over = (report.group or report.model) in groups and workload.name not in named
        state.sizing.note_labels(workload.node, workload.name, are_anothers=is_passed_over)


def on_snapshot(state: PolicyState, snapshot: NodeSnapshot, work: Work) -> None:
    """Record which containers exist, follow renamed and re-created containers, and boost starting ones."""
    state.names.take(snapshot)
    for former in reversed(snapshot.former_names or ()):
        if state.names.present(former) == snapshot.node:
            work.out += state.sizing.rename_node(former, snapshot.node)
    work.out += state.sizing.identify(snapshot)
    if snapshot.containers and (node := state.node(snapshot.node)) and node.boot_id != snapshot.boot_id:
        node.boot_id = snapshot.boot_id
        node.follow_permit()
    reports = _store_reports(state, snapshot.node, snapshot.containers)
    _note_named_members(state, reports)
    if node := state.nodes.get(snapshot.node):
        node.aliases.learn(snapshot)
        at_risk = policy_at_risk(
            state.settings, {report.workload_id: report.labels or {} for report in snapshot.containers}
        )
        node.policy_at_risk = at_risk or (node.policy_at_risk if snapshot.truncated else None)
        node.protected = [
            workload for workload in node.workloads.values() if workload.labels and workload.labels.untouchable
        ]
    known = state.nodes[snapshot.node].workloads.values() if reports else ()
    by_container = _owners(known, reports)
    peaks = {
        headroom.program: headroom
        for workload in sorted(known, key=lambda workload: workload.record.ended_at)
        if (headroom := workload.record.headroom)
    }
    for workload, report in reports:
        # A new workload inherits the headroom of an earlier workload with the same stable name and image.
        if report.running and not workload.record.container and workload.program and workload.program in peaks:
            successor = replace(workload.record, container=report.runtime_id, headroom=peaks[workload.program])
            work.edit(workload, successor)
        _follow_container(workload, report, by_container, work)
        _note_start(workload, report, snapshot.ts, work)


def _follow_container(
    workload: Workload,
    report: ContainerReport,
    by_container: Mapping[str, tuple[Workload, PolicyRecord]],
    work: Work,
) -> None:
    """Update the record of a workload whose container was renamed or re-created."""
    previous_owner, record = by_container.get(report.runtime_id, (workload, workload.record))
    if previous_owner is not workload:
        # The container was renamed. ResourceManager moves its limits to the new name, so the record follows.
        work.edit(workload, replace(record, pending_event_id=workload.record.pending_event_id))
        if previous_owner.record is record:  # otherwise the former name has just got another container's record
            work.edit(previous_owner, PolicyRecord(pending_event_id=record.pending_event_id))
    elif report.runtime_id and workload.record.container not in ("", report.runtime_id):
        work.edit(workload, workload.record.for_new_container(report.runtime_id, work.at))


def _note_start(workload: Workload, report: ContainerReport, snapshot_ms: int | None, work: Work) -> None:
    """Record when a container's run began, and begin its start-up boost.

    The container's age is computed from the snapshot's timestamp, because the node's clock may differ from ours.
    """
    ran_ms = age_ms(report.started_at, snapshot_ms) if snapshot_ms else None
    workload.running_since = LONG_AGO if ran_ms is None else work.at - ran_ms / 1000
    startup = workload.policy.startup
    run = f"start-{report.runtime_id[:12]}-{report.started_at}"
    age_s = ((snapshot_ms or 0) - report.started_at) / 1000
    if startup and report.running and 0 <= age_s < startup.for_s and run != workload.record.boosted_run:
        record = valid_record(workload, work.at)
        work.edit(workload, replace(record, boosted_run=run, boost_until=work.at + startup.for_s - age_s))


def _owners(
    known: Iterable[Workload], reports: list[tuple[Workload, ContainerReport]]
) -> dict[str, tuple[Workload, PolicyRecord]]:
    """Return, by container id, the workload whose record belongs to that container, and that record.

    After a rename that could not be stored at once, both names may have a record of the same container. The former
    name counts then, because the newer record knows nothing of its past.
    """
    named = {(workload, report.runtime_id) for workload, report in reports}
    present_first = sorted(known, key=lambda workload: (workload, workload.record.container) not in named)
    # Former names come last, so their entries overwrite those of the present names.
    return {
        workload.record.container: (workload, workload.record)
        for workload in present_first
        if workload.record.container
    }


def _store_reports(
    state: PolicyState, node: str, containers: Iterable[ContainerReport]
) -> list[tuple[Workload, ContainerReport]]:
    """Give each workload its new report, and return both."""
    reports = [
        (workload, report) for report in containers if (workload := state.workload(node, report.workload_id))
    ]
    for workload, report in reports:
        before = workload.report
        workload.report = report
        if before is not None and before.runtime_id != report.runtime_id:
            _forget_container(workload)
        if (labels := labels_of(state.settings, report)) != workload.labels:
            state.resolve_policy(workload, labels)
    if reports:
        state.changed.add(node)
    present = {report.runtime_id: workload for workload, report in reports if report.runtime_id}
    if not present:
        return reports
    for workload in state.nodes[node].workloads.values():
        if workload.report and present.get(workload.report.runtime_id, workload) is not workload:
            workload.report = None  # otherwise a late state would let this former name claim the container again
            _forget_container(workload)
    return reports


def _forget_container(workload: Workload) -> None:
    """Forget what was measured of a container that no longer has this workload's name."""
    workload.usage = None
    workload.sample = None
    workload.refusals = {}
    workload.lost_s = 0.0


def on_demand(state: PolicyState, retained: WorkloadDemand, work: Work) -> None:
    """Record a retained plan, so that it can be deleted if it is outdated. A new journal continues from it."""
    workload = state.workload(retained.node, retained.workload_id)
    if workload is not None and workload.name not in state.nodes[workload.node].demands:
        state.mark_changed(workload).demands[workload.name] = retained
        workload.has_missed |= bool(retained.missed)
        if work.now.monotonic < state.adopts_until and not workload.record.generation:
            work.edit(workload, from_demand(retained, workload.record, work.at))


def on_loans(state: PolicyState, retained: NodeLoans, _work: Work) -> None:
    """Record a node's retained loans, so that they can be deleted if they have ended."""
    if (node := state.node(retained.node)) and not node.loans:
        node.loans = NodeLoans(node=node.name, loans=retained.loans, background=retained.background)
        state.changed.add(node.name)


def on_cleared(state: PolicyState, item: Cleared, work: Work) -> None:
    """Handle the deletion of a retained message."""
    node = state.nodes.get(item.values.get("node", ""))
    if item.message is ResourceState and node and (workload := node.workloads.get(item.values["workload_id"])):
        # The record stays, because ResourceManager also remembers the limits of a container that is gone.
        workload.reported = workload.sample = workload.usage = workload.outgrown_mib = None
        state.mark_changed(workload)
    elif item.message is NodeCapacity and node is not None:
        node.capacity = None
        if not any(other.reported for other in node.workloads.values()):  # another machine may reuse the name
            state.forget(node, work, after_s=0.0)
            work.out += state.sizing.forget_node(node.name)
    elif item.message is NodeSnapshot:
        state.names.forget(item.values["node"])
    elif item.message is PermitStatus and node is not None:
        node.permit = None
        node.instant = {}
    elif item.message is NodeLimits and node is not None:
        node.limit_statuses = {}
    elif item.message is Recommendation:
        work.out += state.sizing.reset(item.values["node"], item.values["workload_id"])
