"""A container may go back to the memory it was created with, however little margin that leaves."""

import pytest

from schemas.enums import Reason
from schemas.limits import Amount, Limits
from tests.node_agent.driver import AgentDriver
from tests.node_agent.updater import used_mib, wait_for


@pytest.mark.parametrize(
    ("used", "wanted", "reason"),
    [(85, 100, None), (85, 110, None), (85, 99, Reason.BELOW_USAGE), (101, 100, Reason.BELOW_USAGE)],
)
def test_only_limits_below_its_own_need_the_margin(used, wanted, reason):
    driver = AgentDriver()
    driver.runtime.add("app", Limits(memory_limit=100), usage=Amount(memory=used))
    driver.runtime.set_limits("app", Limits(memory_limit=200))
    assert driver.start().update(driver.request(memory_limit=wanted)).reason is reason
    assert driver.limits().memory_limit == (200 if reason else wanted)


def test_a_real_program_that_holds_85_of_its_100_mib_goes_back_and_lives(update, box):
    hold = "/bin/busybox dd if=/dev/zero of=/held/file bs=1M count=85; exec /bin/busybox sleep 1000"
    held = box(None, "sh", "-c", hold, memory_mib=100, options=["--tmpfs", "/held"])
    wait_for(lambda: used_mib(update, held) >= 85, "it holds its memory")
    pid = held.pid
    assert update(held, memory_limit=200).success
    update.runtime._catalog.inspect(held.name)  # Podman 5.1 and later now show 200
    assert update(held, memory_limit=99).reason is Reason.BELOW_USAGE
    assert update(held, memory_limit=100).success
    assert (held.memory, held.pid) == (100 * 2**20, pid)
