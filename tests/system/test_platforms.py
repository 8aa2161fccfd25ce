"""Real containers as vehicles deploy them: by `kube play`, or named and labelled as by Pullpiri and Ankaios."""

import json
import subprocess
import sys
import time
from pathlib import Path

import pytest

from components.cli.demo.private_podman import IMAGE
from schemas.messages.node import MODEL_LABEL
from tests.fixtures.broker import free_port
from tests.fixtures.podman import Box
from tests.system.bench import NODE, running
from tests.system.test_ecu import BUSY, reporting

SMALL = {"cpus": 0.1, "memory_mib": 32}
HOST = ["--network=host"]
UNTIL_GO = "until [ -e /go ]; do /bin/busybox sleep 0.1; done"
IDLE = ("sleep", "100000")


def httpd(port, before="true"):
    return "sh", "-c", f"{before}; echo ok >/index.html; /bin/busybox httpd -f -p 127.0.0.1:{port}; true"


def go(podman, name):
    Path(podman.command("mount", name), "go").touch()


def document(kind, name, containers, **metadata):
    members = [
        {"name": member, "image": IMAGE, "imagePullPolicy": "Never", "command": ["/bin/busybox", *command]}
        for member, command in containers.items()
    ]
    spec = {"hostNetwork": True, "containers": members}
    return json.dumps({"apiVersion": "v1", "kind": kind, "metadata": {"name": name, **metadata}, "spec": spec})


def probed(port):
    return {"piriscale.probe": f":{port}/", "piriscale.latency-ms": "5000"}


@pytest.fixture(scope="module")
def port():
    return free_port()


@pytest.fixture(scope="module")
def system(module_podman, port):
    # The usual infra container would need a program that not every machine has.
    module_podman.command("create", "--name", "infra", IMAGE, "/bin/busybox")
    sleeps = f"--change=ENTRYPOINT {json.dumps(['/bin/busybox', *IDLE])}"
    module_podman.command("commit", "--quiet", sleeps, "--change=CMD []", "infra", "localhost/infra")
    with (module_podman.directory / "containers.conf").open("a") as file:
        file.write('infra_image = "localhost/infra"\n')
    brake = document("Model", "brake", {"main": IDLE}, annotations={"piriscale.enabled": "false"})
    maps = document("Model", "maps", {"log": IDLE, "web": IDLE}, labels=probed(port))
    (models := module_podman.directory / "models.yaml").write_text(f"{brake}\n---\n{maps}")
    with running(
        {"podman_url": module_podman.url},
        pullpiri={"models": (str(models),)},
        source=[{"workload": "nav", "probe": f"http://127.0.0.1:{port}/"}],
        monitoring={"thresholds": [{"workload": "nav", "latency_ms": 5000}]},
    ) as up:
        yield up


@pytest.fixture
def podman(module_podman):
    yield module_podman
    module_podman.command("pod", "rm", "--all", "--force", "--time", "0")
    module_podman.remove_containers()


def scale(system, name, cpu, *, called=None):
    system.client.state(NODE, name, lambda body: "actual" in body)
    return system.client.final(system.client.scale(NODE, called or name, target={"cpu_limit": cpu}))


def assert_protected(system, podman, name):
    box = Box(podman, name, "")
    before, final = box.quota_and_period, scale(system, name, 200)
    assert final["outcome"] == "REJECTED" and "piriscale.enabled=false" in final["message"]
    assert box.quota_and_period == before


def await_sources(system, names, since=0):
    """Wait until just these workloads have a source, each with a value."""
    system.client.await_message(
        f"node/{NODE}/sources",
        lambda body: (
            [(one["workload_id"], "value" in one) for one in body.get("sources", ())]
            == [(name, True) for name in names]
        ),
        since=since,
    )


def status(system):
    command = [Path(sys.executable).with_name("piriscale"), "status", "--needs", "-c", system.configuration]
    return " ".join(subprocess.run(command, capture_output=True, text=True, check=False).stdout.split())


def test_an_annotation_protects_against_a_label(system, podman):
    podman.run(
        "noted", labels={"piriscale.enabled": "true"}, options=["--annotation=piriscale.enabled=false"], **SMALL
    )
    assert_protected(system, podman, "noted")


def test_the_label_of_a_pod_protects_its_members(system, podman):
    podman.command("pod", "create", "--name=safe", "--label=piriscale.enabled=false", *HOST)
    podman.run("member", options=["--pod=safe"], **SMALL)
    assert_protected(system, podman, "member")


