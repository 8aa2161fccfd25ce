"""Handlers for the reports of other components. They only edit inputs."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from components.common.clock_steps import age_ms
from components.common.measurement.memory_forecast import reaches_limit_soon
from components.common.measurement.memory_peaks import STEADY_S
from components.common.measurement.signs import Signs, unseen_in
from components.common.pullpiri.cpu_thresholds import policy_at_risk
from components.common.pullpiri.labels import labels_of
from components.policy_manager.allocation.pinning import takes_all
from components.policy_manager.inputs.record import CPU_LIMIT, LONG_AGO, MEMORY_LIMIT, Record
from components.policy_manager.inputs.reported import Reported
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.measurement.tuning import CFS_PERIOD_S
from components.policy_manager.measurement.usage import Usage
from components.policy_manager.ownership import guessing
from components.policy_manager.ownership.accounts import valid_record
from components.policy_manager.rules import refusals, starvation
from components.policy_manager.state import State, Work
from schemas.allocation import WorkloadDemand
from schemas.codec import Cleared
from schemas.instant import PermitStatus
from schemas.limits import Limits, is_lowest_weight
from schemas.metrics import ContainerMetrics, ContainerUse
from schemas.node import ContainerReport, NodeSnapshot, StatusReply
from schemas.resources import NodeCapacity, ResourceState
from schemas.scaling import NodeLoans
from schemas.sizing import Recommendation


def on_state(state: State, reported: ResourceState, work: Work) -> None:
    """Record a workload's limits, as ResourceManager reports them."""
    key = (reported.node, reported.workload_id)
    if (workload := state.workload(*key)) is None:
        return
    node, before = state.mark_changed(workload), workload.reported
    if reported.instant and before:
        # An account that has ended must not come back, or this raise could look like a decrease from its value.
        moved = (reported.instant.by_name.keys() - before.instant.keys()) & workload.record.accounts.keys()
        if moved and (ended := moved - valid_record(workload, work.at).accounts.keys()):
            work.edit(workload, workload.record.without(ended))
    last_seen = before.state.actual or before.last_seen if before else Limits()
    workload.reported, node.state_at = Reported(reported, work.at, last_seen), work.at
    known = workload.report and workload.labels and workload.labels == reported.policy
    if not known and (before is None or before.state.policy != reported.policy):
        state.resolve_policy(workload, reported.policy)
    if reported.actual is not None and (before is None or before.state.actual is None):
        node.newest, workload.refusals, workload.started_at = workload.name, {}, work.at
    if limits := workload.limits(work.at):
        if key in state.earlier:
            earlier = state.earlier[key].record(limits, work.now, work.at)
            work.edit(workload, replace(earlier, accounts={**workload.record.accounts, **earlier.accounts}))
            work.change.converted.append(key)
        accounts = valid_record(workload, work.at).accounts
        baseline = {name: accounts[name].baseline if name in accounts else limit for name, limit in limits.items()}
        state.sizing.baseline(*key, Limits.model_validate(baseline))


def on_capacity(state: State, capacity: NodeCapacity, _work: Work) -> None:
    """Record a node's capacity."""
    if node := state.node(capacity.node):
        if node.capacity is None or node.capacity.term != capacity.term:  # a new ResourceManager knows no request
            node.repeat_permit_at = LONG_AGO
        node.capacity, node.state_at = capacity, LONG_AGO
        state.changed.add(node.name)


