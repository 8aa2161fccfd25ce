"""Permits on a secured broker: each node has only its own."""

from components.tools.cli.connection import subscriptions_to
from components.tools.dashboard.dashboard import Dashboard
from components.tools.debug_tap.tap import DebugTap
from components.tools.episodes.recorder import in_memory
from components.tools.overview.overview import SUBSCRIBED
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


def test_the_tools_work_where_a_broker_refuses_the_subscriptions():
    recorder, tap = in_memory().subscriptions(), DebugTap.subscriptions(None)
    for subscriptions in (subscriptions_to(*SUBSCRIBED), recorder, Dashboard.subscriptions(None), tap):
        new = [one for one in subscriptions if "permit" in one.filter or "instant" in one.filter]
        assert new
        assert all(one.optional for one in new)
