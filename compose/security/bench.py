"""A secured bench of two nodes, from nothing, by the commands a person would type; see compose/secured-bench."""

import argparse
import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any, Final

from broker.access import PER_NODE
from broker.mosquitto import find_mosquitto
from broker.secured import GUESTS_PORT, PORT
from components.tools.cli.assembly import ROLES, WITH_DATABASE
from components.tools.cli.demo.applications import child, free_port, last_lines
from components.tools.cli.demo.private_podman import PrivatePodman, missing
from components.tools.cli.errors import CliError

# 198.18.0.0/15 is set aside for benchmarks (RFC 2544), so no real network uses it.
_NETWORK: Final = f"198.18.{os.getpid() % 250 + 1}"
BROKER_ADDRESS: Final = f"{_NETWORK}.1"
ADDRESSES: Final = {"hpc-1": f"{_NETWORK}.11", "hpc-2": f"{_NETWORK}.12"}
NODES: Final = tuple(ADDRESSES)
WORKLOAD: Final = "navigation"
CONTROL_PLANE: Final = tuple(role for role in ROLES if role not in PER_NODE)
ENGINEER: Final = "cli/engineer"
READY_WITHIN_S: Final = 90.0
PROGRAM: Final = str(Path(sys.executable).with_name("piriscale"))
RULES: Final = Path(__file__).parents[1] / "prometheus" / "rules.yml"


