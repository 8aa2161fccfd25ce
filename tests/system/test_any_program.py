"""Unchanged programs in real containers, tried as a new user would: with one label, or with a probe."""

import json
import os
import time
from pathlib import Path

import pytest

from tests.bench.drive.load import Users
from tests.fixtures import programs
from tests.fixtures.broker import free_port
from tests.fixtures.vehicle_programs import Camera, Grpc, Redis, installed
from tests.metrics_adapter.test_https import self_signed
from tests.system.bench import NODE, running
from tests.system.test_why import cli

pytestmark = pytest.mark.slow

WITHIN_S = 60
SERVICE = {"piriscale.class": "service"}
FILMS = "-nostdin -v error -re -f lavfi -i testsrc2=s=960x540:r=30 -c:v libx264 -preset veryfast -f null -"
JAVA = """
class Main {
    public static void main(String[] words) throws Exception {
        var server = com.sun.net.httpserver.HttpServer.create(new java.net.InetSocketAddress("127.0.0.1", %d), 0);
        server.createContext("/", asked -> { asked.sendResponseHeaders(204, -1); asked.close(); });
        server.start();
    }
}
"""


@pytest.fixture(scope="module")
def login_port():
    return free_port()


@pytest.fixture(scope="module")
def system(module_podman, login_port):
    login = {"workload": "login*", "probe": f"https://127.0.0.1:{login_port}/a", "accept": 401, "verify": False}
    agent = {"podman_url": module_podman.url, "metrics_interval_s": 1, "sync_interval_s": 600}
    with running(agent, source=[login], resource_manager={"absent_hold_s": 0}) as up:
        yield up
        assert "Traceback" not in up.log


@pytest.fixture
def podman(module_podman, system):
    yield module_podman
    module_podman.remove_containers()


def probed(place, latency_ms=3000):
    return {"piriscale.probe": place, "piriscale.latency-ms": latency_ms}


def await_source(system, name, wanted):
    def has_it(body):
        return any(one["workload_id"] == name and wanted(one) for one in body["sources"])

    system.client.await_message(f"node/{NODE}/sources", has_it, timeout_s=WITHIN_S)


def works(source):
    return "value" in source and "error" not in source


def await_its(system, topic, name, wanted=lambda _: True):
    return system.client.await_message(
        topic, lambda body: body["workload_id"] == name and wanted(body), timeout_s=WITHIN_S
    )


def await_limit(system, name, limit, wanted):
    await_its(
        system, "scaling/status", name, lambda one: one["outcome"] == "COMPLETED" and wanted(one["actual"][limit])
    )


def late_by_latency(system, name):
    events = [body for body in system.client.heard("perf/degraded") if body["workload_id"] == name]
    return any(one["metric"] == "latency_ms" for body in events for one in body["indicators"])


def films(podman, name, **how):
    return programs.program(podman, name, installed("ffmpeg", "ffmpeg"), *FILMS.split(), **how)


def test_a_probe_on_the_port_of_redis_or_grpc(system, podman):
    for name, kind, scheme, wanted in (
        ("redis", Redis, "", lambda one: "does not speak HTTP" in one.get("error", "")),
        ("routes", Grpc, "", lambda one: "grpc://" in one.get("error", "")),
        ("routes-asked-right", Grpc, "grpc://", works),
    ):
        port = free_port()
        kind(podman, name, port, labels=probed(f"{scheme}:{port}", 3000 if scheme else 0.01))
        await_source(system, name, wanted)
    assert not late_by_latency(system, "redis") and not late_by_latency(system, "routes")


def test_its_own_certificate_and_a_path_that_answers_401(system, podman, login_port, tmp_path):
    files = dict(
        zip(("crt", "key"), (Path(one).read_text() for one in self_signed(tmp_path / "own")), strict=True)
    )
    for name, port in (("tls", free_port()), ("login", login_port)):
        server = f"""listen 127.0.0.1:{port} ssl; ssl_certificate /srv/crt; ssl_certificate_key /srv/key;
            location = /a {{ return 401; }}"""
        labels = probed(f"https://:{port}/{'health' if name == 'tls' else 'a'}")
        programs.nginx(podman, name, free_port(), server=server, files=files, labels=labels)
        await_source(system, name, works)


def test_an_application_that_starves_behind_a_redirect_is_helped(system, podman):
    front, behind = free_port(), free_port()
    programs.nginx(podman, "app", behind, cpus=0.05)
    server = (
        f"location = / {{ return 302 /app/health; }} location /app/ {{ proxy_pass http://127.0.0.1:{behind}/; }}"
    )
    programs.nginx(
        podman, "front", front, server=server, labels=probed(f":{front}/", 300) | {"piriscale.depends-on": "app"}
    )
    await_source(system, "front", works)
    with Users(behind, lambda _: 20):
        await_limit(system, "app", "cpu_limit", lambda cpu: cpu > 50)
    assert late_by_latency(system, "front")


