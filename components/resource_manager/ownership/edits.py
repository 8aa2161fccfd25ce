"""Follows the limits that an owner changes in a unit, in a pod, in an option, or with `podman update`."""

from collections.abc import Iterable, Iterator

from components.resource_manager import baselines
from components.resource_manager.completion import cancel_open_work, release_limits
from components.resource_manager.records import NO_START, WorkloadRecord, replace
from components.resource_manager.store.unit_of_work import UnitOfWork
from components.wording.limits import describe_removal, override_remedy
from schemas.limits import KINDS, ROOMS, Limits
from schemas.messages.node import ContainerReport, Parent, UnitReport

type Edits = Iterator[tuple[str, str]]
"""Each changed limit's name, and the change in words."""


def follow_updates(work: UnitOfWork, record: WorkloadRecord, in_force: Limits) -> WorkloadRecord:
    """Take a change of a limit that piriscale does not manage as its owner's edit.

    Podman reports no event for every such change. So `in_force` must not have a value that piriscale wrote without
    desiring it. A ledger that is an old copy may not know what was desired, so it only assumes the edit.
    """
    desired = record.desired_limits.by_name
    present = in_force.numbers
    edited = set()
    for name, baseline in (record.baselines or {}).items():
        if name in desired:
            continue
        expected = record.left_in_force.get(name, baseline.value)
        if name not in present or not KINDS[name].same(expected, present[name]):
            edited.add(name)
    if not edited:
        return record
    record = baselines.without(record, edited)
    assumed = work.ledger.replaces_lost
    return baselines.set_by_owner(record, in_force.only(edited), work.now.epoch_ms, assumed=assumed)


def follow_removals(work: UnitOfWork, record: WorkloadRecord, container: ContainerReport) -> WorkloadRecord:
    """Note the limits that have vanished from a running container. A desired one is drift instead."""
    if not container.running or record.start != (container.runtime_id, container.started_at):
        return replace(record, removed=None) if record.removed else record
    if container.actual is None:
        return record
    lacking = set(ROOMS).difference(container.actual.by_name, record.desired_limits.by_name)
    lost = record.in_force.only(lacking.intersection(record.baselines or ()))
    if not lost.empty:
        work.notice(*record.key, describe_removal(lost))
    removed = (record.removed or Limits()).only(lacking).merged(lost)
    kept = None if removed.empty else removed
    return record if kept == record.removed else replace(record, removed=kept)


def follow_increases(work: UnitOfWork, record: WorkloadRecord) -> WorkloadRecord:
    """Take an increase of a limit that only automatic scaling has set as its owner's edit, and release that limit.

    The caller makes sure that nothing is writing the container's limits.
    """
    is_known = record.confirmed_generation and record.confirmed_start[0] in (record.runtime_id, NO_START[0])
    if not is_known or not record.actual_known:
        return record
    # A ledger that replaces a lost one does not know all its raises.
    if work.ledger.replaces_lost or record.key in work.ledger.active:
        return record
    unreported = work.live.unreported.get(record.key) or ()
    names = frozenset(name for name in record.mismatched if _is_owners_increase(record, name, unreported))
    if not names:
        return record
    increased = record.in_force.only(names)
    text = f"its owner has set {increased}, which is its baseline now"
    work.notice(*record.key, f"{text} (piriscale had set {record.desired_limits.only(names)})")
    return release_limits(work, baselines.set_by_owner(record, increased, work.now.epoch_ms), names)


def _is_owners_increase(record: WorkloadRecord, name: str, unreported: Iterable[Limits]) -> bool:
    """Return whether a limit is above its baseline and its desired value, and is no earlier value of our own."""
    baseline = (record.baselines or {}).get(name)
    present = record.in_force.number(name)
    if baseline is None or baseline.manual or present is None or name in (record.unrecorded or Limits()).by_name:
        return False
    kind = KINDS[name]
    created = (record.created_with or Limits()).number(name)
    if record.confirmed_start != record.start and created and kind.same(created, present):
        return False  # A start brings back the created limit, which its owner may have lowered since.
    must_exceed = [baseline.value, record.desired_limits.number(name)]
    synchronized = (record.synchronized or Limits()).number(name)
    if record.confirmed_start != record.start or record.confirmed_generation < record.generation:
        # A start applies what Podman has stored, which may be any earlier desired value.
        must_exceed += [synchronized, (record.highest_desired or Limits()).number(name)]
    else:
        # Podman or systemd may not have heard of an instant decrease yet, and may have written its value again.
        earlier = [synchronized, *(limits.number(name) for limits in unreported)]
        if any(value and kind.same(value, present) for value in earlier):
            return False
    return all(kind.exceeds(present, value) for value in must_exceed if value)


