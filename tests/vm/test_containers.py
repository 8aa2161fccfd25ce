"""piriscale in containers, started as the documents say: by compose with Prometheus, and by quadlets."""

import json
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final
from urllib.parse import urlencode

import pytest

from tests.compose import images
from tests.compose.podman import ImagePodman
from tests.compose.test_stack import NODE, SERVICES
from tests.system.test_prometheus import ASKED
from tests.vm import checkout
from tests.vm.columns import DEBIAN_13
from tests.vm.fleet import CHECKOUT, IMAGE, IMPORT_IMAGE
from tests.vm.machine import Machine, build_image
from tests.vm.reader import PATIENT, blocks, do, get, until, until_enforced
from tests.vm.test_package import THRESHOLD

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1800), pytest.mark.usefixtures("in_order")]

PREPARE: Final = f"""
cd; tar -xf {CHECKOUT}/compose.tar; {PATIENT} compose/piriscale.toml
echo '{THRESHOLD}' >>compose/piriscale.toml
# Health checks start a Python every ten seconds in each container, which is too much for an emulated machine.
systemctl set-environment DISABLE_HC_SYSTEMD=true
"""
PROMETHEUS: Final = f"""
tar -ch /usr/bin/prometheus $(ldd /usr/bin/prometheus | grep -o '/[^ ]*') | podman import --quiet \\
    --change 'ENTRYPOINT ["/usr/bin/prometheus", "--storage.tsdb.path=/prometheus"]' \\
    - {SERVICES["prometheus"]["image"]}
"""
"""Debian's Prometheus under the name of the image, which only a registry has."""
BUSY: Final = f"""
podman run -d --replace --name navigation --network none --cpus 0.05 --memory 64m --stop-timeout 0 {IMAGE} \\
    busybox sh -c 'while :; do :; done'
"""
MEASURED: Final = json.dumps({"latency_ms": 450, "throughput": 12.5, "fps": 9})
SLOW: Final = f"mosquitto_pub -h 127.0.0.1 -t metrics/{NODE}/app/navigation -m '{MEASURED}'"


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    images.require_tools()
    scratch = tmp_path_factory.mktemp("containers")
    with ImagePodman(Path(tempfile.mkdtemp(prefix="ps-podman-"))) as podman:
        images.build(podman, scratch)
        save = ("save", "--multi-image-archive", f"--output={scratch / 'images.tar'}")
        podman.command(*save, images.PIRISCALE, images.BROKER, timeout_s=images.BUILD_WITHIN_S)
    shutil.make_archive(str(scratch / "compose"), "tar", checkout.ROOT, "compose")
    image = build_image(DEBIAN_13.suite)
    with Machine(
        image, checkout.disk(DEBIAN_13.python, scratch, scratch.glob("*.tar")), scratch, cpus=1
    ) as machine:
        yield machine


def query(expression: str) -> str:
    return get(9090, f"api/v1/query?{urlencode({'query': expression})}")


def test_the_images_are_taken_in(machine: Machine) -> None:
    for script in (PREPARE, IMPORT_IMAGE, PROMETHEUS, f"podman load --input {CHECKOUT}/images.tar"):
        do(machine, script)


def test_compose_starts_all_and_prometheus_reaches_each_component(machine: Machine) -> None:
    _build, _build_broker, socket, up, _status = blocks("compose/README.md", "## On a vehicle")[0].splitlines()
    do(machine, f"cd; {socket}; DISABLE_HC_SYSTEMD=true {up} {' '.join(SERVICES.keys() - {'grafana'})}")
    until(machine, query('sum(up{job="piriscale"}) == 7'), '"value"')


def test_an_application_beside_compose_gets_more_cpu_in_the_kernel(machine: Machine) -> None:
    do(machine, BUSY)
    until_enforced(machine, 100, SLOW)


def test_prometheus_has_data_for_every_panel_of_the_dashboard(machine: Machine) -> None:
    action = {"action_id": "by-hand", "node": NODE, "workload_id": "navigation", "target": {"memory_limit": 96}}
    do(machine, f"mosquitto_pub -h 127.0.0.1 -t scaling/action -m '{json.dumps(action)}'")
    do(machine, "mosquitto_pub -h 127.0.0.1 -t perf/degraded -m garbage")
    for _title, expression in ASKED:
        until(machine, f"{SLOW}; {query(expression)}", '"value"')


def test_quadlets_start_all_and_an_application_gets_more_cpu_in_the_kernel(machine: Machine) -> None:
    do(machine, f"cd; podman-compose -f compose/compose.yaml down --volumes\n{BUSY}")
    until_enforced(machine, 50)
    do(machine, "cd\n" + blocks("compose/quadlet/README.md", "#")[0])
    until_enforced(machine, 100, SLOW)
    until(machine, get(9465, ""), "piriscale")
