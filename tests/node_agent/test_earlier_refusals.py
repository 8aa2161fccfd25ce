"""A refusal of CPU stays visible between two bursts, but is no longer in force."""

from components.node_agent.permit.refusals import RecentRefusals

REFUSAL = {"workload_id": "nav", "runtime_id": "a", "attainable": 300, "bound": "NODE", "size": 900}


def test_a_refusal_of_cpu_is_listed_for_a_minute():
    refusals, seen = RecentRefusals(), []
    for limit in ("memory_limit", "cpu_limit"):
        refusals.add(REFUSAL | {"limit": limit}, None, 0, 1)
    for _ in range(2):
        refusals.expire(now := refusals.due_at)
        seen.append((now, refusals.all, [one.limit for one in refusals.earlier]))
    assert seen == [(10, (), ["cpu_limit"]), (60, (), [])]
