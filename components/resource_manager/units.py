"""A limit that the owner changes in a container's systemd unit replaces the desired one."""

from components.resource_manager.ending import cancel_open_work, release_limits
from components.resource_manager.records import WorkloadRecord, replace
from components.resource_manager.unit_of_work import UnitOfWork
from schemas.limits import KINDS, ROOMS
from schemas.node import ContainerReport
from schemas.wording import override_remedy


def release_edited(work: UnitOfWork, record: WorkloadRecord, container: ContainerReport) -> WorkloadRecord:
    """Remember what the unit's files state, and forget the desired limits for which that has changed."""
    unit, before = container.unit, record.unit_limits
    stated = {name: text for name, text in unit.stated.items() if name in KINDS} if unit else {}
    if unit is None or stated.items() <= before.items():
        return record
    record = replace(record, unit_limits={**before, **stated})
    edited = [name for name, now in stated.items() if before.get(name, now) != now]
    dropped = record.desired_limits.only([name for name in edited if not _below_ceiling(record, container, name)])
    if not edited or (dropped.empty and not override_remedy(unit, record.desired)):
        return work.save(record)
    changes = (f"{stated[name] or f'no {name}'} (before: {before[name] or 'none'})" for name in edited)
    text = f"{unit.name} now states {', '.join(changes)}"
    if not dropped.empty:
        text += f". The desired limits ({dropped}) were dropped; scale it again if you need them"
        record = release_limits(work, cancel_open_work(work, record, text), frozenset(dropped.by_name))
    if remedy := override_remedy(unit, record.desired):
        text = f"{text}. But {remedy}"[:4096]
    work.notice(*record.key, text)
    return work.save(replace(record, message=text, unlimited=record.unlimited - set(dropped.by_name)))


def _below_ceiling(record: WorkloadRecord, container: ContainerReport, name: str) -> bool:
    """Whether the unit's limit is only a ceiling above the container's own, and the desired one fits below."""
    if container.unit is None or container.unit.scaled or name not in ROOMS:
        return False
    desired = record.desired_limits.only([name])
    fits = all(desired.at_most(parent.limits).only([name]) == desired for parent in container.parents or ())
    return fits and record.created_with is not None and record.created_with.number(name) is not None