def test_kube_play_gives_the_probe_to_the_member_that_begins_to_listen(system, podman, port, tmp_path):
    members = {"log": IDLE, "web": httpd(port, UNTIL_GO)}
    pod = document("Pod", "shop", members, labels=probed(port), annotations={"piriscale.enabled": "false"})
    (tmp_path / "pod.yaml").write_text(pod)
    podman.command("kube", "play", str(tmp_path / "pod.yaml"))
    assert_protected(system, podman, "shop-log")
    assert_protected(system, podman, "shop-web")
    go(podman, "shop-web")
    await_sources(system, ["shop-web"])
    reports = {one["workload_id"]: one for one in system.client.heard(f"node/{NODE}/actual")[-1]["containers"]}
    assert reports["shop-log"]["policy"] == {"enabled": False}
    assert reports["shop-log"]["group"] == reports["shop-web"]["group"]


def test_the_labels_of_pullpiris_models_count_and_a_missing_model_is_told(system, podman, port):
    for name, command in {
        "brake_main": IDLE,
        "brake_not_in_our_copy": IDLE,
        "maps_log": IDLE,
        "maps_web": httpd(port),
        "radio_tuner": IDLE,
    }.items():
        podman.run(name, *command, labels={MODEL_LABEL: name.partition("_")[0]}, options=HOST, **SMALL)
    assert_protected(system, podman, "brake_main")
    assert_protected(system, podman, "brake_not_in_our_copy")
    await_sources(system, ["maps_web"])
    system.client.await_message("component/resource_manager/main", lambda body: "radio" in body["misread"])
    assert "Pullpiri runs radio, which no configured model describes" in status(system)


def deploy_as_ankaios(podman, digit, port):
    name = f"nav.{digit * 64}.agent_A"
    podman.run(name, *httpd(port), labels={"name": name, "agent": "agent_A"}, options=HOST, **SMALL)
    return name


def grantable_cpu(system):
    return system.client.heard(f"resources/capacity/{NODE}")[-1]["allocatable"]["cpu"]


def await_allocated(system, cpu, since):
    system.client.await_message(
        f"resources/capacity/{NODE}", lambda body: body["allocated"]["cpu"] == cpu, since=since
    )


def test_jobs_that_finished_hold_nothing_and_need_no_attention(system, podman):
    for name in ("job-a", "job-b"):
        podman.run(name, "sh", "-c", UNTIL_GO, options=["--rm"], **SMALL)
        assert scale(system, name, 300)["outcome"] == "COMPLETED"
        since = system.client.mark()
        go(podman, name)
    await_allocated(system, 0, since)
    assert "job-" not in status(system)


def test_a_paused_container_is_neither_probed_nor_degraded(system, podman, port):
    podman.run("frozen", *httpd(port), labels={**probed(port), "piriscale.fps-min": "20"}, options=HOST, **SMALL)
    await_sources(system, ["frozen"])
    since = system.client.mark()
    podman.command("pause", "frozen")
    await_sources(system, [], since)
    for _ in range(6):  # as a watcher outside the container would
        system.client.say(f"metrics/{NODE}/app/frozen", {"fps": 0}, qos=0)
        system.client.await_message(f"metrics/{NODE}/containers", since=system.client.mark())
    assert not system.client.heard("perf/degraded", since)
    since = system.client.mark()
    podman.command("unpause", "frozen")
    await_sources(system, ["frozen"], since)


def test_each_deployment_by_ankaios_has_the_name_the_source_and_the_room(system, podman, port):
    most = grantable_cpu(system) * 2 // 3
    for digit in "ab":
        podman.remove_containers()
        name = deploy_as_ankaios(podman, digit, port)
        await_sources(system, [name])
        final = scale(system, name, most, called="nav")
        assert (final["outcome"], final["workload_id"]) == ("COMPLETED", name), final
        assert Box(podman, name, "").quota_and_period[0] == most * 100
    since = system.client.mark()
    podman.remove_containers()
    deploy_as_ankaios(podman, "d", port)
    await_allocated(system, 100, since)


def test_the_room_of_a_removed_container_goes_to_one_that_is_late(system, podman):
    podman.run("late", *BUSY, labels={"piriscale.latency-ms": "300", "piriscale.cpu-max": "200m"}, **SMALL)
    podman.run("holder", cpus=(grantable_cpu(system) - 100) / 1000, memory_mib=32)
    assert scale(system, "holder", grantable_cpu(system) - 100)["outcome"] == "COMPLETED"
    podman.command("rm", "--force", "--time", "0", "holder")
    with reporting(system.client, "late", 450):
        system.client.state(NODE, "late", lambda body: body["actual"]["cpu_limit"] == 200)
    assert Box(podman, "late", "").quota_and_period[0] == 20_000


@pytest.mark.extended
def test_a_container_that_started_before_piriscale_gets_the_rest_of_its_boost(own_podman):
    own_podman.run("early", *BUSY, labels={"piriscale.startup-cpu": "300m", "piriscale.startup-s": "120"}, **SMALL)
    time.sleep(6)
    with running({"podman_url": own_podman.url}) as later:
        later.client.state(NODE, "early", lambda body: body["actual"]["cpu_limit"] == 300)
        assert Box(own_podman, "early", "").quota_and_period[0] == 30_000
