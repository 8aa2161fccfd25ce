"""What PolicyManager makes of the instant limits in a workload's state."""

from schemas.limits import Limits
from schemas.resources import Baseline
from tests.policy_manager.driver import PolicyDriver, state


def test_a_raise_from_the_baseline_is_no_decrease_from_an_earlier_raise(tmp_path):
    bench, baselines = PolicyDriver(tmp_path), {"cpu_limit": Baseline(value=500, revision=1)}
    bench.using = None
    for generation, cpu in enumerate((1900, 500, 1000), 8):
        limits = Limits(cpu_limit=cpu)
        bench.deliver(state(generation, limits, instant=limits if cpu > 500 else None, baselines=baselines))
        bench.wait(0.25)
    account = bench.component.state.known("hpc-1", "nav").record.accounts["cpu_limit"]
    assert (account.need, account.cause) == (1000, "PERF")
