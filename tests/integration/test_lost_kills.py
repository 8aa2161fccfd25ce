"""The first report of an OOM kill is lost."""

from components.common.component import Instant
from components.monitoring_server.server import MonitoringServer
from components.node_agent.observing.kill_reports import REPEAT_S, REPETITIONS, KillReports
from schemas.codec import decode, encode
from schemas.limits import Amount, Limits
from schemas.metrics import KILL_REPORTS_MAX, ContainerUse
from schemas.performance import PerfDegraded
from tests.integration.vehicle import NODE

HEALTH = f"perf/health/{NODE}/app"


def test_a_repetition_raises_the_event_and_counts_once_even_after_a_restart(node):
    car = node()
    car.add("app", 200, 120, latency_ms="300")
    car.wait(3)
    server = car.components.pop(3)
    car.runtime.oom_kill("app")
    car.changed()
    car.wait(1)
    car.runtime.restart("app")
    car.components.insert(3, server)
    car.changed()
    car.wait(10)
    assert [event.strain.oom_kills for event in car.all(PerfDegraded)] == [1]
    assert (car.retained[HEALTH].oom_kills, car.memory("app")) == (1, 240)
    server = car.components[3] = MonitoringServer(car.settings, lambda: "event")
    server.start(car.now)
    server.connected(car.now)
    server.handle(car.retained[HEALTH], car.now)
    car.wait(10)
    assert car.retained[HEALTH].oom_kills == 1


def repeated(reports, times):
    return [message for number in range(times) for message in reports.tick(Instant(number * REPEAT_S, 0))]


def kill(name):
    limits = Limits(cpu_limit=1000, memory_limit=1000, cpu_shares=1024, cpuset_cpus="0-63", pids_limit=2048)
    return ContainerUse(workload_id=name, runtime_id="0" * 64, usage=Amount(), limits=limits, oom_kills=1)


def test_reports_wait_for_the_broker_however_long_and_then_end():
    reports = KillReports(NODE, 1, None, lambda: None)
    reports.add(kill("app"))
    assert not repeated(reports, 10 * REPETITIONS)
    reports.connected = True
    assert len(repeated(reports, 10 * REPETITIONS)) == REPETITIONS


def test_a_crash_loop_displaces_only_its_own_reports_and_all_fit_one_message():
    reports = KillReports(NODE, 1, None, lambda: None)
    reports.connected = True
    for name in [*(f"{number:0128}" for number in range(500)), "once", *["loop"] * 500]:
        reports.add(kill(name))
    frame = encode(repeated(reports, 1)[0].model_copy(update={"id": "1"}))
    names = [use.workload_id for use in decode(frame.topic, frame.payload).repeated_kills]
    assert (names.count("once"), names.count("loop")) == (1, KILL_REPORTS_MAX)