def on_samples(state: State, metrics: ContainerMetrics, work: Work) -> None:
    """Record the usage of containers.

    A saturation or a new estimate makes the node due for reconciling at once.
    """
    workloads = state.nodes[metrics.node].workloads if metrics.node in state.nodes else {}
    known = [workloads.get(sample.workload_id) for sample in metrics.containers]
    state.sizing.sample(
        metrics, state.settings.mode, work.now, {workload.name for workload in known if workload and workload.late}
    )
    for sample, workload in zip(metrics.containers, known, strict=True):
        if workload:
            state.sizing.classify(
                workload.node,
                workload.name,
                background=workload.policy.background,
                max_memory_factor=_max_memory_factor(state, workload),
                max_cpu_factor=_max_cpu_factor(state, workload),
            )
            _note_memory_usage(state, workload, sample, work.at)
            _note_starvation(state, workload, sample, work.at)
            _note_fast_growth(state, workload, sample, work.at)
            workload.sample, workload.sampled_at = sample, work.at
            workload.takes_all = takes_all(workload)
            if (unseen := unseen_in(sample)) is not None:
                workload.unseen = unseen
            # A throttled service is measured even before its first event, because its queue is already growing.
            may_queue = sample.cpu_throttled_percent and workload.is_service
            if workload.usage or may_queue or workload.involved:
                workload.usage = usage = workload.usage or Usage()
                late = workload.record.episode is not None
                usage.add(sample, work.at, Signs.of(workload.policy), workload.latency_ms, late=late)
                news = usage.cpu.measured or workload.uses_preallocation
                if (
                    news or (usage.cpu.saturated and _chain_raises(state, workload, work.at))
                ) and workload.involved:
                    state.mark_changed(workload)


def _chain_raises(state: State, workload: Workload, now: float) -> bool:
    """Whether a saturation can lead to an action now. Otherwise a pass would only take CPU that is short.

    A borrowing job follows the idle CPU, and a watched service is left to the watcher until that refuses a raise.
    """
    node = state.nodes[workload.node]
    if node.moves_cpu(workload):
        return refusals.in_force(node, workload, now, CPU_LIMIT) is not None
    return not (CPU_LIMIT in workload.record.accounts and workload.record.accounts[CPU_LIMIT].borrowing)


def _note_fast_growth(state: State, workload: Workload, sample: ContainerUse, now: float) -> None:
    """Note memory that will soon need a raise, so that preallocation is taken back before that raise is due."""
    before, limit = workload.sample, sample.limits.memory_limit
    if before is None or limit is None or not workload.watched:
        return
    grown, span_s = sample.usage.memory - before.usage.memory, max(now - workload.sampled_at, CFS_PERIOD_S)
    if reaches_limit_soon(sample.usage.memory, grown, span_s, limit):
        workload.fills_memory_at = now
        if any(plan.preallocated for plan in state.nodes[workload.node].demands.values()):
            state.mark_changed(workload)


def _note_memory_usage(state: State, workload: Workload, sample: ContainerUse, now: float) -> None:
    """Follow the memory usage of a workload that is watched or was raised.

    If it stays above the created limit, the workload's next start depends on a raise.
    """
    baseline = (workload.reported.state.baselines or {}).get(MEMORY_LIMIT) if workload.reported else None
    created = workload.report.created_with if workload.report else None
    # Podman 5.1 and later store our raises as the container's limits, so the baseline is the better source.
    limit = baseline.value if baseline and not baseline.manual else created.memory_limit if created else None
    in_force, floor = sample.limits.memory_limit or 0, workload.memory_floor
    if in_force and (workload.watched or in_force > (limit or in_force) or floor.rising):
        floor.add(sample, now, workload.report.heap if workload.report else None, limit)
    if limit is None or min(sample.usage.memory, in_force) <= limit:
        workload.above_created_since = None
    elif workload.above_created_since is None:
        workload.above_created_since = now
    steady = workload.above_created_since is not None and now - workload.above_created_since >= STEADY_S
    if (outgrown_mib := limit if steady else None) != workload.outgrown_mib:
        workload.outgrown_mib = outgrown_mib
        state.mark_changed(workload)


def _max_memory_factor(state: State, workload: Workload) -> float | None:
    """The multiple of its baseline to which its memory may be raised; None: no such multiple applies."""
    policy, labels, of_models = workload.policy, workload.labels, state.settings.pullpiri.max_factor
    if not workload.watched or (labels and (labels.untouchable or labels.memory_max)):
        return None
    if policy.max.memory_limit is None:
        return policy.max_memory_factor
    is_from_model = of_models and policy.max.memory_limit == int((policy.baseline.memory_limit or 0) * of_models)
    return of_models if is_from_model else None


