"""ResourceManager: owner of the desired state, of capacity and of reservations; judge of what is in force.

`manager` maps each message to a step. An action passes `admission`, `recording`, `judgement` and `ending`.
Between actions, `containers` takes in snapshots, `presence` follows what comes and goes, `drift` reconciles, and
`retained` handles what people delete or overwrite. `holds` frees the capacity of absent containers early.

Each step gets a `unit_of_work`: the `ledger` of frozen `records`, which is stored, and `live`, which is not.
`room` is the arithmetic of capacity.
"""

import time
from collections.abc import Callable

from components.common.component import Component, Instant
from components.common.pullpiri.policies import with_models
from components.common.settings import Settings, state_directory
from components.resource_manager.ledger import Ledger
from components.resource_manager.manager import ResourceManager


def build(settings: Settings, post: Callable[[object], None]) -> Component:
    """Wire a ResourceManager to its ledger.

    Raises StorageError when the file cannot be used, and ModelError when a model of Pullpiri cannot be read.
    """
    settings = with_models(settings)
    path = settings.resource_manager.database or state_directory() / "resource_manager.sqlite3"
    now = Instant(time.monotonic(), time.time_ns() // 1_000_000)
    return ResourceManager(Ledger(path, now.epoch_ms // 1000), settings, now)
