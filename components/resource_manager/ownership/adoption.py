"""With `drift = "adopt"`, another program's change of a desired limit counts as the owner's."""

from components.resource_manager.baselines import set_by_owner
from components.resource_manager.records import SyncEvent, WorkloadRecord
from components.resource_manager.store.unit_of_work import UnitOfWork
from components.resource_manager.store.volatile import ADOPTED
from schemas.limits import Limits


def adopt_limits(work: UnitOfWork, record: WorkloadRecord, present: Limits) -> WorkloadRecord:
    """Make a running container's present limits its baselines and its desired limits, not yet confirmed."""
    work.count(work.live.drifts, record.node, ADOPTED)
    adopted = set_by_owner(record, present, work.now.epoch_ms, manual=True)
    return work.save(work.desiring(adopted, present), SyncEvent.RECORDED)
