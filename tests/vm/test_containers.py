"""compose.yaml with Prometheus, then the quadlets, as the documents say. Each test goes on from the last."""

import json
import tarfile
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final
from urllib.parse import urlencode

import pytest

from tests.compose import images
from tests.compose.podman import ImagePodman
from tests.compose.test_stack import SERVICES
from tests.requirements import require
from tests.system.test_prometheus import ASKED, RULES
from tests.vm import checkout
from tests.vm.columns import CHECKOUT, DEBIAN_13
from tests.vm.fleet import IMAGE, IMPORT_IMAGE, can_build
from tests.vm.machine import Machine, build_image
from tests.vm.reader import PATIENT, SLOW_STARTS, blocks, do, get, until, until_enforced

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1800), pytest.mark.usefixtures("in_order")]

PROMETHEUS: Final = f"""
FROM {images.BASE}
RUN apt-get update && apt-get install -y --no-install-recommends prometheus \\
    && rm -rf /usr/bin/promtool /var/lib/apt/lists /var/cache/apt && install -d -o nobody /prometheus
USER nobody
ENTRYPOINT ["prometheus", "--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"]
"""
"""Debian's Prometheus, with the user and the paths of the image that compose.yaml names."""
STARTED: Final = [name for name in SERVICES if name != "grafana"]
"""Debian has no Grafana."""
SOCKET: Final = "/run/piriscale-broker/1883/mqtt.sock"
NO_TIMERS: Final = "DISABLE_HC_SYSTEMD=true"
"""Eight health checks every ten seconds are more than an emulated machine can do."""
THRESHOLD: Final = """
[action_controller]
deadline_ms = 60000  # an emulated Podman is slow
[[monitoring.thresholds]]
workload = "navigation"
latency_ms = 300
cpu_percent = "off"  # it is always busy
[[policy]]
workload = "navigation"
max = { cpu = "100m" }
undo = false  # it stays slow, and an emulated machine takes minutes
restore_after_s = "never"
reclaim = false
"""
BUSY: Final = (
    f"podman run -d --name navigation --network none --cpus 0.05 --memory 64m {IMAGE} "
    "busybox sh -c 'while :; do :; done'"
)
SLOW: Final = (
    "mosquitto_pub -t metrics/node-1/app/navigation --repeat 3 "
    """-m '{"latency_ms": 450, "throughput": 12, "fps": 9}'"""
)


def shipped(into: Path) -> list[Path]:
    """Archives of the three images, and of the folder compose."""
    name, saved, folder = SERVICES["prometheus"]["image"], into / "images.tar", into / "compose.tar"
    (into / "Containerfile").write_text(PROMETHEUS, encoding="utf-8")
    with ImagePodman(Path(tempfile.mkdtemp(prefix="ps-podman-"))) as podman:
        images.build(podman, into)
        for command in (
            ("build", "--layers=false", "--network=host", "--pull=never", "--tag", name, str(into)),
            ("save", "--multi-image-archive", f"--output={saved}", images.PIRISCALE, images.BROKER, name),
        ):
            podman.command(*command, timeout_s=images.BUILD_WITHIN_S)
    with tarfile.open(folder, "w") as archive:
        archive.add(checkout.ROOT / "compose", "compose")
    return [saved, folder]


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    require(can_build() is None, can_build() or "")
    images.require_tools()
    scratch = tmp_path_factory.mktemp("containers")
    disk = checkout.disk(scratch, shipped(scratch))
    with Machine(build_image(DEBIAN_13.suite), disk, scratch, cpus=1) as machine:
        prepare(machine)
        yield machine


def query(expression: str) -> str:
    """The command that asks Prometheus."""
    return get(9090, f"api/v1/query?{urlencode({'query': expression})}")


def until_data(machine: Machine, expression: str) -> None:
    until(machine, f"{SLOW}; {query(expression)}", '"value":')


