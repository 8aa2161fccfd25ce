"""Applications that live in the page cache, and kills that a higher limit would not cure."""

from dataclasses import replace

import pytest

from components.node_agent.runtime import UsageCounters
from schemas.enums import Reason
from schemas.limits import Amount, Limits
from schemas.messages.metrics import ContainerMetrics, ContainerUse
from schemas.messages.performance import PerfEffect, PerfOutcome
from tests.integration.marks import both_ways
from tests.integration.vehicle import NODE

HEAP_MIB = 5


def reader(vehicle, file_mib, *, rereads=True, mib_per_s=1000, limit=64, waits=False, **labels):
    """Start "maps". Its latency and pressure follow the part of its file that is not cached, as on cgroup v2."""
    read, cached, missed_s, at = vehicle.runtime.read, min(file_mib, limit), 0.0, vehicle.seconds

    def with_cache(container):
        nonlocal cached, missed_s, at
        reading = read(container)
        if container.name != "maps":
            return reading
        most, span_s, at = reading.limits.memory_limit, vehicle.seconds - at, vehicle.seconds
        cached = min(file_mib, most - HEAP_MIB, cached + mib_per_s * span_s)
        missed_s += (misses := 1 - cached / file_mib) * span_s
        vehicle.latency["maps"] = 400 + 600 * misses if misses else 20
        counters = UsageCounters(
            memory_refaults=round(missed_s * 10_000) * rereads,
            memory_pressure_us=round(missed_s * 1e6),
            cpu_pressure_us=round(at * 5e5) * waits,
            memory_fill_percent=round(100 * (cached + HEAP_MIB) / most),
        )
        return replace(reading, counters=counters, working_set_bytes=round(HEAP_MIB + cached * rereads) << 20)

    vehicle.runtime.read = with_cache
    vehicle.runtime.add(
        "maps", Limits(cpu_limit=200, memory_limit=limit), labels={"piriscale.latency-ms": "300"} | labels
    )
    vehicle.need("maps", 10, HEAP_MIB)
    vehicle.changed()
    return vehicle


@pytest.mark.thorough
@pytest.mark.parametrize("mib_per_s", [1000, 1], ids=["fast", "filling slowly"])
def test_it_is_raised_until_its_file_fits_and_gives_back_only_the_rest(node, mib_per_s):
    vehicle = reader(node(policy=[{"restore_after_s": 5}]), 150, mib_per_s=mib_per_s)
    vehicle.wait(130)
    assert vehicle.memory("maps") == 186
    assert [one.helped for one in vehicle.all(PerfEffect)] == [True] * len(vehicle.all(PerfEffect)) != []
    assert not vehicle.plan("maps").attention


def test_a_cache_that_fills_again_is_raised_at_once_although_a_wait_for_cpu_was_told(node):
    vehicle = reader(node(), 150, mib_per_s=8, waits=True)
    assert vehicle.until(lambda: vehicle.memory("maps") == 256, 60) < 20


@pytest.mark.thorough
def test_a_file_that_can_never_fit_ends_without_effect_although_more_cache_helped_a_little(node):
    vehicle = reader(node(), 600)
    vehicle.until(lambda: vehicle.memory("maps") == 256, 30)
    vehicle.until(lambda: vehicle.memory("maps") == 64, 60)
    assert {vehicle.memory("maps") for _ in vehicle.run(60, 0.25)} == {64}
    assert vehicle.all(PerfOutcome)[-1].reason is Reason.NO_EFFECT
    assert len(vehicle.all(PerfOutcome)) < 12


def test_a_recorder_gets_nothing_although_it_waits_for_memory(node):
    vehicle = reader(node(), 600, rereads=False)
    vehicle.wait(15)
    assert {one.reason for one in vehicle.all(PerfOutcome)} == {Reason.NO_BOTTLENECK}


@pytest.mark.thorough
@pytest.mark.parametrize(("priority", "keeps"), [("0", True), ("100", False)])
@both_ways
def test_only_a_higher_priority_takes_cache(node, priority, keeps):
    vehicle = reader(node(policy=[{"max_memory_factor": "off"}]), 150)
    vehicle.wait(30)
    fill_node(vehicle, priority)
    assert (186 <= vehicle.memory("maps") < 256) if keeps else vehicle.memory("maps") == 64


@pytest.mark.thorough
@both_ways
def test_a_lender_keeps_its_working_set(node):
    vehicle = reader(node(policy=[{"max_memory_factor": "off"}]), 150, limit=512, **{"piriscale.lend": "true"})
    vehicle.wait(70)
    fill_node(vehicle, "100")
    assert 186 <= vehicle.memory("maps") < 256


def fill_node(vehicle, priority):
    vehicle.add("grows", 200, 512, latency_ms="300", priority=priority)
    for _ in range(10):
        vehicle.wait(3)
        vehicle.need("grows", memory=vehicle.memory("grows") - 1)


@pytest.mark.parametrize(
    ("cause", "words", "limit"),
    [
        ("CONTAINER", "at its own limit of 120 MiB", 240),
        ("PARENT", "at the limit of 128 MiB of its pod", 120),
        ("NODE", "because the node ran out", 120),
        (None, "it is not known", 240),
    ],
)
def test_a_kill_names_its_limit_and_raises_none_that_is_known_to_be_innocent(node, cause, words, limit):
    vehicle = node()
    vehicle.add("app", 200, 120, latency_ms="300")
    vehicle.wait(3)
    about = {"runtime_id": vehicle.runtime.resolve("app").id, "limits": vehicle.runtime.limits_of("app")}
    use = ContainerUse(
        workload_id="app", usage=Amount(memory=80), oom_kills=1, oom_cause=cause, oom_parent_limit=128, **about
    )
    vehicle.publish(ContainerMetrics(node=NODE, containers=(use,)))
    vehicle.wait(3)
    assert words in vehicle.retained[f"perf/health/{NODE}/app"].attention
    assert vehicle.memory("app") == limit
