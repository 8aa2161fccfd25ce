"""Pullpiri's stress metrics: only a change is a sample."""

import json

from tests.metrics_adapter.driver import AdapterDriver


def stress(latency, pid=7, name="router"):
    return {"process_name": name, "pid": pid, "core_count": None, "fps": 24.5, "latency": latency, "cpu_loads": []}


def test_an_unchanged_or_old_value_is_no_sample():
    adapter = AdapterDriver(pullpiri="http://10.0.0.9:8080", process="router")
    dead, other = stress(9000, pid=3), stress(5, name="other")
    assert adapter.poll(json.dumps([dead, stress(10)])) == []
    assert adapter.poll(json.dumps([dead, stress(450)])) == [{"latency_ms": 450, "fps": 24.5}]
    assert adapter.poll(json.dumps([stress(450), other, dead])) == []
    assert adapter.status.value == 450
    assert set(adapter.asked) == {"http://10.0.0.9:8080/api/v1/metrics/stressmonitor"}


def test_a_process_that_is_missing_is_named_and_read_when_it_comes():
    adapter = AdapterDriver(pullpiri="http://10.0.0.9:8080/x", process="router", as_="fps")
    assert adapter.poll(json.dumps([stress(5, name="ruoter")])) == []
    assert "it has ruoter" in adapter.status.error
    assert adapter.poll(json.dumps([stress(5)])) == [{"fps": 24.5}]
    assert adapter.poll("<html>") == []
    assert "no stress metrics" in adapter.status.error