def _max_cpu_factor(state: State, workload: Workload) -> float | None:
    """The `max_factor` from which its CPU maximum follows. A job has none: a written one would let it borrow."""
    policy, labels, factor = workload.policy, workload.labels, state.settings.pullpiri.max_factor
    if (
        not (factor and workload.watched)
        or policy.background
        or (labels and (labels.untouchable or labels.cpu_max))
    ):
        return None
    return factor if policy.max.cpu_limit == int((policy.baseline.cpu_limit or 0) * factor) else None


def _note_starvation(state: State, job: Workload, sample: ContainerUse, now: float) -> None:
    """Count the time that a job at the lowest weight waits for a CPU.

    A starved job is handled at once, because a service may be waiting for a lock that the job holds.
    """
    if not (job.policy.background and is_lowest_weight(sample.limits.cpu_shares)):
        job.lost_s = 0.0
        return
    account = job.record.accounts.get(CPU_LIMIT)
    baseline = account.baseline if account else sample.limits.cpu_limit
    job.lost_s = starvation.lost_time(job.lost_s, sample, now - job.sampled_at if job.sample else 0, baseline)
    if job.lost_s >= starvation.STARVED_S:
        state.mark_changed(job)


def _note_named_members(state: State, found: Sequence[tuple[Workload, ContainerReport]]) -> None:
    """Tell the sizing which members of a pod or model `piriscale.container` passes over."""
    named = {
        one.name: report.group or report.model for one, report in found if one.labels and one.labels.container
    }
    groups = set(filter(None, named.values()))
    for one, report in found:
        is_passed_over = (report.group or report.model) in groups and one.name not in named
        state.sizing.note_labels(one.node, one.name, are_anothers=is_passed_over)


def on_snapshot(state: State, snapshot: NodeSnapshot, work: Work) -> None:
    """Record which containers exist, follow renamed and re-created containers, and boost those that are starting.

    A container's age is computed from the snapshot's timestamp, because the node's clock may differ from ours.
    """
    state.names.take(snapshot)
    for former in reversed(snapshot.former_names or ()):
        if state.names.present(former) == snapshot.node:
            work.out += state.sizing.rename_node(former, snapshot.node)
    work.out += state.sizing.identify(snapshot)
    if snapshot.containers and (node := state.node(snapshot.node)) and node.boot_id != snapshot.boot_id:
        node.boot_id = snapshot.boot_id
        node.follow_permit()
    found = _store_reports(state, snapshot.node, snapshot.containers)
    _note_named_members(state, found)
    if node := state.nodes.get(snapshot.node):
        at_risk = policy_at_risk(
            state.settings, {one.workload_id: one.labels or {} for one in snapshot.containers}
        )
        node.policy_at_risk = at_risk or (node.policy_at_risk if snapshot.truncated else None)
        node.protected = [one for one in node.workloads.values() if one.labels and one.labels.untouchable]
    known = state.nodes[snapshot.node].workloads.values() if found else ()
    by_container = _owners(known, found)
    peaks = {
        headroom.program: headroom
        for workload in sorted(known, key=lambda one: one.record.ended_at)
        if (headroom := workload.record.headroom)
    }
    for workload, report in found:
        # A new workload inherits the headroom of an earlier workload with the same stable name and image.
        if report.running and not workload.record.container and workload.program and workload.program in peaks:
            successor = replace(workload.record, container=report.runtime_id, headroom=peaks[workload.program])
            work.edit(workload, successor)
        previous_owner, record = by_container.get(report.runtime_id, (workload, workload.record))
        if previous_owner is not workload:
            # The container was renamed. ResourceManager moves its limits to the new name, so the record follows.
            work.edit(
                workload,
                replace(
                    guessing.with_open_actions(record, previous_owner, report),
                    pending_event_id=workload.record.pending_event_id,
                ),
            )
            work.edit(
                previous_owner,
                Record(pending_event_id=record.pending_event_id)
                if previous_owner.record is record
                else previous_owner.record,
            )
        elif report.runtime_id and workload.record.container not in ("", report.runtime_id):
            work.edit(workload, workload.record.for_new_container(report.runtime_id, work.at))
        run, startup = f"start-{report.runtime_id[:12]}-{report.started_at}", workload.policy.startup
        age_s = ((snapshot.ts or 0) - report.started_at) / 1000
        ran_ms = age_ms(report.started_at, snapshot.ts) if snapshot.ts else None
        workload.running_since = LONG_AGO if ran_ms is None else work.at - ran_ms / 1000
        if startup and report.running and 0 <= age_s < startup.for_s and run != workload.record.boosted_run:
            record = valid_record(workload, work.at)
            work.edit(workload, replace(record, boosted_run=run, boost_until=work.at + startup.for_s - age_s))


