"""The orders of the upgrade page, and the way back: the whole chain works after each step."""

import pytest

from components import __version__
from tests.releases.release import NAMES, OURS, SECOND, VERSIONS
from tests.releases.vehicle import COMPONENTS, DATABASES, running_vehicle

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

AT_EVERY_CHANGE = {
    ("second", "first"),
    ("second", "last"),
    ("fourth", "last"),
    ("eleventh", "first"),
    ("eleventh", "last"),
}
"""The oldest and the newest release in both orders, and one between them. The other mixes run before a release."""


@pytest.mark.parametrize(
    ("mixable", "ledger"),
    [
        pytest.param(release, ledger, marks=() if (release, ledger) in AT_EVERY_CHANGE else pytest.mark.extended)
        for release in NAMES[1:]
        for ledger in ("first", "last")
    ],
    indirect=["mixable"],
)
def test_they_can_be_upgraded_in_any_order(mixable, tmp_path, ledger):
    """In the two orders, each pair of components meets as old and new, and as new and old."""
    order = COMPONENTS if ledger == "first" else COMPONENTS[::-1]
    with running_vehicle(tmp_path) as vehicle:
        vehicle.start(mixable, *COMPONENTS)
        adapter_is_old = mixable.name != SECOND and order == COMPONENTS
        vehicle.start(mixable if adapter_is_old else OURS, "metrics_adapter")
        for number, name in enumerate(order, start=1):
            assert vehicle.published(f"component/{name}/")[-1]["version"] == VERSIONS[mixable.name]
            vehicle.stop(name)
            vehicle.start(OURS, name)
            assert vehicle.published(f"component/{name}/")[-1]["version"] == __version__
            vehicle.relieve(f"sim-{number}")

        for release in (mixable, OURS):
            assert len(vehicle.ask(release, "status")["workloads"]) == 9
        assert vehicle.published("deadletter/") == []
        assert "Traceback" not in vehicle.log


def test_the_agent_of_the_first_release_works_with_our_control_plane(first, tmp_path):
    with running_vehicle(tmp_path) as vehicle:
        vehicle.start(first, "node_agent")
        vehicle.start(OURS, *DATABASES, "monitoring_server")
        vehicle.relieve("sim-1")
        assert vehicle.published("deadletter/") == []


def test_going_back_sets_newer_files_aside_says_so_and_keeps_the_desired_limits(mixable, tmp_path):
    with running_vehicle(tmp_path) as vehicle:
        vehicle.start(OURS)
        assert vehicle.scale("sim-1", cpu_limit=750)["outcome"] == "COMPLETED"
        vehicle.relieve("sim-2")
        vehicle.stop()
        ours = vehicle.schemas()
        since = len(vehicle.messages)
        vehicle.start(mixable)
        vehicle.restored("sim-1", 750, since)
        vehicle.relieve("sim-3")
        assert vehicle.published("deadletter/") == []
    assert "Traceback" not in vehicle.log
    older = {name for name, (version, _) in vehicle.schemas().items() if version < ours[name][0]}
    assert mixable.name != SECOND or len(older) == len(DATABASES)
    assert {file.name.partition(".set-aside-")[0] for file in tmp_path.glob("*.sqlite3.set-aside-*")} == older
    for name in older:
        assert f"{tmp_path / name}: its schema version" in vehicle.log
