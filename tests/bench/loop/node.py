"""A private Podman with piriscale on a node of a given size, and the advice that it prints."""

import json
import re
import shlex
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

from tests.bench.drive.contenders import Contender
from tests.bench.drive.node import await_permit, new_podman
from tests.bench.drive.up import PIRISCALE, up_on

SERVICE = "--label=piriscale.class=service"


class Node:
    def __init__(self, podman, configuration):
        self.podman, self._configuration = podman, configuration

    def _recommend(self, *words):
        command = [*PIRISCALE, "recommend", "-c", self._configuration, *words]
        return subprocess.run(command, check=True, capture_output=True, text=True, timeout=120).stdout

    def advice(self, *words):
        return json.loads(self._recommend("--json", *words))

    def flags(self, *words):
        """What `--format podman` prints for each of several containers. A comment before each names it."""
        printed = self._recommend("--format=podman", *words)
        return {
            name: shlex.split(line)
            for name, line in re.findall(r"^# (\S+) on .*\n(?:#  .*\n)*(--.*)", printed, re.MULTILINE)
        }

    def flags_of(self, name):
        return shlex.split(self._recommend("--format=podman", name))


@contextmanager
def running_node(millicores, mib):
    """The machine's own processes are not part of the node, so nothing is reserved for them."""
    sections = {
        "node_agent": {"capacity": {"cpu": f"{millicores}m", "memory": f"{mib}Mi"}},
        "resource_manager": {"reserved": {"cpu": 0, "memory": 0}},
        "dashboard": {"port": 0},
    }
    with (
        new_podman() as podman,
        tempfile.TemporaryDirectory(prefix="ps-bench-", dir="/tmp") as folder,
        up_on(podman, Path(folder), sections) as up,
    ):
        await_permit(Contender.PIRISCALE, up)
        yield Node(podman, Path(folder, "up.toml"))