def test_redis_with_the_one_label_is_helped(system, podman):
    redis = Redis(podman, "cache", cpus=0.04, labels=SERVICE)
    redis.late_s(3)
    assert await_its(system, "perf/degraded", "cache")["indicators"][0]["metric"] == "piriscale.held_back_percent"
    await_limit(system, "cache", "cpu_limit", lambda cpu: cpu > 40)


@pytest.mark.extended
def test_a_probe_follows_its_container_to_a_new_address(system, podman):
    network = podman.command("network", "create", "--disable-dns", f"piriscale-moved-{os.getpid()}")
    try:
        podman.run("stays", options=["--network", network])  # keeps the bridge, and so the route
        serve = ("httpd", "-f", "-p", "8080", "-h", "/etc")
        podman.run("moves", *serve, options=["--network", network], labels=probed(":8080/hostname"))
        await_source(system, "moves", works)
        old = podman.inspect("moves")["NetworkSettings"]["Networks"][network]["IPAddress"]
        podman.command("network", "disconnect", network, "moves")
        await_source(system, "moves", lambda one: "cannot reach" in one.get("error", ""))
        podman.command("network", "connect", "--ip", new := f"{old.rpartition('.')[0]}.99", network, "moves")
        await_source(system, "moves", lambda one: works(one) and new in one["address"])
        assert not late_by_latency(system, "moves")
    finally:
        podman.command("rm", "--force", "--ignore", "--time", "0", "moves")
        podman.command("network", "rm", "--force", "--time", "0", network)


@pytest.mark.extended
def test_status_and_why_tell_of_an_ffmpeg_that_starves(system, podman):
    boxes = [
        films(podman, "plain", cpus=0.05),
        films(podman, "ranked", cpus=0.05, labels={"piriscale.priority": 100}),
    ]
    for box in boxes:
        await_its(system, f"perf/health/{NODE}/{box.name}", box.name, lambda body: body["starving"])
        status = cli(system, "status", "--workload", box.name)
        why = json.loads(cli(system, "why", box.name, "--json").stdout)
        print(status.stdout, *why["text"], sep="\n")
        assert (
            status.exit_code == 0 and "all is well" not in status.stdout and "nothing watches it" in status.stdout
        )
        assert "throttled in" in " ".join(why["text"]) and why["text"][-1].endswith("class=service")
        assert box.quota_and_period[0] == 5000, "no released label begins to scale"


@pytest.mark.alone
@pytest.mark.extended
def test_ffmpeg_with_the_one_label_keeps_its_raise_for_the_next_peak(system, podman):
    with Camera(podman, "camera", cpus=0.05, labels=SERVICE) as camera:
        camera.late_s(10)
        time.sleep(8)
        assert camera.box.quota_and_period[0] >= 10_000
        await_its(system, f"scaling/demand/{NODE}/camera", "camera", lambda body: body["headroom"] > 0)


@pytest.mark.alone
@pytest.mark.extended
def test_ffmpeg_that_waits_for_a_processor_gets_weight(system, podman):
    for number in range(3):
        programs.xz(podman, f"job-{number}", options=["--cpuset-cpus=0"])
    box = films(podman, "crowded", cpus=0.8, labels=SERVICE, options=["--cpuset-cpus=0"])
    await_limit(system, "crowded", "cpu_shares", lambda shares: shares > 2048)
    assert box.quota_and_period[0] >= 80_000


@pytest.mark.alone
@pytest.mark.extended
def test_a_jvm_is_helped_through_its_start_and_keeps_nothing_of_it(system, podman):
    port, java = free_port(), installed("java", "default-jdk-headless")
    how = {
        "files": {"Main.java": JAVA % port},
        "options": [f"--volume={one}:{one}:ro" for one in Path("/etc").glob("java-*")],
    }
    box = programs.program(podman, "jvm", java, "/srv/Main.java", cpus=0.1, labels=probed(f":{port}/"), **how)
    began = time.monotonic()
    assert await_its(system, "perf/degraded", "jvm")["starting"]
    await_limit(system, "jvm", "cpu_limit", lambda cpu: cpu > 100)
    programs.await_listening(box, port)
    print(f"ready after {time.monotonic() - began:.1f} s")
    await_limit(system, "jvm", "cpu_limit", lambda cpu: cpu == 100)
