"""What the hold of a container that does not run yields to the watcher, and what it keeps. Pure.

The permit and the published capacity both follow this. `reports/absent_containers.py` ends holds.
"""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from components.resource_manager.capacity import allocated
from components.resource_manager.records import ActionRow, WorkloadRecord, replace
from schemas.limits import ROOMS, Amount, amount_of
from schemas.resources import HOLDS_MAX


class Hold(NamedTuple):
    """The two parts of what is allocated to a container that does not run."""

    keeps: Amount
    yields: Amount


def hold_of(record: WorkloadRecord, rows: Iterable[ActionRow], *, reclaim: bool) -> Hold:
    """The hold of a container that does not run. All of it yields, unless `reclaim` is false.

    A peak cannot wait for the hold to end, and the container uses nothing. But one that was killed for lack of
    memory keeps its baselines, because it is expected to start again.
    """
    whole = allocated(replace(record, usage=Amount()), rows)
    baselines = amount_of({name: record.baseline(name) if record.awaits_start else 0 for name in ROOMS})
    yields = whole.less(baselines) if reclaim else Amount()
    return Hold(whole.less(yields), yields)


def largest(parts: Mapping[str, Amount]) -> dict[str, Amount] | None:
    """The largest of these amounts, as many as fit into a message; None: all are empty."""
    some = (one for one in parts.items() if one[1].cpu or one[1].memory)
    return dict(sorted(some, key=lambda one: (-one[1].cpu, -one[1].memory, one[0]))[:HOLDS_MAX]) or None
