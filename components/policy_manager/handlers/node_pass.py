"""Makes one pass over a node: applies the rules, opens the actions, answers events, and publishes the plans."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from typing import Final

from components.config.settings import MonitoringSettings
from components.policy_manager.handlers import dependencies, plan_cache
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import MEMORY_LIMIT, WEIGHT, PolicyRecord
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.output.demands import demand_of, loans_of
from components.policy_manager.output.diagnosis import Survey, diagnose
from components.policy_manager.output.messages import action_of, describe_dry_run, effects_of
from components.policy_manager.output.shortages import no_room_reason, why_no_room
from components.policy_manager.rules import (
    announcements,
    conclusion,
    episodes,
    giving_up,
    leak,
    peaks,
    preallocation,
    ranges,
    startup,
    starvation,
    unused,
    weights,
)
from components.policy_manager.rules.moves import next_moves, plan_for
from components.policy_manager.rules.plan import Declined, WorkloadPlan
from components.policy_manager.state import PolicyState, Work
from components.runtime.component import Output
from schemas.codec import Cleared
from schemas.enums import CauseType, EventOutcome, Reason
from schemas.messages.allocation import WorkloadDemand
from schemas.messages.scaling import NodeLoans, ScalingAction

SILENT_REPEATS: Final = 3
"""An open episode repeats its event. It counts as ended when this many repetitions are missing."""
_RULES: Final = (
    startup.end_if_due,
    ranges.mark_floors,
    preallocation.mark_raises,
    giving_up.reconsider,
    peaks.remember,
    unused.remember,
    weights.count_healthy_time,
    leak.judge,
)
"""The rules that update a record for new samples and for the passing of time. They run in this order."""


def settle(state: PolicyState, node: Node, work: Work, *, informed: bool) -> list[WorkloadPlan]:
    """Plan each workload of a node, and open the actions: decreases first, then raises in the order of priority.

    `informed` says that all retained messages have arrived since PolicyManager connected.
    """
    dependencies.propagate(state, node, work)
    rival_names = weights.rivals(node, work.at)
    for workload in node.workloads.values():
        workload.rival = rival_names.get(workload)

    cached = state.cached_plans.pop(node.name, {})
    node_inputs = (state.pauses, node.policy_at_risk)
    cached = plan_cache.still_valid(node, cached, node_inputs) if informed else {}
    uncached = [workload for workload in node.workloads.values() if workload not in cached]
    involved = _update_involved(state, node, uncached, work)
    drafts = [plan_for(node, workload, facts) for workload, facts in involved.items()]
    drafts.sort(key=lambda plan: (_has_raise(plan), -plan.facts.policy.priority))
    plans = [_carry_out(state, node, draft, work) for draft in drafts]

    all_plans = [*plans, *cached.values()]
    _record_reasons(node, all_plans, work)
    if informed:
        cached |= plan_cache.cacheable(node, plans, node_inputs)
        if cached:
            state.cached_plans[node.name] = cached
    return all_plans


def _carry_out(state: PolicyState, node: Node, plan: WorkloadPlan, work: Work) -> WorkloadPlan:
    """Open a plan's next action, unless that has to wait. Return the plan that was followed."""
    if plan.workload.asked_at is not None and work.change.begins:
        # Several raises may have waited for the same free capacity, and an earlier one has just taken it.
        plan = plan_for(node, plan.workload, plan.facts)
    _note_answers(plan, work)
    waits = plan.awaits_node if plan.facts.record.pending_event_id else _weight_waits(node, plan)
    if not (plan.workload.actions or waits):
        _open_next_action(state, plan, work)
    return plan


def _note_answers(plan: WorkloadPlan, work: Work) -> None:
    """Record that the node is asked for room, and what it has answered.

    An answer with too little room ends an event's need. The next event asks again.
    """
    workload = plan.workload
    facts = plan.facts
    record = plan.facts.record
    if plan.awaits_node or (plan.asks and plan.moves):
        workload.asked_at = workload.asked_at or work.at
    else:
        workload.asked_at = None
    if plan.awaits_node and record.pending_event_id:
        return
    for name in plan.denied:
        if refusal := facts.refusal(name):
            workload.obstacles[name] = refusal
        # A need for memory that only an action can meet stays, because the next event may be the report of a kill.
        stays = name == MEMORY_LIMIT and not (facts.node_moves_memory or plan.dry_run)
        if facts.need(name) and not stays:
            attainable = plan.moves[name].limit if name in plan.moves and not plan.dry_run else 0
            record = record.with_marks(**{name: replace(facts.mark(name), need=attainable)})
    met = {name for name in plan.moves if facts.need(name)}
    denied = (facts.episode.denied - met) | plan.denied
    if denied != facts.episode.denied:
        record = record.with_episode(denied=denied)
    if record != facts.record:
        work.edit(workload, record)
        plan.facts = replace(facts, record=record)


