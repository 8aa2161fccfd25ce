"""Desired limits that end without an action are told in the log, and kept for `piriscale history`."""

from components.resource_manager.store.ledger import NOTICES_MAX
from schemas.codec import Cleared
from schemas.enums import ConnectionState
from schemas.node import NodeInfo
from schemas.operations import Notice
from schemas.resources import ResourceState
from tests.resource_manager.bench import NODE, container


def notices(bench):
    return bench.component.database.query("SELECT node, workload, message FROM notice")


def test_deleting_the_topic_of_a_managed_workload_is_reported_once(scaled, caplog):
    for _ in range(2):
        scaled.deliver(Cleared(ResourceState, {"node": NODE, "workload_id": "cam"}))
    ((node, workload, message),) = notices(scaled)
    assert (node, workload) == (NODE, "cam")
    assert "released by `piriscale release`" in message
    assert "cpu_limit 2500" in message
    assert caplog.messages == [f"{NODE}/cam: {message}"]


def test_a_forgotten_node_is_reported_with_the_limits_that_end(scaled):
    scaled.agent_is(ConnectionState.LOST)
    scaled.deliver(Cleared(NodeInfo, {"node": NODE}))
    ((_, workload, message),) = notices(scaled)
    assert workload is None
    assert "cam (cpu_limit 2500" in message


def test_another_image_is_reported_only_where_limits_were_desired(scaled):
    scaled.snapshot(*(container(name, runtime_id=f"{name}-2", image_id="image-2") for name in ("cam", "nav")))
    assert [workload for _, workload, _ in notices(scaled)] == ["cam"]


def test_only_the_newest_are_kept_whatever_their_age(bench):
    ledger, now_ms = bench.component.ledger, bench.now.epoch_ms
    about = {"component": "resource_manager", "at": now_ms, "node": NODE}
    ledger.commit([Notice(**about, message=str(number)) for number in range(NOTICES_MAX + 5)])
    ledger.prune(now_ms)
    assert [message for _, _, message in notices(bench)] == [str(number) for number in range(5, NOTICES_MAX + 5)]
    ledger.prune(now_ms + 25 * 3_600_000)
    assert len(notices(bench)) == NOTICES_MAX
