"""A foreign ECU publishes metrics; the whole chain runs, or says why not. Every branch ends with one outcome."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from threading import Event, Thread

from tests.fixtures.podman import Box, MakeBox
from tests.system.bench import NODE, Bench
from tests.system.foreign import Body, ForeignClient

BUSY = ("sh", "-c", "while :; do :; done")
HEAVY = ("--cpu-shares", "8192")
"""At the highest weight, so that on a busy machine too only a higher limit is left to give."""
LATENCY_PERIOD_S = 0.1


@contextmanager
def reporting(client: ForeignClient, workload: str, latency_ms: float | Callable[[], float]) -> Iterator[None]:
    """An ECU that reports a latency ten times a second."""
    stopped = Event()

    def report() -> None:
        while not stopped.wait(LATENCY_PERIOD_S):
            measured = latency_ms() if callable(latency_ms) else latency_ms
            client.say(f"metrics/{NODE}/app/{workload}", {"latency_ms": measured}, qos=0)

    thread = Thread(target=report)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()


def slow_until_changed(limit: Callable[[], object]) -> Callable[[], float]:
    """The latency of an application that one scaling cures. If it stayed slow, it would be scaled again."""
    before = limit()
    return lambda: 450 if limit() == before else 20


def outcome(bench: Bench, workload: str, wanted: str, since: int) -> Body:
    return bench.client.await_message(
        "perf/outcome", lambda b: b["workload_id"] == workload and b["outcome"] == wanted, since=since
    )


def crowded(bench: Bench, box: MakeBox, left: int) -> tuple[Box, Box, int]:
    """A busy container on a node that has only so much CPU left, who holds the rest, and where to listen from."""
    container = box(f"ecu-busy-crowded-{left}", *BUSY, cpus=0.2, memory_mib=64, options=HEAVY)
    bench.client.state(NODE, container.name, lambda b: "actual" in b)
    free = bench.free_cpu()
    since = bench.client.mark()
    holder = box(cpus=(free - left) / 1000, memory_mib=64)
    bench.client.await_message(f"resources/capacity/{NODE}", lambda b: b["available"]["cpu"] == left, since=since)
    return container, holder, since


def test_on_a_busy_node_a_container_without_a_cpu_limit_gets_more_weight(bench: Bench, box: MakeBox) -> None:
    """Two that take all there is, for as long as it takes the agent to see that nothing is idle."""
    loops = ("sh", "-c", "for i in 1 2 3 4 5 6 7 8; do (while :; do :; done) & done; wait")
    container, _ = (box(f"ecu-busy-weight-{number}", *loops, memory_mib=64) for number in (1, 2))
    since = bench.client.mark()
    bench.client.state(NODE, container.name, lambda b: "actual" in b)
    assert container.value("cpu", "cpu.shares") == "1024"
    latency_ms = slow_until_changed(lambda: container.value("cpu", "cpu.shares"))
    with bench.another_client(packed=True, mqtt5=True) as ecu, reporting(ecu, container.name, latency_ms):
        outcome(bench, container.name, "COMPLETED", since)
    assert container.value("cpu", "cpu.shares") == "4096"
    assert container.quota_and_period[0] == -1, "and no limit"


def test_a_slow_busy_application_gets_twice_the_cpu_and_nothing_else(bench: Bench, box: MakeBox) -> None:
    container = box("ecu-busy-1", *BUSY, cpus=0.2, memory_mib=64, options=HEAVY)
    since = bench.client.mark()
    bench.client.state(NODE, container.name, lambda b: "actual" in b)
    latency_ms = slow_until_changed(lambda: container.quota_and_period)
    with bench.another_client(packed=True, mqtt5=True) as ecu, reporting(ecu, container.name, latency_ms):
        told = outcome(bench, container.name, "COMPLETED", since)
        bench.client.await_message("perf/recovered", lambda b: b["workload_id"] == container.name, since=since)
    assert container.quota_and_period == (40_000, 100_000)
    assert container.memory == 64 * 1024 * 1024
    event = bench.client.await_message("perf/degraded", lambda b: b["event_id"] == told["event_id"], since=since)
    assert event["status"] == "DEGRADED"
    latency = next(i for i in event["indicators"] if i["metric"] == "latency_ms")
    assert latency == {"metric": "latency_ms", "value": 450.0, "threshold": 300.0}
    action = bench.client.await_message(
        "scaling/action", lambda b: b["action_id"] == told["action_id"], since=since
    )
    assert action["target"] == {"cpu_limit": 400}
    assert (action["cause"]["type"], action["cause"]["event_id"]) == ("PERF", told["event_id"])


def test_recovery_is_told_once_and_needs_no_scaling(bench: Bench, box: MakeBox) -> None:
    container = box("ecu-idle-1", cpus=0.2, memory_mib=64)
    since = bench.client.mark()
    bench.client.state(NODE, container.name, lambda b: "actual" in b)
    with reporting(bench.client, container.name, 450):
        told = outcome(bench, container.name, "NOT_REQUIRED", since)
    assert told["reason"] in ("NO_BOTTLENECK", "NO_DATA"), told
    with reporting(bench.client, container.name, 20):
        recovered = bench.client.await_message(
            "perf/recovered", lambda b: b["workload_id"] == container.name, since=since
        )
        bench.client.await_message("perf/outcome", lambda b: b["event_id"] == recovered["event_id"], since=since)
    events = [e for e in bench.client.heard("perf/recovered", since) if e["workload_id"] == container.name]
    assert len({event["event_id"] for event in events}) == 1
    assert container.quota_and_period[0] == 20_000


def test_slow_without_need_of_cpu_or_memory_is_left_alone(bench: Bench, box: MakeBox) -> None:
    container = box("ecu-idle-2", cpus=0.2, memory_mib=64)
    since = bench.client.mark()
    bench.client.state(NODE, container.name, lambda b: "actual" in b)
    with reporting(bench.client, container.name, 450):
        told = bench.client.await_message(
            "perf/outcome",
            lambda b: b["workload_id"] == container.name and b.get("reason") == "NO_BOTTLENECK",
            since=since,
        )
    assert told["outcome"] == "NOT_REQUIRED"
    assert "action_id" not in told


def test_at_its_maximum_an_application_is_not_scaled(bench: Bench, box: MakeBox) -> None:
    container = box("ecu-capped-1", *BUSY, cpus=0.2, memory_mib=64, options=HEAVY)
    since = bench.client.mark()
    with reporting(bench.client, container.name, 450):
        bench.client.await_message(
            "perf/outcome",
            lambda b: b["workload_id"] == container.name and b.get("reason") == "AT_MAXIMUM",
            since=since,
        )
    assert container.quota_and_period[0] == 20_000


def test_a_node_without_room_rejects_and_the_monitoring_hears_of_it(bench: Bench, box: MakeBox) -> None:
    """What is left is not worth a scaling: less than a tenth of what it has."""
    container, holder, since = crowded(bench, box, left=10)
    with reporting(bench.client, container.name, 450):
        told = outcome(bench, container.name, "REJECTED", since)
    assert told["reason"] == "INSUFFICIENT_CPU"
    assert "more CPU" in told["message"], bench.client.story(since)
    assert f"is full: {holder.name} holds " in told["message"]
    assert container.quota_and_period[0] == 20_000


def test_what_there_is_is_taken_and_how_much_of_how_much_is_told(bench: Bench, box: MakeBox) -> None:
    container, _, since = crowded(bench, box, left=100)
    with reporting(bench.client, container.name, 450):
        outcome(bench, container.name, "COMPLETED", since)
    topic = f"scaling/demand/{NODE}/{container.name}"
    told = bench.client.await_message(topic, lambda b: b["extra"]["cpu"] == 100, since=since)
    assert told["demand"]["cpu_limit"] >= 400
    assert container.quota_and_period[0] == 30_000


def test_every_event_gets_exactly_one_distinct_outcome(bench: Bench, box: MakeBox) -> None:
    container = box("ecu-busy-3", *BUSY, cpus=0.2, memory_mib=64, options=HEAVY)
    since = bench.client.mark()
    with reporting(bench.client, container.name, 450):
        outcome(bench, container.name, "COMPLETED", since)
        time.sleep(3)
    events = {e["event_id"] for e in bench.client.heard("perf/degraded", since)}
    outcomes: dict[str, set[tuple[str, str | None]]] = {}
    for told in bench.client.heard("perf/outcome", since):
        outcomes.setdefault(told["event_id"], set()).add((told["outcome"], told.get("reason")))
    assert events
    assert all(len(outcomes[event]) == 1 for event in events if event in outcomes)


def test_paused_scaling_leaves_applications_alone_until_resumed(bench: Bench, box: MakeBox) -> None:
    container = box("ecu-busy-4", *BUSY, cpus=0.2, memory_mib=64, options=HEAVY)
    bench.client.publish("control/scaling", b'{"paused": true}', 1, retain=True)
    try:
        since = bench.client.mark()
        with reporting(bench.client, container.name, 450):
            bench.client.await_message(
                "perf/outcome",
                lambda b: b["workload_id"] == container.name and b.get("reason") == "PAUSED",
                since=since,
            )
            assert container.quota_and_period[0] == 20_000
            bench.client.publish("control/scaling", b'{"paused": false}', 1, retain=True)
            bench.client.state(NODE, container.name, lambda b: b["actual"]["cpu_limit"] > 200, since=since)
    finally:
        bench.client.publish("control/scaling", b"", 1, retain=True)


def test_a_camera_with_a_label_is_helped_by_bare_frame_rates_and_hears_what_is_dropped(bench, box):
    since = bench.client.mark()
    camera = box("camera-1", *BUSY, cpus=0.2, memory_mib=64, options=[*HEAVY, "--label", "piriscale.fps-min=25"])
    topic, health = f"metrics/{NODE}/app/{camera.name}", f"perf/health/{NODE}/{camera.name}"
    bench.client.await_message(health, since=since)
    bench.client.say(topic, b'{"latencyMs":450}\0')
    bench.client.say(f"{topic}/latency_ms", b"slow")
    bench.client.await_message(
        "component/monitoring_server/main",
        lambda b: all(
            part in b.get("misread", "") for part in ("latencyMs (latency_ms?)", "latency_ms is dropped")
        ),
        since=since,
    )
    end = time.monotonic() + 60
    while camera.quota_and_period[0] == 20_000:
        assert time.monotonic() < end, bench.client.story(since)
        bench.client.say(f"{topic}/fps", b"12\0")
        time.sleep(0.3)
    event = bench.client.await_message("perf/degraded", lambda b: b["workload_id"] == camera.name, since=since)
    assert event["indicators"] == [{"metric": "fps", "value": 12, "threshold": 25, "below": True}]
    bench.client.await_message(health, lambda b: "reaction_s" in b["watched"][0], since=since)


def test_a_job_that_is_killed_and_gone_gives_an_event_and_needs_attention(bench, box):
    since = bench.client.mark()
    options = ["--rm", "--label", "piriscale.latency-ms=30", "--label", "piriscale.memory-max=16Mi"]
    job = box(
        "killed-job-1",
        "sh",
        "-c",
        "/bin/busybox sleep 3; exec /bin/busybox tail /dev/zero",
        memory_mib=16,
        options=options,
    )
    event = bench.client.await_message(
        "perf/degraded",
        lambda b: b["workload_id"] == job.name and b.get("strain", {}).get("oom_kills"),
        since=since,
    )
    assert event["limits"]["memory_limit"] == 16
    health = bench.client.await_message(f"perf/health/{NODE}/{job.name}", lambda b: b["oom_kills"], since=since)
    assert "killed for lack of memory" in health["attention"]