def prepare(machine: Machine) -> None:
    """Give it the images, and the folder compose with a threshold in its configuration."""
    do(machine, "touch /etc/resolv.conf")  # Podman's name server does not start without it
    do(machine, f"podman load --input {CHECKOUT}/images.tar; {IMPORT_IMAGE}")
    do(machine, f"tar -xf {CHECKOUT}/compose.tar; {PATIENT} compose/piriscale.toml")
    # Seven scrapes every 5 s would take all the time of an emulated machine.
    do(machine, "sed -i 's/scrape_interval: 5s/scrape_interval: 20s/' compose/prometheus/prometheus.yml")
    machine.check("tee", "--append", "compose/piriscale.toml", stdin=THRESHOLD)


def test_compose_starts_every_component_and_prometheus_scrapes_each(machine: Machine) -> None:
    socket, up, _status = blocks("components/docs/installations.md", "## With compose")[0].splitlines()
    do(machine, f"{socket}; {NO_TIMERS} {up} {' '.join(STARTED)}")
    until_data(machine, 'sum(up{job="piriscale"}) == 7')
    until_data(machine, "sum(piriscale_component_up) == 7")


def test_an_application_beside_compose_gets_more_cpu_in_the_kernel(machine: Machine) -> None:
    do(machine, BUSY)
    until_enforced(machine, 100, SLOW)
    until_data(machine, 'piriscale_actual_cpu_cores{workload="navigation"} == 0.1')


def test_prometheus_sees_less_memory_a_drift_and_an_unusable_message(machine: Machine) -> None:
    """Less, since the limits of the services take all the memory of this machine."""
    action = {"action_id": "less", "node": "node-1", "workload_id": "navigation", "target": {"memory_limit": 48}}
    machine.check("mosquitto_pub", "--unix", SOCKET, "-t", "scaling/action", "-m", json.dumps(action))
    until_data(machine, 'piriscale_actual_memory_bytes{workload="navigation"} == 48 * 2^20')
    # An action that is still open would put the limit back by itself, and no drift would be seen.
    until_data(machine, 'piriscale_sync_state{workload="navigation",state="SYNCHRONIZED"} == 1')
    until_data(machine, "sum(piriscale_scaling_open_actions) == 0")
    do(machine, "podman update --cpus 0.07 navigation; mosquitto_pub -t metrics/node-1/app/x -m '{garbage'")
    until_enforced(machine, 100)
    until_data(machine, "piriscale_drift_total > 0")
    until_data(machine, "piriscale_messages_rejected_total > 0")


@pytest.mark.parametrize("expression", [pytest.param(expression, id=title) for title, expression in ASKED])
def test_a_panel_of_the_dashboard_gets_numbers(machine: Machine, expression: str) -> None:
    """The range takes in the scalings above. What is not a number fails the comparison."""
    until_data(machine, f"({expression.replace('[30s]', '[30m]')}) > -Inf")


def test_every_alert_rule_is_evaluated(machine: Machine) -> None:
    groups = json.loads(do(machine, get(9090, "api/v1/rules")))["data"]["groups"]
    assert [rule["health"] for group in groups for rule in group["rules"]] == ["ok"] * len(RULES)


def test_compose_is_taken_down_and_no_service_had_to_restart(machine: Machine) -> None:
    do(machine, "podman rm --force --time 0 navigation")
    assert do(machine, "podman ps --all --format '{{.Restarts}}'").split() == ["0"] * len(STARTED)
    do(machine, "podman-compose -f $PWD/compose/compose.yaml down --volumes")
    assert "piriscale" not in do(machine, "podman ps --all; podman volume ls")


def test_an_application_beside_the_quadlets_gets_more_cpu_in_the_kernel(machine: Machine) -> None:
    do(machine, f"systemctl set-environment {NO_TIMERS}; {SLOW_STARTS}")
    do(machine, blocks("components/docs/installations.md", "## As quadlets")[0])
    do(machine, BUSY)
    until_enforced(machine, 100, SLOW)
    until(machine, get(9465, ""), "piriscale")
    assert machine.run("mosquitto_pub", "--unix", SOCKET, "-t", "any", "-n").exit_code == 0
    assert machine.run("mosquitto_pub", "--unix", SOCKET, "-t", "any", "-n", user="driver").exit_code == 1
    restarts = do(machine, "systemctl show --value --property=NRestarts --state=running 'piriscale*.service'")
    assert restarts.split() == ["0"] * (len(STARTED) - 1)
