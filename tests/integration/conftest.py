"""A vehicle with default settings, as people get it."""

import pytest

from schemas.limits import Amount
from tests.integration.vehicle import Vehicle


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
