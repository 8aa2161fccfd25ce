"""The orders of the upgrade page, and the way back: the whole chain works after each step."""

import pytest

from components import __version__
from tests.releases.release import OURS
from tests.releases.vehicle import COMPONENTS, DATABASES, running_vehicle

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]


@pytest.mark.parametrize("order", [COMPONENTS, COMPONENTS[::-1]], ids=["ledger first", "ledger last"])
def test_they_can_be_upgraded_in_any_order(second, tmp_path, order):
    """In the two orders, each pair of components meets as old and new, and as new and old."""
    with running_vehicle(tmp_path) as vehicle:
        vehicle.start(second, *COMPONENTS)
        vehicle.start(OURS, "metrics_adapter")
        for number, name in enumerate(order, start=1):
            assert vehicle.published(f"component/{name}/")[-1]["version"] == "0.1.0"
            vehicle.stop(name)
            vehicle.start(OURS, name)
            assert vehicle.published(f"component/{name}/")[-1]["version"] == __version__
            vehicle.relieve(f"sim-{number}")

        for release in (second, OURS):
            assert len(vehicle.ask(release, "status")["workloads"]) == 9
        assert vehicle.published("deadletter/") == []
        assert "Traceback" not in vehicle.log


def test_the_agent_of_the_first_release_works_with_our_control_plane(first, tmp_path):
    with running_vehicle(tmp_path) as vehicle:
        vehicle.start(first, "node_agent")
        vehicle.start(OURS, *DATABASES, "monitoring_server")
        vehicle.relieve("sim-1")
        assert vehicle.published("deadletter/") == []


def test_going_back_sets_our_files_aside_says_so_and_keeps_the_desired_limits(second, tmp_path):
    with running_vehicle(tmp_path) as vehicle:
        vehicle.start(OURS)
        assert vehicle.scale("sim-1", cpu_limit=750)["outcome"] == "COMPLETED"
        vehicle.relieve("sim-2")
        vehicle.stop()
        since = len(vehicle.messages)
        vehicle.start(second)
        vehicle.restored("sim-1", 750, since)
        vehicle.relieve("sim-3")
        assert vehicle.published("deadletter/") == []
    assert "Traceback" not in vehicle.log
    for name in DATABASES:
        assert f"{vehicle.database(name)}: its schema version" in vehicle.log
        assert list(tmp_path.glob(f"{name}.sqlite3.set-aside-*"))
