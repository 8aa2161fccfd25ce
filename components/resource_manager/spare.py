"""Says what a workload would give to others. For a container that runs, its agent has decided that."""

from collections.abc import Mapping
from typing import NamedTuple

from components.resource_manager.records import WorkloadRecord
from schemas.limits import ROOMS, Amount, amount_of
from schemas.messages.instant import LimitStatus

type Statuses = Mapping[tuple[str, str], LimitStatus]
"""What an agent has published about its limits, by the names of workload and limit."""


class Spare(NamedTuple):
    """The capacity that a workload would give up."""

    preallocated: Amount
    unused: Amount
    """This goes to anybody at once. It includes `preallocated`."""
    for_start: Amount
    """This goes to the raise of a container that does not run. It includes `unused`."""
    for_manual: Amount
    """This goes to a manual action that waits. It includes `for_start`."""


def spare_of_running(record: WorkloadRecord, allocated: Amount, preallocated: Amount, statuses: Statuses) -> Spare:
    """Return what a running container would give up."""
    unused, for_manual = _stated_by_agent(record, allocated, statuses)
    # What is unused may be its preallocation, so the two are not added.
    unused = unused.larger(preallocated)
    # Only a manual action may count on the baseline of every lender.
    raised_cpu = min(for_manual.cpu, _above_baselines(record, allocated).cpu)
    for_start = unused.larger(Amount(cpu=raised_cpu))
    return Spare(preallocated, unused, for_start, for_manual.larger(preallocated))


def spare_of_stopped(record: WorkloadRecord, allocated: Amount, preallocated: Amount, *, reclaim: bool) -> Spare:
    """Return what a stopped container would give up. `holding.py` says what its hold yields besides."""
    held_raise = _above_baselines(record, allocated) if reclaim else Amount()
    return Spare(preallocated, preallocated, preallocated, held_raise.larger(preallocated))


def _above_baselines(record: WorkloadRecord, allocated: Amount) -> Amount:
    return allocated.less(amount_of({name: record.baseline(name) for name in ROOMS}))


def _stated_by_agent(record: WorkloadRecord, allocated: Amount, statuses: Statuses) -> tuple[Amount, Amount]:
    """Return what lies above the two lowest values in the status of each limit."""
    unused = {}
    for_manual = {}
    for name, kind in ROOMS.items():
        status = statuses.get((record.name, name))
        if status is None or status.runtime_id != record.runtime_id:
            continue
        held = kind.room(allocated)
        # The status and the snapshot arrive separately, so more may be allocated than the status has in force.
        # That is an automatic raise, or has been given up already, unless its owner has just asked for it.
        owners_limit = max(record.baseline(name), record.floor(name))
        if held > status.in_force and owners_limit > status.in_force:
            for_manual[name] = max(0, held - owners_limit)
            continue
        unused[name] = max(0, min(held, status.in_force) - status.lowest_safe)
        for_manual[name] = max(0, held - status.lowest_for_manual)
    return amount_of(unused), amount_of(for_manual)
