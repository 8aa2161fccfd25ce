"""The modules of ResourceManager that had another path up to 0.5.0. The old paths can still be imported."""

from typing import Final

MOVED_MODULES: Final = {
    "admission": "components.resource_manager.actions.admission",
    "borrowing": "components.resource_manager.reports.borrowing",
    "containers": "components.resource_manager.reports.containers",
    "drift": "components.resource_manager.actions.drift",
    "edits": "components.resource_manager.ownership.edits",
    "ending": "components.resource_manager.completion",
    "holds": "components.resource_manager.reports.absent_containers",
    "judgement": "components.resource_manager.actions.verification",
    "ledger": "components.resource_manager.store.ledger",
    "live": "components.resource_manager.store.volatile",
    "notes": "components.resource_manager.reports.notes",
    "presence": "components.resource_manager.reports.presence",
    "recording": "components.resource_manager.actions.recording",
    "retained": "components.resource_manager.reports.retained",
    "room": "components.resource_manager.capacity",
    "unit_of_work": "components.resource_manager.store.unit_of_work",
}
"""Each old path within this package, and the module that it is today."""
