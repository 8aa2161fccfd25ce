"""A service that is saturated before its first answer searches as any other. What that takes is no headroom. Pure.

Such a start is a boost without a size, so `Record.boost_until` has the end of both.
"""

from dataclasses import replace

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, LONG_AGO, Record
from components.policy_manager.measurement import tuning
from schemas.performance import START_MAX_S, PerfDegraded, PerfEvent, PerfRecovered


def after_event(facts: Facts, record: Record, event: PerfEvent) -> Record:
    """The record with the start's end after an event. Only the application's own metric brings it nearer."""
    if event.workload_id != facts.name:
        return record
    answered = not event.indicators or any(one.is_app_metric for one in event.indicators)
    if facts.policy.startup is not None:
        return replace(record, boost_until=LONG_AGO) if answered and isinstance(event, PerfRecovered) else record
    if isinstance(event, PerfDegraded) and event.starting:
        return record if facts.starting else replace(record, boost_until=facts.now + START_MAX_S)
    forgotten_at = facts.now + 2 * tuning.SETTLED_S  # the need is the higher of two means
    return replace(record, boost_until=min(record.boost_until, forgotten_at)) if answered else record


def end_if_due(facts: Facts) -> Record:
    """The record after its start. It keeps what it needs now, and no spare."""
    if facts.starting or facts.record.boost_until == LONG_AGO:
        return facts.record
    record = replace(facts.record, boost_until=LONG_AGO)
    if facts.policy.startup is not None or CPU_LIMIT not in record.accounts:
        return record
    account = replace(facts.account(CPU_LIMIT), with_spare=0, why="its start is over")
    return replace(record.with_accounts(cpu_limit=account), useless_until=facts.now)
