"""Checks one container's memory. The result is a raise, a step back, or usually nothing."""

import math
from collections.abc import Sequence
from itertools import batched
from typing import Final

from components.node_agent.scheduler import measuring
from components.node_agent.scheduler.ledger import Ledger
from components.node_agent.scheduler.look import Look
from components.node_agent.scheduler.plan import MEMORY
from components.node_agent.scheduler.readings import UnreadableError
from components.node_agent.scheduler.rules import brake, by_action, memory_rule, targets
from components.node_agent.scheduler.rules.memory_rule import MemoryNeed
from components.node_agent.scheduler.run import Run
from components.node_agent.scheduler.steps import brakes
from components.node_agent.scheduler.steps.by_action import prepare_for_growth
from components.node_agent.scheduler.steps.memory_raise import raise_memory, return_margin
from components.node_agent.scheduler.writes import Change, Evidence, SetLimit
from schemas.limit_status import Rule
from schemas.proposals import Purpose

REVIEWED_TOGETHER: Final = 16
"""A review reads the memory of this many containers in one go."""


def check_memory(look: Look, run: Run) -> None:
    """Read a container's memory, and plan what follows from it."""
    try:
        need = _read_need(look, run)
    except UnreadableError:
        measuring.lose_track(look, run, MEMORY)
        return

    is_starting = run.member.raises_memory_instantly and bool(run.member.start_limit or run.member.later_limit)
    if is_starting:
        look.then(_apply_start_limit, run)
    if need:
        look.then(raise_memory, run, need, Rule.MEMORY_PEAK)
    elif is_starting or run.has_memory_raise:
        look.then(_step_back_if_unused, run)
    may_rise = run.memory.limit < (run.member.memory.maximum or 0)
    if may_rise and by_action.is_outgrown(run.memory, run.forecast):
        look.then(prepare_for_growth, run)


def _read_need(look: Look, run: Run) -> MemoryNeed | None:
    """Return the raise that a container should get now, if any."""
    meter = run.memory
    bounds = run.member.memory
    total = look.readings.memory_total(run.id)
    brakes.notice_trip(look, run, total)

    need = None
    if run.is_outdated or meter.may_have_grown(total):
        measuring.measure_memory(look, run)
        if meter.limit < (bounds.maximum or 0) and not bounds.proposes:
            band = brake.band(meter.limit) if run.brake else 0
            containers = len(look.permit.members)
            need = memory_rule.need_of(meter, run.member.factor, containers, bounds.first_raise, band)
        if need is None and run.is_outdated and run.awaited and look.now < run.awaited.until:
            need = run.awaited.need  # The action that makes room for it may have ended.
        run.is_outdated = False
    meter.last_total = total
    meter.unchanged(look.now)
    run.memory_due_at = look.now + run.memory_period_s
    if need is None and run.brake:
        return run.brake.waiting_raise
    return need


# A new run gets the limit that an earlier one has needed.


def _apply_start_limit(look: Look, run: Run) -> None:
    limit = run.memory.limit
    wanted = run.member.start_limit
    has_sized_its_heap = 2 * run.memory.used >= limit
    if has_sized_its_heap and limit < run.member.later_limit:
        wanted = run.member.later_limit
    if wanted is None or wanted in run.applied_start_limits:
        return
    run.applied_start_limits.add(wanted)
    if wanted > limit:
        look.then(raise_memory, run, MemoryNeed(wanted, limit, Evidence()), Rule.START_LIMIT)
    else:
        look.then(_lower_to_start_limit, run, limit, wanted)


def _lower_to_start_limit(look: Look, run: Run, limit: int, wanted: int) -> None:
    ledger = Ledger(look, MEMORY, Rule.START_LIMIT, only=run.id)
    # Podman 5.1 and later restart a container with the limit that the watcher has given to its last run.
    note = ledger.note(run.id)
    is_from_last_run = note is not None and note["at"] < look.permit.members[run.id].started_at
    if limit == run.member.memory_baseline or is_from_last_run:
        _lower(ledger, Change(run.id, MEMORY, limit, max(wanted, memory_rule.lowest_safe_limit(run.memory))))


# A raise that is no longer used goes back.


def review_raises(look: Look) -> None:
    """Read each container that has a memory raise, even if it sleeps. It may step back, or lack its margin."""
    raised = [run for run in look.state.runs.values() if run.has_memory_raise]
    for batch in batched(raised, REVIEWED_TOGETHER, strict=False):
        look.then(_review_batch, batch)


def _review_batch(look: Look, runs: Sequence[Run]) -> None:
    look.readings.require([*measuring.memory_requests(run.id) for run in runs])
    for run in runs:
        look.then(_review_raise, run)


def _review_raise(look: Look, run: Run) -> None:
    safe_limit = measuring.memory_kept(look, run.id)
    if safe_limit is None:
        return
    if run.has_given_margin and safe_limit > run.memory.limit:
        look.then(return_margin, run, safe_limit)
    else:
        run.has_given_margin = False
        _step_back_if_unused(look, run)


def _step_back_if_unused(look: Look, run: Run) -> None:
    bounds = run.member.memory
    after_s = bounds.restore_after_s
    if not (after_s and run.has_memory_raise):
        return
    rule = Rule.MEMORY_RETURN
    if run.id in look.state.drift.displacing and not bounds.returns_by_action:
        rule = Rule.EARLY_RETURN
        after_s = min(after_s, run.early_return.after_s(look.now))
    floor = int(run.memory_floor)
    if bounds.proposes:
        floor = max(floor, math.ceil(run.forecast.highest))
    meter = run.memory
    unused = run.unused[MEMORY]
    meter.needed_at -= unused.inherit(bounds, meter.limit)
    lower = memory_rule.step_back(meter, floor, run.member.factor, after_s, targets.usable_share(bounds))
    if bounds.returns_by_action:
        unused.count(meter.limit, meter.read_at - meter.needed_at, look.now)
    if lower is None:
        return
    change = Change(run.id, MEMORY, meter.limit, lower)
    if bounds.returns_by_action or bounds.floor is None:
        look.propose(change, Purpose.RETURN, rule)
    else:
        look.then(_step_back, change, rule)


def _step_back(look: Look, change: Change, rule: Rule) -> None:
    _lower(Ledger(look, MEMORY, rule, only=change.container_id), change)


def _lower(ledger: Ledger, change: Change) -> None:
    """Lower a limit that has not changed since it was read, but not below its floor."""
    floor = ledger.floor(change.container_id) or change.before
    change = change._replace(after=max(change.after, floor))
    if change.after >= change.before or ledger.limit(change.container_id) != change.before:
        return
    if ledger.move(change, Purpose.RETURN):
        # The container's memory was checked a moment ago, and a step back leaves it no margin to verify.
        ledger.look.writes.append(SetLimit(change, ledger.rule, Evidence()))
