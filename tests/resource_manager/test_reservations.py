"""Who may reserve room, and who sees what is reserved."""

import pytest

from schemas.enums import Reason
from schemas.limits import Limits
from tests.resource_manager.bench import ResourceManagerDriver


@pytest.mark.parametrize("who", ["cli/main", "policy_manager/main", "action_controller_2/main"])
def test_only_action_controller_reserves(bench: ResourceManagerDriver, who: str) -> None:
    reply = bench.validate("a-9", cpu=3000, source=who)

    assert (reply.allowed, reply.reason) == (False, Reason.INVALID_TARGET)
    assert str(reply.message).startswith("only action_controller reserves")
    assert bench.capacity().allocated.cpu == 5000
    assert bench.validate("a-9", cpu=3000, source=who, reserve=False).allowed, "asking is free to all"
    assert bench.validate("a-9", cpu=3000, source="action_controller/main").allowed, "and it blocked nothing"


def test_the_capacity_lists_each_reservation_until_it_ends(bench: ResourceManagerDriver) -> None:
    assert bench.capacity().reservations == ()
    recorded = bench.recorded("a-1", "cam", cpu_limit=2500)
    bench.validate("a-2", "nav", cpu=3100)
    assert bench.capacity().reservations == ("cam a-1", "nav a-2")

    bench.report("a-1", generation=recorded.generation, actual=Limits(cpu_limit=2500, memory_limit=1024))
    assert bench.capacity().reservations == ("nav a-2",)
    bench.advance(60)
    assert bench.capacity().reservations == ()