class Bench:
    """Everything that runs, and where. What is started is ended by `cleanup`."""

    def __init__(self, folder: Path, cleanup: contextlib.ExitStack, *, simulated: bool) -> None:
        self.folder = folder
        self.simulated = simulated
        self._cleanup = cleanup
        self._children: dict[Path, subprocess.Popen[bytes]] = {}
        self._scraped: list[str] = []
        self._inside: dict[str, list[str]] = {}
        """The words before a command that is to run on a node."""
        self.page = free_port()
        self.certificates = folder / "certs"
        """Where the authority is; in real life not on a node."""
        self.control = folder / "control.toml"
        """Configuration of the control plane and of people."""
        folder.chmod(0o755)  # the broker's user must enter it
        (folder / "log").mkdir()

    def build(self) -> None:
        """Network, certificates, broker, control plane, agents. Raises CliError and what they raise."""
        for node in NODES:
            self._connect(node)
        self._certify()
        self._start_broker()
        self._configure()
        for component in CONTROL_PLANE:
            self._start_component(component, self.control)
        for node in NODES:
            self._start_component("node_agent", self.folder / node / "agent.toml", node)
        self._await_ready()
        self._start_prometheus()

    def command(self, *words: str) -> "subprocess.CompletedProcess[str]":
        """Run piriscale as a person."""
        environment = {**os.environ, "PIRISCALE_CONFIG": str(self.control), "PIRISCALE_IDENTITY": ENGINEER}
        return subprocess.run(
            [PROGRAM, *words], env=environment, check=False, capture_output=True, text=True, timeout=120
        )

    def _connect(self, node: str) -> None:
        """Give a node a network namespace, and a cable from there to the broker's address."""
        namespace, address = f"piriscale-{os.getpid()}-{node}", ADDRESSES[node]
        link = f"ps{os.getpid()}-{NODES.index(node) + 1}"
        _ip(f"netns add {namespace}")
        self._cleanup.callback(_ip, f"netns delete {namespace}")
        _ip(f"link add {link} type veth peer name node0 netns {namespace}")
        _ip(f"address add {BROKER_ADDRESS} peer {address} dev {link}")
        _ip(f"link set {link} up")
        _ip(f"-n {namespace} address add {address} peer {BROKER_ADDRESS} dev node0")
        _ip(f"-n {namespace} link set lo up")
        _ip(f"-n {namespace} link set node0 up")
        # Not `ip netns exec`: it mounts /sys anew, without the cgroups that an agent reads.
        self._inside[node] = ["nsenter", f"--net=/run/netns/{namespace}"]
        report(f"node {node}: network namespace {namespace}, address {address}")

    def _certify(self) -> None:
        identities = [f"node_agent/{node}" for node in NODES]
        identities += [f"application/{NODES[0]}/{WORKLOAD}", ENGINEER, "admin/engineer"]
        self._do("certs", str(self.certificates), "--host", BROKER_ADDRESS, *identities)
        into = str(self.folder / "broker")
        self._do("broker-config", str(self.certificates), "--into", into, "--bind", BROKER_ADDRESS)
        for node in NODES:  # a node gets what is its own, and nothing else
            name = f"node_agent/{node}"
            shutil.copytree(self.certificates / name, self.folder / node / "certs" / name)

    def _do(self, *words: str) -> None:
        report(f"piriscale {' '.join(words)}")
        done = self.command(*words)
        if done.returncode != 0:
            raise CliError(done.stderr)

    def _start_broker(self) -> None:
        configuration = self.folder / "broker" / "mosquitto.conf"
        report(f"mosquitto -c {configuration}")
        self._start("mosquitto", [find_mosquitto(), "-c", str(configuration)])

    def _configure(self) -> None:
        workload = {"workload": WORKLOAD, "latency_ms": 300, "cpu_percent": "off"}  # it is always busy
        control: dict[str, Any] = {
            "broker": self._broker(self.certificates),
            "monitoring": {"window": 3, "needed": 2, "thresholds": [workload]},
            "policy": [{"workload": "*", "max": {"cpu": "2", "memory": "1Gi"}}],
            "metrics": {"port": 0},
            "dashboard": {"port": self.page},
        }
        for component in WITH_DATABASE:
            control[component] = {"database": str(self.folder / f"{component}.sqlite3")}
        self.control.write_text(toml(control), encoding="utf-8")
        for node in NODES:
            home = self.folder / node
            agent = {
                "broker": self._broker(home / "certs"),
                "node_agent": {"node": node, "state_dir": str(home / "state"), **self._runtime(node)},
                "metrics": {"host": ADDRESSES[node]},  # for Prometheus, which is not on the node
            }
            (home / "agent.toml").write_text(toml(agent), encoding="utf-8")

    def _broker(self, certificates: Path) -> dict[str, Any]:
        names = {"ca_file": "ca.pem", "cert_file": "cert.pem", "key_file": "key.pem"}
        files = {key: f"{certificates}/{{identity}}/{name}" for key, name in names.items()}
        return {"url": f"mqtts://{BROKER_ADDRESS}:{PORT}", "tls": files}

    def _runtime(self, node: str) -> dict[str, Any]:
        if self.simulated or node != NODES[0]:
            report(f"{node} has simulated containers")
            return {"runtime": "simulated", "simulated_containers": 2}
        podman = self._cleanup.enter_context(PrivatePodman(self.folder / "p"))
        podman.run(WORKLOAD, "sh", "-c", "while :; do :; done", cpus=0.25, memory_mib=64)
        report(f"{node} has a real container, {WORKLOAD}, of a Podman of its own")
        return {"podman_url": podman.url}

    def _start_component(self, component: str, configuration: Path, node: str | None = None) -> None:
        port = 9464 if node else free_port()
        host = ADDRESSES[node] if node else "127.0.0.1"
        name = f"{component}/{node}" if node else component
        command = [PROGRAM, "run", component, "-c", str(configuration), "--metrics-port", str(port)]
        self._start(name, [*(self._inside[node] if node else ()), *command])
        self._scraped.append(f"{host}:{port}")

    def _start(self, name: str, command: list[str]) -> None:
        log = self.folder / "log" / f"{name.replace('/', '-')}.log"
        self._children[log] = child(command, log, self._cleanup)

    def _await_ready(self) -> None:
        until = time.monotonic() + READY_WITHIN_S
        while (lack := self._lack()) is not None:
            for log, process in self._children.items():
                if process.poll() is not None:
                    raise CliError(f"{log.stem} ended:\n{last_lines(log)}")
            if time.monotonic() > until:
                raise CliError(f"not ready after {READY_WITHIN_S:g} s: {lack}")
            time.sleep(0.5)

    def _lack(self) -> str | None:
        done = self.command("status", "--json")
        if done.returncode != 0:
            return done.stderr
        status = json.loads(done.stdout)
        ready = sum(one["state"] == "ready" for one in status["components"])
        nodes = {one["node"] for one in status["workloads"]}
        wanted = len(CONTROL_PLANE) + len(NODES)
        return None if ready >= wanted and nodes >= set(NODES) else f"{ready} of {wanted} are ready, {nodes} seen"

    def _start_prometheus(self) -> None:
        program = shutil.which("prometheus")
        if program is None:
            report("prometheus is not installed (apt-get install prometheus), so it does not watch")
            return
        place, port = self.folder / "prometheus", free_port()
        place.mkdir()
        targets = json.dumps(self._scraped)
        text = f"scrape_configs: [{{job_name: piriscale, static_configs: [{{targets: {targets}}}]}}]\n"
        text += f"global: {{scrape_interval: 5s}}\nrule_files: [{json.dumps(str(RULES))}]\n"
        (place / "prometheus.yml").write_text(text, encoding="utf-8")
        options = [f"--config.file={place}/prometheus.yml", f"--storage.tsdb.path={place}/data"]
        self._start("prometheus", [program, *options, f"--web.listen-address=127.0.0.1:{port}"])
        report(f"Prometheus watches: http://127.0.0.1:{port}")

    def describe(self) -> str:
        """What a person can do with it."""
        ecu = self.certificates / "application" / NODES[0] / WORKLOAD
        node = " ".join(self._inside[NODES[0]])
        tls = f"--cafile {ecu}/ca.pem --cert {ecu}/cert.pem --key {ecu}/key.pem"
        scaled = "sim-1" if self.simulated else WORKLOAD
        outcome = "NOT_REQUIRED, since there is no such container" if self.simulated else "a scaling to 500m"
        return f"""
The bench runs, in {self.folder}. The page: http://127.0.0.1:{self.page}
As an engineer, in another terminal:

  export PIRISCALE_CONFIG={self.control} PIRISCALE_IDENTITY={ENGINEER}
  {PROGRAM} status
  {PROGRAM} scale {scaled} --node {NODES[0]} --cpu 500m
  {PROGRAM} doctor

As an ECU of {NODES[0]}, which may publish only the latency of {WORKLOAD} (needs mosquitto-clients). Three
messages lead to {outcome}; `{PROGRAM} history` shows it:

  for n in 1 2 3; do {node} mosquitto_pub -h {BROKER_ADDRESS} -p {GUESTS_PORT} {tls} \\
    -t metrics/{NODES[0]}/app/{WORKLOAD} -m '{{"latency_ms": 450}}'; done

Ctrl-C ends it and removes everything."""


