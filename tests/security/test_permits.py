"""Permits on a secured broker: each node has only its own."""

from tests.cli.system import until
from tests.security.secured import secured


def test_a_node_has_only_its_own_permit(real_processes):
    with (
        secured(["resource_manager", "node_agent/a", "node_agent/b"]) as broker,
        broker.client("resource_manager") as manager,
        broker.client("node_agent/a") as agent,
    ):
        agent.subscribe("node/+/permit")
        assert not manager.publish_all(["node/b/permit", "node/a/permit"], b"permit")
        until(lambda: bool(agent.heard), "the permit arrives")
        assert agent.topics(b"permit") == {"node/a/permit"}
        own = {"node/a/permit/status", "node/a/instant"}
        others = {"node/a/permit", "node/b/permit", "resources/permit/a", "node/b/permit/status", "node/b/instant"}
        assert agent.publish_all(own | others, b"x") == others