def _update_involved(
    state: PolicyState, node: Node, workloads: Collection[Workload], work: Work
) -> dict[Workload, Facts]:
    """Apply the rules to each of these workloads that needs a plan, and return the facts of those."""
    involved = {}
    for workload in workloads:
        if workload.foreign:
            workload.foreign = {key: action for key, action in workload.foreign.items() if action.until > work.at}
        if workload.reported is None and workload.awaits_run(work.at):
            continue  # it holds no capacity, and its record may stay for months
        needs_plan = workload.involved or workload.has_preallocation or workload.outgrown_mib or workload.rival
        if needs_plan or MEMORY_LIMIT in node.proposals(workload):  # the node may see a peak before any event
            involved[workload] = _update_record(state, workload, work)
        workload.has_missed = workload.has_missed and (not workload.has_metric or workload.rank.is_late)
    return involved


def is_at_rest(node: Node, plans: Sequence[WorkloadPlan], now: float) -> bool:
    """Return whether only a new input can change a node's plans, so that it needs no pass each second."""
    for plan in plans:
        workload = plan.workload
        if plan.asks or workload.refusals:
            return False
        if (workload.involved or workload.outgrown_mib) and not workload.awaits_run(now):
            return False
    return not any(weights.is_starting(workload, now) for workload in node.workloads.values())


def _current_facts(state: PolicyState, workload: Workload, work: Work) -> Facts:
    """Return a workload's facts with its marks and its starvation updated. Both are stored even in a pause."""
    facts = state.facts(workload, work.at)
    record = facts.record
    if facts.policy.background or record.starvation:
        lasts = record.starvation is not None and record.starvation.lasts
        if workload.crowded_at is None or (lasts and starvation.is_crowded(facts)):
            workload.crowded_at = work.at
        record = starvation.update(replace(facts, record=record), workload.lost_s, workload.crowded_at)
    if record is facts.record and record.marks == workload.record.marks:
        return facts
    work.edit(workload, record)
    return state.facts(workload, work.at)


def _update_record(state: PolicyState, workload: Workload, work: Work) -> Facts:
    """Bring a workload's record up to date, and publish the verdicts that are due."""
    facts = _current_facts(state, workload, work)
    before = facts.record
    if before.announcement:  # It also ends during a pause.
        facts = replace(facts, record=announcements.end_if_due(facts))
    if not facts.paused:
        # A restart of MonitoringServer ends an episode without a recovery.
        if work.at - facts.episode.last_event_at >= _longest_silence_s(facts, state.settings.monitoring):
            facts = replace(facts, record=episodes.end_episode(facts))
        for rule in _RULES:
            record = rule(facts)
            if record is not facts.record:
                facts = replace(facts, record=record)
    while concluded := conclusion.conclude(facts):
        record, judged = concluded
        work.change.effects += effects_of(workload.node, facts.name, facts.record.results[0], judged, work.stamp)
        facts = replace(facts, record=record)
    if facts.record != before:
        work.edit(workload, facts.record)
    if before.growth or facts.record.growth:
        state.sizing.note_leak(workload.node, workload.name, leak.course_of(facts).leak)
    return facts


def _longest_silence_s(facts: Facts, monitoring: MonitoringSettings) -> float:
    """Return how long an open episode may go without an event."""
    # After a change of limits, the next event waits for a window of samples, however slow they are.
    interval_s = facts.episode.reading.interval_s if facts.episode.reading else 0
    return SILENT_REPEATS * monitoring.repeat_s + monitoring.window * interval_s


def _record_reasons(node: Node, plans: Sequence[WorkloadPlan], work: Work) -> None:
    """Diagnose each workload's bottlenecks, and add the diagnoses to the outcomes of this commit."""
    by_workload = {}
    survey = Survey(node)
    for plan in plans:
        plan.workload.diagnoses = by_workload[plan.facts.name] = diagnose(survey, plan)
    work.change.outcomes = [
        outcome.model_copy(update={"diagnoses": by_workload.get(outcome.workload_id)})
        for outcome in work.change.outcomes
    ]


def _weight_waits(node: Node, plan: WorkloadPlan) -> bool:
    """Return whether a raise of only the weight waits for that of another workload.

    Weights that no event has asked for are raised one after the other, because each call takes a processor.
    """
    if next_moves(plan).keys() != {WEIGHT} or not _has_raise(plan):
        return False
    ahead = (other for other in node.workloads.values() if other.priority >= plan.workload.priority)
    actions = (*other.actions.values() for other in ahead)
    return any((action.target.cpu_shares or 0) > (action.replaced.cpu_shares or 0) for action in actions)


def _has_raise(plan: WorkloadPlan) -> bool:
    return any(move.limit > plan.facts.limits[name] for name, move in next_moves(plan).items())