def _owners(
    known: Iterable[Workload], found: list[tuple[Workload, ContainerReport]]
) -> dict[str, tuple[Workload, Record]]:
    """By container id, the workload whose record has the container's baselines, and that record.

    After a rename that could not be stored at once, both names may have a record of the same container. The former
    name counts then, because the newer record has taken the raised limits for baselines.
    """
    named = {(workload, report.runtime_id) for workload, report in found}
    present_first = sorted(known, key=lambda workload: (workload, workload.record.container) not in named)
    # Former names come last, so their entries overwrite those of the present names.
    return {one.record.container: (one, one.record) for one in present_first if one.record.container}


def on_agent_reply(state: State, reply: StatusReply, work: Work) -> None:
    """Record the agent's answer to a status request, which has the peak needs of lenders."""
    for workload, _ in _store_reports(state, reply.node, reply.containers if reply.success else ()):
        workload.peak_at = work.at


def _store_reports(
    state: State, node: str, reports: Iterable[ContainerReport]
) -> list[tuple[Workload, ContainerReport]]:
    found = [(workload, report) for report in reports if (workload := state.workload(node, report.workload_id))]
    for workload, report in found:
        before, workload.report = workload.report, report
        if before is not None and before.runtime_id != report.runtime_id:
            _forget_container(workload)
        if (labels := labels_of(state.settings, report)) != workload.labels:
            state.resolve_policy(workload, labels)
    if found:
        state.changed.add(node)
    present = {report.runtime_id: workload for workload, report in found if report.runtime_id}
    for workload in state.nodes[node].workloads.values() if present else ():
        if workload.report and present.get(workload.report.runtime_id, workload) is not workload:
            workload.report = None  # otherwise a late state would let this former name claim the container again
            _forget_container(workload)
    return found


def _forget_container(workload: Workload) -> None:
    """Forget what was measured of a container that no longer has this workload's name."""
    workload.usage, workload.sample, workload.refusals, workload.lost_s = None, None, {}, 0.0


def on_demand(state: State, retained: WorkloadDemand, work: Work) -> None:
    """Record a retained plan, so that it can be deleted if it is outdated. A new journal takes its baselines."""
    workload = state.workload(retained.node, retained.workload_id)
    if workload is not None and workload.name not in state.nodes[workload.node].demands:
        state.mark_changed(workload).demands[workload.name] = retained
        workload.has_missed |= bool(retained.missed)
        record = workload.record  # the plan also replaces the accounts that no action has made
        is_blank = all(account.cause and not record.generation for account in record.accounts.values())
        if work.now.monotonic < state.adopts_until and is_blank:
            work.edit(workload, guessing.from_plan(retained, work.at))


def on_loans(state: State, retained: NodeLoans, _work: Work) -> None:
    """Record a node's retained loans, so that they can be deleted if they have ended."""
    if (node := state.node(retained.node)) and not node.loans:
        node.loans = NodeLoans(node=node.name, loans=retained.loans, background=retained.background)
        state.changed.add(node.name)


def on_cleared(state: State, item: Cleared, work: Work) -> None:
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
        node.permit, node.instant = None, {}
    elif item.message is Recommendation:
        work.out += state.sizing.reset(item.values["node"], item.values["workload_id"])
