"""The checker that stands beside each of these tests can turn red, and does so only for a viewer that lies."""

import time
from collections.abc import Iterator

import pytest

from components.tools.cli.demo.private_podman import PrivatePodman
from components.tools.overview.attention import Need
from components.tools.overview.events import Level
from components.tools.overview.newest import Key
from schemas.limits import Limits
from tests.fixtures.podman import Box, MakeBox
from tests.system.bench import NODE, Bench, running
from tests.system.checker import WELL_MAX_S, Checker, Findings

SEEN_WITHIN_S = 20.0


@pytest.fixture(scope="module")
def reporting(private_podman: PrivatePodman) -> Iterator[Bench]:
    """One that tells of drift and leaves it: so what is desired stays out of force."""
    with running(
        {"podman_url": private_podman.url, "sync_interval_s": 1}, resource_manager={"drift": "report"}
    ) as bench:
        yield bench


def foreign(bench: Bench, box: MakeBox) -> Box:
    """A managed container, whose limit somebody else then writes."""
    container = box(cpus=0.2, memory_mib=64)
    bench.client.state(NODE, container.name, lambda body: "cpu_limit" in body["actual"])
    final = bench.client.final(bench.client.scale(NODE, container.name, target={"cpu_limit": 150}))
    assert final["outcome"] == "COMPLETED", str(final)
    return container


def findings(checker: Checker, container: Box, seconds: float) -> Findings:
    checker.take()
    container.write_cpu(5_000)
    time.sleep(seconds)
    return checker.take()


def test_a_viewer_that_speaks_only_of_other_things_than_a_foreign_limit_is_found_out(
    reporting: Bench, box: MakeBox
) -> None:
    container = foreign(reporting, box)
    told = [
        Need("another drifted", Level.BAD, f"drift_detected {NODE}/other", NODE, "other"),
        Need("it is slow", Level.WARN, f"degraded {NODE}/{container.name}", NODE, container.name),
        Need("scaling is paused", Level.WARN, "paused everywhere"),
    ]
    with Checker(reporting.port, lambda _seen, _now_ms: told) as lied_to:
        time.sleep(0.5)
        found = findings(lied_to, container, WELL_MAX_S + 2)

    assert found.too_long == [container.name]
    assert container.name in str(found)


def test_a_true_viewer_tells_of_it_in_time(reporting: Bench, box: MakeBox) -> None:
    container = foreign(reporting, box)
    with Checker(reporting.port) as beside:
        time.sleep(0.5)
        found = findings(beside, container, WELL_MAX_S + 2)

    assert found.too_long == []


class Elsewhere(Checker):
    """One whose kernel enforces something else than what is told."""

    def _kernel(self, key: Key) -> Limits | None:
        return Limits(cpu_limit=50, memory_limit=64)


def test_how_long_a_state_claims_what_is_not_enforced_is_counted(reporting: Bench, box: MakeBox) -> None:
    container = foreign(reporting, box)
    with Elsewhere(reporting.port) as beside:
        time.sleep(1.5)
        found = beside.take()

    assert found.claimed_s[container.name] > 0.5
    assert f"({container.name} " in str(found)


def test_nothing_is_found_where_what_is_desired_is_in_force(reporting: Bench, box: MakeBox) -> None:
    container = foreign(reporting, box)
    with Checker(reporting.port, lambda _seen, _now_ms: []) as beside:
        time.sleep(0.5)
        beside.take()
        time.sleep(1)
        found = beside.take()

    assert found.claimed_s[container.name] == 0
    assert found.too_long == []