def release_edited(work: UnitOfWork, record: WorkloadRecord, container: ContainerReport) -> WorkloadRecord:
    """Drop the desired limits that the owner has edited. Returns the record with the unit's present settings."""
    unit = container.unit
    if record.managed:
        all_edits = (
            *_of_parents(record, container),
            *_of_options(record, container),
            *_of_unit(record, container),
        )
        if edits := {name: text for name, text in all_edits if name in record.desired_limits.by_name}:
            record = _release(work, record, edits, unit)
        if unit is not None:
            _report_unseen_edits(work, record, unit)
    if unit is not None:
        known = {name: text for name, text in unit.stated.items() if name in KINDS}
        record = replace(record, unit_limits=record.unit_limits | known)
    return record if container.options is None else replace(record, options=container.options)


def _release(
    work: UnitOfWork, record: WorkloadRecord, edits: dict[str, str], unit: UnitReport | None
) -> WorkloadRecord:
    text = (
        f"{'; '.join(edits.values())}. "
        f"The desired limits ({record.desired_limits.only(edits)}) were dropped; scale it again if you need them"
    )
    record = baselines.without(cancel_open_work(work, record, text), edits)
    record = release_limits(work, record, frozenset(edits))
    remedy = override_remedy(unit, record.desired) if unit else ""
    work.notice(*record.key, f"{text}. But {remedy}" if remedy else text)
    withheld = record.withheld and record.managed
    return work.save(replace(record, message=text, unlimited=record.unlimited - set(edits), withheld=withheld))


def _of_unit(record: WorkloadRecord, container: ContainerReport) -> Edits:
    """Yield the edits of a unit. A limit that only caps the container's own is left to `_of_parents`."""
    unit = container.unit
    if unit is None:
        return
    for name, now in unit.stated.items():
        only_ceiling = name in ROOMS and not unit.scaled and _has_own(record, name)
        before = record.unit_limits.get(name, now)
        if before != now and not only_ceiling:
            yield name, f"{unit.name} now states {now or f'no {name}'} (before: {before or 'none'})"


def _of_options(record: WorkloadRecord, container: ContainerReport) -> Edits:
    """Yield the options that differ since the container was re-created."""
    before = record.options
    now = container.options
    if before is None or now is None or before == now:
        return
    for name in KINDS:
        if before.get(name) != now.get(name):
            yield name, f"re-created with {now.get(name, f'no {name}')} (before: {before.get(name, 'none')})"


def _of_parents(record: WorkloadRecord, container: ContainerReport) -> Edits:
    """Yield the edits of the pod or slice above a container.

    A container without a limit has that of its pod or slice. After a loan, that value is the desired one.
    """
    parents = container.parents or ()
    if container.actual is None or record.parents == parents:
        return
    # A unit that is no longer scaled becomes a parent.
    unit = [parent for parent in parents if container.unit and parent.id.endswith(container.unit.name)]
    for name, desired in record.desired_limits.only(ROOMS).numbers.items():
        before = _ceiling(record.parents, name)
        now = _ceiling(parents, name)
        unit_limit = _ceiling(unit, name)
        if unit_limit and KINDS[name].exceeds(desired, unit_limit):
            yield name, f"its unit now allows only {name} {KINDS[name].show(unit_limit)}"
        elif desired == before != now and not (_has_own(record, name) or record.unit_limits.get(name)):
            shown = f"no {name}" if now is None else f"{name} {KINDS[name].show(now)}"
            yield name, f"its pod or slice now has {shown} (before: {KINDS[name].show(desired)})"


def _report_unseen_edits(work: UnitOfWork, record: WorkloadRecord, unit: UnitReport) -> None:
    """Warn about limits that were desired before any agent reported the unit, since an edit would be missed."""
    names = [name for name in record.desired_limits.by_name if name not in record.unit_limits]
    if stated := " ".join(filter(None, map(unit.stated.get, names))):
        text = f"{unit.name} states {stated}, and the desired limits ({record.desired}) stay"
        work.notice(*record.key, f"{text}. If the unit was edited since, run `piriscale release {record.name}`")


def _has_own(record: WorkloadRecord, name: str) -> bool:
    """Return whether a container was created with this limit. If that is not known, it is assumed."""
    return record.created_with is None or record.created_with.number(name) is not None


def _ceiling(parents: Iterable[Parent], name: str) -> int | None:
    return min(filter(None, (parent.limits.number(name) for parent in parents)), default=None)
