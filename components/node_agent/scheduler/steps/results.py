"""Learns what became of the writes of the last decision."""

from collections.abc import Sequence

from components.node_agent.scheduler.look import Look
from components.node_agent.scheduler.plan import MEMORY
from components.node_agent.scheduler.rules import memory_rule
from components.node_agent.scheduler.run import Run
from components.node_agent.scheduler.state import Report, SchedulerState, Step
from components.node_agent.scheduler.steps import brakes
from components.node_agent.scheduler.writes import BrakeResult, SetLimit, WriteResult
from schemas.limit_status import Condition, Rule


def steps_after(results: Sequence[WriteResult], state: SchedulerState) -> list[Step]:
    """Return the steps that must come before all others on the agenda."""
    steps: list[Step] = []
    for result in results:
        if isinstance(result, BrakeResult):
            steps.append((brakes.note_moved, (result,)))
            continue
        if result.written is not None:
            steps.append((_note_written, (result.write, result.written)))
        if not result.is_as_planned:
            # The executor has stopped here. The step decides again, and leaves this limit alone.
            checkpoint = state.return_to_checkpoint()
            checkpoint.immovable.add((result.write.change.container_id, result.write.change.name))
            steps.append(checkpoint.step)
    return steps


def _note_written(look: Look, write: SetLimit, limit: int) -> None:
    """Tell the meters of a new limit, and report it."""
    change = write.change
    report: Report = {
        "workload_id": look.permit.members[change.container_id].name,
        "runtime_id": change.container_id,
        "before": {change.name: change.before},
        "after": {change.name: limit},
    }
    # A container that a new permit has added in the middle of this look has no run yet.
    run = look.state.runs.get(change.container_id)
    if run and change.name == MEMORY:
        _note_memory_limit(look, run, write, limit)
        report["used_memory"] = run.memory.reported_usage
    elif run:
        _note_cpu_limit(look, run, write, limit)
    if write.rule is Rule.CPU_WAITING:
        look.state.cpu.relieved_at = look.now

    report.update(write.evidence)
    look.state.reports.append(report)
    look.state.statuses.written[change.container_id, change.name] = limit
    condition = Condition.RAISED if limit > change.before else Condition.LOWERED
    look.set_status(change.container_id, change.name, condition, write.rule)


def _note_memory_limit(look: Look, run: Run, write: SetLimit, limit: int) -> None:
    if write.rule is Rule.EARLY_RETURN:
        run.early_return.returned(look.now)
    if write.assumed and limit < memory_rule.lowest_safe_limit(run.memory):
        run.has_given_margin = True
    run.memory.set_limit(limit, look.now)
    run.memory_due_at = min(run.memory_due_at, look.now + run.memory_period_s)
    look.state.shortest_period_s = None
    look.state.unsettle_brake(run)


def _note_cpu_limit(look: Look, run: Run, write: SetLimit, limit: int) -> None:
    if write.shortage:
        has_real_time = run.cpu.could_outgrow(limit) and look.readings.has_real_time_threads(run.id)
        run.cpu.raised(write.shortage, limit, look.now, has_real_time=has_real_time)
        run.cpu_due_at = look.now + run.cpu.period_s
        return
    run.cpu.changed_limit(limit, look.now)
    if run.member.borrows:
        look.state.loans.written_at[run.id] = look.now
