"""Memory that runs out cannot wait for the next regular event of an episode."""

from tests.monitoring_server.driver import MonitorDriver


def test_memory_that_runs_out_while_it_is_late_is_told_at_once_and_once():
    monitor, events = MonitorDriver(), {}
    for memory in [100] * 6 + list(range(850, 990, 20)):
        for event in (*monitor.use(100, memory, after_s=0), *monitor.latency(900)):
            monitor.answer(event)
            events[event.event_id] = {one.metric for one in event.indicators}
    assert [*events.values()] == [{"latency_ms"}, {"latency_ms", "memory_percent"}]
