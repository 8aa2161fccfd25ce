"""The agent publishes the status of its limits only for a change, and not too often."""

from components.node_agent.permit.statuses import SHORTEST_GAP_S, LimitStatuses
from components.node_agent.scheduler.permit import container_permit
from components.node_agent.scheduler.plan import CPU, MEMORY
from tests.node_agent.watcher.node import member_of

MEMBERS = {
    f"id-{number}": container_permit(member_of(f"app-{number}", {CPU: 200, MEMORY: 64})) for number in range(500)
}


def line(number, slack=(400, 300, 200)):
    steady = {"condition": "STEADY", "rule": None, "unused_s": None}
    return {"runtime_id": f"id-{number}", "limit": CPU, "slack": slack, **steady}


def listed(messages):
    (message,) = messages
    return [status.workload_id for status in message.limits]


def test_limits_at_rest_cause_no_message():
    statuses = LimitStatuses("n", 1)
    statuses.add(line(number, None) for number in range(500))
    statuses.outdate()
    assert statuses.publish(MEMBERS, 0.0) == []


def test_the_first_change_is_published_at_once_and_the_next_ones_together():
    statuses = LimitStatuses("n", 1)
    statuses.add([line(0)])
    assert listed(statuses.publish(MEMBERS, 0.0)) == ["app-0"]
    statuses.add([line(1), line(2), line(0, None)])
    assert statuses.publish(MEMBERS, 0.1) == []
    assert statuses.due_at == SHORTEST_GAP_S
    assert listed(statuses.publish(MEMBERS, SHORTEST_GAP_S)) == ["app-1", "app-2"]


def test_a_long_message_is_followed_by_a_long_gap_and_is_not_repeated():
    statuses = LimitStatuses("n", 1)
    statuses.add(map(line, range(500)))
    assert len(listed(statuses.publish(MEMBERS, 0.0))) == 500
    statuses.outdate()
    assert statuses.due_at == 2.0
    assert statuses.publish(MEMBERS, 2.0) == []


def test_a_container_that_is_not_in_the_plan_is_not_listed():
    statuses = LimitStatuses("n", 1)
    statuses.add([line(0)])
    statuses.publish(MEMBERS, 0.0)
    statuses.outdate()
    assert listed(statuses.publish({}, 1.0)) == []
