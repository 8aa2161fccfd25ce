"""PolicyManager: shares each node between its workloads, and answers each performance event.

    samples ─▶ signs ─▶ estimate ─▶ next_need() ─▶ demand() ─▶ allocate() ─▶ reconcile() ─▶ scaling/action

Read `law.py`, `estimate.py`, `demand.py`, `allocate.py` and `reconcile.py` first. They are pure, and so are
`episodes.py` (what an event changes) and `verdict.py` (whether it helped). The inputs are `record.py` (stored) and
`fleet.py` (reported). `events.py` and `reports.py` have the handlers that edit them.

It reserves nothing and touches no runtime: ResourceManager alone grants.
"""

import uuid
from collections.abc import Callable

from components.common.component import Component
from components.common.pullpiri.policies import with_models
from components.common.settings import Settings, state_directory
from components.policy_manager.journal import Journal
from components.policy_manager.manager import PolicyManager


def build(settings: Settings, post: Callable[[object], None]) -> Component:
    """The component as it is configured.

    Raises StorageError when its journal cannot be opened, and ModelError when a model of Pullpiri cannot be read.
    """
    settings = with_models(settings)
    path = settings.policy_manager.database or state_directory() / "policy_manager.sqlite3"
    return PolicyManager(settings, Journal(path), new_id=lambda: uuid.uuid4().hex)
