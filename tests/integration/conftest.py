"""A vehicle with default settings, as people get it."""

from contextlib import ExitStack, closing

import pytest

from schemas.limits import Amount
from tests.integration.queues import QueueVehicle
from tests.integration.vehicle import Vehicle


@pytest.fixture(autouse=True)
def instant(request, monkeypatch):
    """Whether the test's vehicles have instant raises. See `marks.py`."""
    monkeypatch.setattr(Vehicle, "instant", getattr(request, "param", True))
    return Vehicle.instant


@pytest.fixture
def queues():
    """Makes a node whose services work off queues."""
    with ExitStack() as made:
        yield lambda *size, **sections: made.enter_context(closing(QueueVehicle(*size, **sections)))


@pytest.fixture
def node(tmp_path):
    """Makes a node with 2000m, of which 1800m are for containers. Those called job* are watched by their use."""
    made = []

    def make(**sections):
        sections.setdefault("monitoring", {"thresholds": [{"workload": "job*"}]})
        made.append(Vehicle(Amount(cpu=2000, memory=4096), tmp_path / "journal.sqlite3", **sections))
        made[-1].start().wait(3)
        return made[-1]

    yield make
    for vehicle in made:
        vehicle.close()
