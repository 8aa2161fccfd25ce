"""Real containers as vehicles deploy them: by `kube play`, or named and labelled as by Pullpiri and Ankaios."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from components.node_agent.podman.private import IMAGE
from schemas.node import MODEL_LABEL
from tests.fixtures.broker import free_port
from tests.fixtures.podman import Box
from tests.system.bench import NODE, running

SMALL = {"cpus": 0.1, "memory_mib": 32}
HOST = ["--network=host"]
IDLE = ("sleep", "100000")


def httpd(port, before="true"):
    return "sh", "-c", f"{before}; echo ok >/index.html; /bin/busybox httpd -f -p 127.0.0.1:{port}; true"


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
    module_podman.command("rm", "--all", "--force", "--time", "0")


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
    members = {"log": IDLE, "web": httpd(port, "until [ -e /go ]; do /bin/busybox sleep 0.1; done")}
    pod = document("Pod", "shop", members, labels=probed(port), annotations={"piriscale.enabled": "false"})
    (tmp_path / "pod.yaml").write_text(pod)
    podman.command("kube", "play", str(tmp_path / "pod.yaml"))
    assert_protected(system, podman, "shop-log")
    assert_protected(system, podman, "shop-web")
    podman.command("exec", "shop-web", "/bin/busybox", "touch", "/go")
    await_sources(system, ["shop-web"])
    reports = {one["workload_id"]: one for one in system.client.heard(f"node/{NODE}/actual")[-1]["containers"]}
    assert reports["shop-log"]["policy"] == {"enabled": False}
    assert reports["shop-log"]["group"] == reports["shop-web"]["group"]


def test_the_labels_of_pullpiris_models_count_and_a_missing_model_is_told(system, podman, port):
    for name, command in {
        "brake_main": IDLE,
        "maps_log": IDLE,
        "maps_web": httpd(port),
        "radio_tuner": IDLE,
    }.items():
        podman.run(name, *command, labels={MODEL_LABEL: name.partition("_")[0]}, options=HOST, **SMALL)
    assert_protected(system, podman, "brake_main")
    await_sources(system, ["maps_web"])
    system.client.await_message("component/resource_manager/main", lambda body: "radio" in body["misread"])
    assert "Pullpiri runs radio, which no configured model describes" in status(system)
