"""Keeps the status of each limit up to date, and notes which ones have changed.

A limit at rest costs nothing here. It is looked at again only when a rule touches it, or with a new permit.
"""

from collections.abc import Sequence
from itertools import batched
from typing import Final

from components.capacity.steps import STARTUP_WORK_S
from components.node_agent.scheduler import measuring
from components.node_agent.scheduler.look import Look
from components.node_agent.scheduler.plan import CPU, MEMORY
from components.node_agent.scheduler.readings import Source, UnreadableError
from components.node_agent.scheduler.rules import memory_rule, slack
from components.node_agent.scheduler.rules.proposals import STANDS_S
from components.node_agent.scheduler.run import Run
from components.node_agent.scheduler.status import IGNORED, STEADY, LimitId, Slack, Status
from schemas.limit_status import Condition, Rule

UPDATED_TOGETHER: Final = 16
"""The limits of this many statuses are read in one go."""
MEASURING_EACH_S: Final = 0.005
"""The slack of all limits that are not at rest is measured again after this long for each of them."""
_WITHOUT_OWN_RAISE: Final = (Condition.STEADY, Condition.PROPOSED)
"""In these conditions, the scheduler has not changed the limit itself."""


def follow_permit(look: Look) -> None:
    """Forget the limits of former members, and have all others updated at the end of this look."""
    book = look.state.statuses
    members = look.permit.members
    for limit_id in [limit_id for limit_id in book.current if limit_id[0] not in members]:
        book.remove(limit_id)
    book.outdated = dict.fromkeys((container_id, name) for container_id in members for name in (CPU, MEMORY))


def review(look: Look) -> None:
    """Choose the statuses that time or a changing usage may have outdated."""
    book = look.state.statuses
    is_measuring = look.now - book.measured_at >= MEASURING_EACH_S * len(book.active)
    if is_measuring:
        book.measured_at = look.now
    for limit_id in book.active:
        if is_measuring or book.current[limit_id].rule:
            book.outdated[limit_id] = None


def update(look: Look) -> None:
    """Update the outdated statuses. Those that need no reading are settled at once."""
    book = look.state.statuses
    to_measure = []
    for limit_id in book.outdated:
        container_id, name = limit_id
        run = look.state.runs.get(container_id)
        if run is None:
            book.put(limit_id, IGNORED)
            continue
        status = _without_slack(look, run, name)
        if status.rule or run.may_give(name):
            to_measure.append((run, name, status))
        else:
            book.put(limit_id, status)
    book.outdated = {}
    for batch in batched(to_measure, UPDATED_TOGETHER, strict=False):
        look.then(_measure_batch, batch)


def _without_slack(look: Look, run: Run, name: str) -> Status:
    """Return the present condition of a limit, and its rule."""
    bounds = run.member.range(name)
    if not (bounds.maximum or bounds.floor or bounds.has_details):
        return IGNORED
    decided = look.state.statuses.decided.get((run.id, name))
    if decided is None or look.now - decided.at >= STANDS_S:
        decided = STEADY
    is_starting = look.now < run.member.started_at + STARTUP_WORK_S
    # A proposal must not hide that the scheduler ignores a start. A late application would wait for it in vain.
    if name == CPU and bounds.maximum and is_starting and decided.condition in _WITHOUT_OWN_RAISE:
        return Status(Condition.IGNORED, Rule.STARTUP_WORK, run.member.started_at)
    return decided


def _measure_batch(look: Look, batch: Sequence[tuple[Run, str, Status]]) -> None:
    requests = [(name, run.id) for run, name, _status in batch]
    for run, name, _status in batch:
        if name == MEMORY and not run.member.memory.maximum:
            requests.append((Source.MEMORY_USAGE, run.id))
    look.readings.require(requests)

    for run, name, status in batch:
        limit_id = (run.id, name)
        measured = _measure(look, run, name)
        stated = _stated(look, limit_id, measured)
        unused_s = run.unused[name].stated_s(run.member.range(name), stated.in_force) if stated else None
        look.state.statuses.put(limit_id, status._replace(slack=stated, unused_s=unused_s))


def _measure(look: Look, run: Run, name: str) -> Slack | None:
    """Return the slack of a limit, or None if the kernel shows no such limit."""
    bounds = run.member.range(name)
    limit = look.limit(run.id, name)
    if limit is None:
        return None
    # A limit that somebody else has set may be a new baseline. So it stays until the permit knows of it.
    is_unknown = limit > (bounds.last_seen or 0) and limit != look.state.statuses.written.get((run.id, name))
    has_unknown_floor = name == MEMORY and run.member.memory_baseline is None
    is_loan = bounds.loan_above is not None  # It takes no capacity, so it has none to give.
    if is_unknown or has_unknown_floor or is_loan:
        return Slack(limit, limit, limit)
    return slack.slack_of(run.member, name, limit, _kept(look, run, name) or limit)


def _kept(look: Look, run: Run, name: str) -> int | None:
    """Return the lowest limit that a container can do with, or None if that is not known."""
    if name == CPU:
        return measuring.cpu_kept(look, run.id)
    if run.member.memory.maximum:
        # Memory that may be raised is read whenever it changes, so its meter is up to date.
        is_measured = run.total_at_reading is not None
        return memory_rule.lowest_safe_limit(run.memory) if is_measured else None
    try:
        return memory_rule.lowest_safe_limit_at_rest(look.readings.memory_usage(run.id))
    except UnreadableError:
        return None


def _stated(look: Look, limit_id: LimitId, measured: Slack | None) -> Slack | None:
    """Return the slack that the status states from now on, by rule 2 of `rules/slack.py`."""
    book = look.state.statuses
    stated = book.current.get(limit_id, STEADY).slack
    too_high_since = book.too_high_since.pop(limit_id, look.now)
    if stated is None or measured is None or stated.in_force != measured.in_force:
        return measured
    if slack.is_close(limit_id[1], stated, measured):
        return stated
    has_slack = stated.lowest_for_manual < stated.in_force
    if has_slack and slack.has_fallen(stated, measured) and look.now - too_high_since < slack.FALLS_AFTER_S:
        book.too_high_since[limit_id] = too_high_since
        return stated
    return measured