def toml(sections: dict[str, Any]) -> str:
    """A configuration: each section in a line."""
    return "".join(f"{name} = {_value(body)}\n" for name, body in sections.items())


def _value(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f"{key} = {_value(inner)}" for key, inner in value.items()) + "}"
    return f"[{', '.join(map(_value, value))}]" if isinstance(value, list) else json.dumps(value)


def report(text: str) -> None:
    """One step, for whoever watches."""
    print(f"* {text}", flush=True)


def _ip(words: str) -> None:
    done = subprocess.run(["ip", *words.split()], check=False, capture_output=True, text=True, timeout=20)
    if done.returncode != 0:
        raise CliError(f"ip {words}: {done.stderr.strip()}")


def _lacking() -> str | None:
    if os.geteuid() != 0:
        return "root, for network namespaces"
    if shutil.which("ip") is None or shutil.which("nsenter") is None:
        return "ip and nsenter (apt-get install iproute2 util-linux)"
    return None


def main() -> int:
    """Build the bench, and keep it until a signal."""
    parser = argparse.ArgumentParser(prog="compose/secured-bench", description=__doc__)
    parser.add_argument("--simulated", action="store_true", help="no Podman: simulated containers on both nodes")
    options = parser.parse_args()
    lack = _lacking() or (None if options.simulated else missing())
    if lack is not None:
        print(f"secured-bench: needs {lack}", file=sys.stderr)
        return 1
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: sys.exit(0))
    try:
        with contextlib.ExitStack() as cleanup:
            temporary = tempfile.TemporaryDirectory(prefix="ps-secured-", ignore_cleanup_errors=True)
            bench = Bench(Path(cleanup.enter_context(temporary)), cleanup, simulated=options.simulated)
            bench.build()
            print(bench.describe(), flush=True)
            while True:
                signal.pause()
    except CliError as error:
        print(f"secured-bench: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
