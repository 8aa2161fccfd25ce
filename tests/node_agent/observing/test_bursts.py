"""What a container that may lend takes at once: a mean over a second tells nothing of it."""

from schemas.limits import Amount, Limits
from tests.node_agent.driver import AgentDriver

LIMITS = Limits(cpu_limit=1000, memory_limit=100)
IDLE = Amount(cpu=10, memory=40)


def driver() -> AgentDriver:
    made = AgentDriver()
    made.runtime.add("lender", LIMITS, usage=IDLE, labels={"piriscale.lend": "true"})
    made.runtime.add("other", LIMITS, usage=IDLE)
    return made.start()


def test_a_burst_counts_for_a_minute_and_only_of_who_may_lend() -> None:
    made = driver()
    made.advance(30, run=True)
    made.runtime.set_usage("lender", Amount(cpu=900, memory=40))
    made.advance(0.2, run=True)
    made.runtime.set_usage("lender", IDLE)
    made.advance(32, run=True)
    lender, other = made.status().containers
    assert lender.usage.cpu == 10
    assert lender.peak is not None
    assert (round(lender.peak.cpu, -2), lender.peak.memory) == (900, 40)
    assert other.peak is None
    made.advance(30, run=True)
    assert made.status("lender").containers[0].peak == IDLE


def test_who_was_watched_for_less_than_a_minute_may_need_more_than_is_known() -> None:
    made = driver()
    made.advance(55, run=True)
    assert made.status("lender").containers[0].peak is None
    made.advance(7, run=True)
    assert made.status("lender").containers[0].peak is not None
    made.runtime.restart("lender")
    made.advance(5, run=True)
    assert made.status("lender").containers[0].peak is None, "its start says nothing of what follows"
