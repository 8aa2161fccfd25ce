"""What a real container's labels say, and the mode of the vehicle, hold in the whole chain."""

from tests.fixtures.podman import MakeBox
from tests.system.bench import NODE, Bench
from tests.system.test_ecu import BUSY, outcome, reporting


def test_a_latency_and_a_factor_said_beside_the_container_lead_to_its_scaling(bench: Bench, box: MakeBox) -> None:
    labels = {"piriscale.latency-ms": "300", "piriscale.factor": "1.5", "piriscale.memory-max": "lots"}
    container = box("said-1", *BUSY, cpus=0.2, memory_mib=64, labels=labels)
    since = bench.client.mark()
    state = bench.client.state(NODE, container.name, lambda b: "actual" in b)
    assert list(state["policy"]["unreadable"]) == ["piriscale.memory-max"]
    with reporting(bench.client, container.name, 450):
        told = outcome(bench, container.name, "COMPLETED", since)
    status = bench.client.await_message(
        "scaling/status", lambda b: b["action_id"] == told["action_id"] and "outcome" in b
    )
    assert status["actual"]["cpu_limit"] == 300


def test_one_that_is_not_to_be_touched_stays_as_it_was_made(bench: Bench, box: MakeBox) -> None:
    labels = {"piriscale.enabled": "False", "piriscale.latency-ms": "300"}
    container = box("said-2", *BUSY, cpus=0.2, memory_mib=64, labels=labels)
    since = bench.client.mark()
    bench.client.state(NODE, container.name, lambda b: "actual" in b)
    final = bench.client.final(bench.client.scale(NODE, container.name, target={"cpu_limit": 400}))
    assert (final["outcome"], final["reason"]) == ("REJECTED", "UNSUPPORTED")
    assert "piriscale.enabled=false" in final["message"]
    with reporting(bench.client, container.name, 450):
        told = outcome(bench, container.name, "NOT_REQUIRED", since)
    assert told["reason"] == "UNSUPPORTED"
    assert container.quota_and_period[0] == 20_000


def test_an_unreadable_label_protects_what_it_was_meant_to_protect(bench: Bench, box: MakeBox) -> None:
    for number, label in enumerate(("piriscale.enabled", "piriscale.memory-max")):
        container = box(f"unread-{number}", *BUSY, cpus=0.1, memory_mib=64, labels={label: "128"})
        bench.client.state(NODE, container.name, lambda b: "actual" in b)
        final = bench.client.final(bench.client.scale(NODE, container.name, target={"memory_limit": 96}))
        assert final["outcome"] == "REJECTED"
        assert label in final["message"]
        assert container.memory == 64 * 2**20


def test_a_mode_of_the_vehicle_holds_in_the_kernel_and_ends_with_it(bench: Bench, box: MakeBox) -> None:
    container = box("media-1", *BUSY, cpus=0.3, memory_mib=64)
    bench.client.state(NODE, container.name, lambda b: "actual" in b)
    try:
        for mode, quota in ((b'{"mode": "parking"}', 10_000), (b"", 30_000)):
            since = bench.client.mark()
            bench.client.publish("control/mode", mode, 1, retain=True)
            bench.client.await_message("scaling/status", lambda b: b.get("outcome") == "COMPLETED", since=since)
            assert container.quota_and_period == (quota, 100_000)
    finally:
        bench.client.publish("control/mode", b"", 1, retain=True)
