"""What PolicyManager says of memory above the created limit. All components play on the model of a small node."""

import pytest

from components.cli.commands.why import answer
from components.policy_manager import PolicyManager
from components.views.findings.attention import notes
from schemas.limits import Amount, Limits
from schemas.messages.metrics import ContainerMetrics, ContainerUse
from schemas.messages.node import NodeSnapshot
from schemas.messages.performance import PerfEffect
from tests.cli.fleet import picture, well
from tests.integration.status import needs
from tests.integration.test_instant import SmallNode
from tests.integration.vehicle import NODE

NEXT_START = "its next start may depend on piriscale"


def metric(car, name):
    (manager,) = (one for one in car.components if isinstance(one, PolicyManager))
    return sum(one.value for family in manager.samples() for one in family.samples if one.name == name)


def grow(car, mib):
    """At 40 MiB a second."""
    for used in range(10, mib + 1, 2):
        assert used <= car.memory("app")
        car.need("app", memory=used)
        list(car.run(0.05, 0.01))


def seen(car):
    return picture([*well(NODE), *car.retained.values()])


@pytest.mark.parametrize("by_hand", [False, True])
def test_only_steady_usage_above_the_created_limit_gets_the_note_on_the_next_start(by_hand):
    car = SmallNode()
    car.serve("app")
    if by_hand:
        car.scale("app", memory_limit=200)
        car.wait(2)
    grow(car, 90)
    car.wait(5)
    assert notes(seen(car)) == []
    car.wait(15)
    assert [one.why for one in notes(seen(car))] == [NEXT_START] and not needs(car)
    assert "After=piriscale-agent.service" in str(answer((NODE, "app"), seen(car), None).lines)
    assert metric(car, "piriscale_outgrown_memory_bytes") == 64 << 20
    car.need("app", memory=20)
    car.wait(5)
    assert (notes(seen(car)), metric(car, "piriscale_outgrown_memory_bytes")) == ([], 0)
    assert metric(car, "piriscale_memory_rescues_total") == (not by_hand)


@pytest.mark.parametrize("instant", ["true", "false"])
def test_a_raise_whose_room_was_used_is_never_needless(instant):
    car = SmallNode()
    car.serve("app", instant=instant)
    grow(car, 90)
    car.wait(20)
    assert all(one.helped for one in car.all(PerfEffect))
    assert metric(car, "piriscale_memory_rescues_total") == 1


def test_a_restart_does_not_count_a_rescue_again(tmp_path):
    car = SmallNode(journal=tmp_path / "policy_manager.sqlite3")
    car.serve("app")
    grow(car, 90)
    car.wait(20)
    car.restart_policy_manager()
    car.wait(20)
    assert metric(car, "piriscale_memory_rescues_total") == 0
    car.close()


def test_each_peak_between_two_samples_is_counted():
    car = SmallNode()
    car.serve("app")
    for mib in (180, 100, 60, 90):
        assert car.peak("app", mib)
        list(car.run(0.1, 0.01))
        car.need("app", memory=10)
        car.wait(6)
    assert metric(car, "piriscale_memory_rescues_total") == 3


def test_a_raise_that_came_just_after_a_kill_has_not_helped():
    car = SmallNode()
    car.serve("app", instant="false")
    for used in range(10, 62):  # So slow a growth is left to MonitoringServer.
        if car.memory("app") == 64:
            car.need("app", memory=used)
            car.wait(0.5)
    assert car.memory("app") == 128
    kill = ContainerUse(
        workload_id="app",
        runtime_id=car.all(NodeSnapshot)[-1].containers[0].runtime_id,
        usage=Amount(memory=62),
        limits=Limits(cpu_limit=100, memory_limit=64),
        oom_kills=1,
    )
    car.need("app", memory=1)
    car.wait(0.1)
    car.publish(ContainerMetrics(node=NODE, containers=[kill]))
    car.wait(20)
    assert {one.verdict for one in car.all(PerfEffect)} <= {"CANNOT_TELL"}
    assert car.peak("app", 90)
    car.wait(5)
    assert [(one.verdict, one.oom_limit) for one in car.all(PerfEffect)] == [("HELPED", 64)]
