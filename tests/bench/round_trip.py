"""Whether a recommendation is safe to paste: `python -m tests.bench.round_trip [PROGRAM]...`.

Each program is observed under generous limits. Then it is created with the advice, and gets the same load without
piriscale. A third play has two thirds of the advised memory: if that is enough too, the advice was too high.
Needs root and Podman.
"""

import argparse
import math
import socket
import sys
import tempfile
import time
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

from rich.console import Console
from rich.table import Table

from components.tools.cli.demo.private_podman import PrivatePodman, PrivatePodmanError
from tests.fixtures.broker import free_port
from tests.fixtures.database import write_rows
from tests.fixtures.programs import XZ, nginx, program, sqlite, text
from tests.system.bench import NODE, running

THRESHOLD_S = 0.2
INTERVAL_S = 0.25
GET = b"GET /page HTTP/1.0\r\nAccept-Encoding: gzip\r\n\r\n"
CONNECT = b"\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c\x00\x00"
PAGE = {"page": text(50)}
DATABASE_MB = 60


def mosquitto(podman, name, port, **how):
    files = {"conf": f"listener {port} 127.0.0.1\nallow_anonymous true\nuser root\n"}
    return program(podman, name, "/usr/sbin/mosquitto", "-c", "/srv/conf", files=files, **how)


def http_server(podman, name, port, **how):
    command = f"/usr/bin/python3 -m http.server -b 127.0.0.1 -d /srv {port}"
    return program(podman, name, *command.split(), files=PAGE, **how)


def compressor(podman, name, port, **how):
    """A new xz for each request, so its memory comes in short spikes."""
    script = f"""
import socket, subprocess
server = socket.create_server(("127.0.0.1", {port}))
while True:
    with server.accept()[0] as client:
        client.recv(4096)
        client.send(subprocess.check_output(["{XZ}", "-6c", "/srv/page"]))
"""
    return program(podman, name, "/usr/bin/python3", "-c", script, files=PAGE, **how)


PROGRAMS = {
    "nginx": nginx,
    "sqlite": partial(sqlite, megabytes=DATABASE_MB),
    "mosquitto": mosquitto,
    "http.server": http_server,
    "xz": compressor,
}


class Play(NamedTuple):
    """How a play went. A program that did not start, or died, has infinite times."""

    ready_s: float = math.inf
    late_s: float = math.inf

    def keeps_up_with(self, generous):
        return self.late_s <= generous.late_s + 1 and self.ready_s <= 3 * generous.ready_s


def answers(name, port):
    with suppress(OSError), socket.create_connection(("127.0.0.1", port), timeout=5) as connection:
        connection.sendall(CONNECT if name == "mosquitto" else GET)
        with connection.makefile("rb") as answer:
            return bool(answer.read(4 if name == "mosquitto" else -1))
    return False


def play(podman, name, seconds, millicores, mib):
    port, created, late_s = free_port(), time.monotonic(), 0.0
    labels = {"piriscale.latency-ms": f"{THRESHOLD_S * 1000:.0f}"}
    try:
        PROGRAMS[name](podman, name, port, cpus=millicores / 1000, memory_mib=mib, labels=labels)
        while not answers(name, port):
            assert time.monotonic() < created + 5, "it does not start"
            time.sleep(0.02)
        began = time.monotonic()
        for due in (began + step * INTERVAL_S for step in range(1, round(seconds / INTERVAL_S))):
            time.sleep(max(0, due - time.monotonic()))
            assert answers(name, port), "it died"
            late_s += INTERVAL_S * (time.monotonic() - due > THRESHOLD_S)
        return Play(began - created, late_s)
    except (AssertionError, PrivatePodmanError):
        return Play()
    finally:
        podman.command("rm", "--force", "--ignore", "--time", "0", name)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", nargs="*", default=list(PROGRAMS))
    parser.add_argument("--seconds", type=int, default=15, help="of each play")
    arguments, screen, met = parser.parse_args(), Console(), True
    table = Table("program", "advice", "ready, s", "late, s", "safe", "2/3 of the memory is enough")
    with PrivatePodman(Path(tempfile.mkdtemp(prefix="ps-bench-"))) as podman:
        write_rows(podman.directory / "sqlite.db", DATABASE_MB)
        for name in arguments.programs:
            again = partial(play, podman, name, arguments.seconds)
            agent = {"podman_url": podman.url, "metrics_interval_s": 1}
            with running(agent, policy_manager={"observe": True}) as bench:
                generous = again(1000, 512)
                assert generous != Play(), f"{name} fails under generous limits"
                told = bench.client.heard(f"scaling/recommendation/{NODE}/{name}")[-1]
            screen.print(f"{name}: {told['message']}")
            cpu, mib = told["recommended"]["cpu_limit"], told["recommended"]["memory_limit"]
            advised, smaller = again(cpu, mib), again(cpu, math.ceil(mib / 1.5) - 1)
            safe, wasteful = advised.keeps_up_with(generous), smaller.keeps_up_with(generous)
            times = (f"{before:.2f} → {after:.2f}" for before, after in zip(generous, advised, strict=True))
            table.add_row(name, f"{cpu}m, {mib} MiB", *times, str(safe), str(wasteful))
            met &= safe and not wasteful
    screen.print(table)
    return 0 if met else 1


if __name__ == "__main__":
    sys.exit(main())