def _open_next_action(state: PolicyState, plan: WorkloadPlan, work: Work) -> None:
    """Open a workload's next action. A pending event gets a raise, or an outcome that says why there is none."""
    facts = plan.facts
    record = plan.facts.record
    moves = next_moves(plan)
    answered_event_id = record.pending_event_id if _has_raise(plan) else None
    action = None
    if moves:
        action = action_of(state.nodes[plan.workload.node], plan, moves, answered_event_id, work.stamp())
    if plan.dry_run:
        action, record = _without_repeated_dry_run(action, record)
    if action is not None:
        record = record.with_marks(**{name: facts.mark(name) for name in moves})
        work.begin(plan.workload, action)
        work.decisions.append(_decision(plan, action, answered_event_id))
    if record.pending_event_id is not None and (answered_event_id or action is None):
        if action is None or plan.dry_run:
            _refuse(state, plan, action, work)
        record = replace(record, pending_event_id=None)
    if record != facts.record:
        work.edit(plan.workload, record)


def _without_repeated_dry_run(
    action: ScalingAction | None, record: PolicyRecord
) -> tuple[ScalingAction | None, PolicyRecord]:
    """Drop a dry run whose target was proposed before, and return the record that remembers the last target."""
    if action is None:
        return None, record if record.episode else replace(record, proposed={})
    if action.target.numbers == record.proposed:
        return None, record
    return action, replace(record, proposed=action.target.numbers)


def _decision(plan: WorkloadPlan, action: ScalingAction, answered_event_id: str | None) -> str:
    """Return the label under which Prometheus counts an action.

    SCALE answers an event in full, and PART answers it with less than was needed. REST is a raise that answers no
    event, such as one that the node has proposed.
    """
    episode = plan.facts.record.episode
    if action.cause.preallocation:
        return "PREALLOCATE"
    if action.cause.type is CauseType.PERF:
        if not answered_event_id:
            return "REST"
        return "PART" if plan.denied else "SCALE"
    undoes = action.cause.type is CauseType.RESTORE and episode is not None and episode.given_up
    return "UNDO" if undoes and action.cause.for_workload is None else action.cause.type


def _refuse(state: PolicyState, plan: WorkloadPlan, dry_run: ScalingAction | None, work: Work) -> None:
    """Answer an event that gets no raise now."""
    workload = plan.workload
    why = _why_no_raise(state.nodes[plan.workload.node], plan, dry_run)
    codes = {"observed": plan.facts.policy.observe or None, "shortage": why.shortage}
    event_id = plan.facts.record.pending_event_id or ""
    decided = state.decided(event_id)
    earlier_wire = decided.wire if decided else None
    wire = next((event.wire for event in work.change.events if event.event_id == event_id), earlier_wire)
    identity = {"event_id": event_id, "node": workload.node, "workload_id": workload.name, "wire": wire}
    work.answer(identity | codes, why.outcome, why.reason, why.text)


def _why_no_raise(node: Node, plan: WorkloadPlan, dry_run: ScalingAction | None) -> Declined:
    lacks = {name: why_no_room(node, plan.facts, name, plan.asks[name].limit) for name in sorted(plan.denied)}
    if plan.facts.policy.observe:
        why_not = "; ".join([f"{plan.facts.name} is only observed", *lacks.values()])
        return Declined(describe_dry_run(dry_run) if dry_run else why_not, Reason.PAUSED)
    if lacks:
        reason = no_room_reason(plan.facts, next(iter(lacks)))
        return Declined("; ".join(lacks.values()), reason, EventOutcome.REJECTED)
    asked = (why for name, why in plan.declined.items() if plan.facts.need(name) or plan.facts.mark(name).lent_to)
    return next(asked, Declined("it has what it asks for by now"))


def retained(node: Node, plans: Sequence[WorkloadPlan], now_ms: int) -> Iterator[Output]:
    """Yield the retained messages that have changed with a node's plans.

    Call this after the actions have been stored.
    """
    demands = {}
    new_plans = [plan for plan in plans if not plan.is_published]
    for plan in plans:
        before = node.demands.get(plan.facts.name)
        demand = before if plan.is_published else demand_of(node, plan, before)
        plan.is_published = True
        if demand:
            demands[plan.facts.name] = demand
            if demand is not before and demand != before:
                yield demand
    for name in sorted(node.demands.keys() - demands.keys()):
        yield Cleared(WorkloadDemand, {"node": node.name, "workload_id": name})
    lent = loans_of(new_plans, node.loans.loans if node.loans else (), now_ms)
    borrowers = tuple(sorted(plan.facts.name for plan in plans if plan.facts.yields and plan.facts.may_borrow))
    loans = None
    if lent or borrowers:
        loans = NodeLoans(node=node.name, loans=lent, background=borrowers or None)
    if loans != node.loans:
        yield loans or Cleared(NodeLoans, {"node": node.name})
    node.demands = demands
    node.loans = loans
