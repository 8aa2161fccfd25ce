"""The ports of a real container in a network of its own, as an agent with and without capabilities sees them."""

import subprocess
import sys
import time

PROGRAM = """
import sys
from components.node_agent.podman.adapter import PodmanRuntime
runtime = PodmanRuntime(sys.argv[1], 30)
print(runtime.listening_ports(runtime.resolve(sys.argv[2])))
"""


def test_the_port_of_a_child_process_is_found_and_an_agent_that_may_not_look_says_so(box):
    server = box(None, "sh", "-c", "/bin/busybox httpd -p 8080; echo listens; /bin/busybox sleep 100000")
    give_up = time.monotonic() + 30
    while not server.podman.command("logs", server.name):
        assert time.monotonic() < give_up
    for sandbox, ports in (
        ((), "frozenset({8080})"),
        (("setpriv", "--bounding-set=-all", "--inh-caps=-all"), "None"),
    ):
        command = [*sandbox, sys.executable, "-c", PROGRAM, server.podman.url, server.name]
        assert subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip() == ports
