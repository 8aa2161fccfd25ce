"""The README's "A container of yours", word for word. Namespaces give it its own ports, Podman and services."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from components.node_agent.podman.private import missing
from tests.requirements import require

ROOT = Path(__file__).parents[2]
SCRIPT = """
set -e
ip link set lo up
for folder in /run /var/lib/containers /dev/shm; do mkdir -p $folder; mount -t tmpfs tmpfs $folder; done
apt-get() {{ :; }}  # the packages are there, and the namespace has no network
trap 'podman rm --all --force --time 0' EXIT
(
{first_terminal}
) >&2 &
wait_for() {{ for _ in $(seq 30); do .venv/bin/piriscale $1 | grep -q "$2" && return; sleep 1; done; }}
wait_for "sources --json" '"value"'
{load}
wait_for history help  # a person takes a moment to type
{rest}
"""


@pytest.mark.alone
def test_the_example_of_the_readme_raises_nginx_and_says_that_it_helped(tmp_path):
    require(missing() is None, missing() or "")
    require(all(map(shutil.which, ("wrk", "nginx", "unshare", "ip"))), "wrk, nginx, unshare and ip")
    section = (ROOT / "README.md").read_text().partition("## A container of yours")[2]
    first, second = re.findall(r"```sh\n(.*?)```", section, re.DOTALL)[:2]
    load, _, rest = second.partition("\n")
    script = SCRIPT.format(first_terminal=first, load=load, rest=rest)
    ran = subprocess.run(
        ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", "bash", "-c", script],
        cwd=ROOT,
        env={**os.environ, "COLUMNS": "250", "XDG_STATE_HOME": str(tmp_path), "TMPDIR": "/run"},
        capture_output=True,
        text=True,
        timeout=110,
        check=False,
    )
    assert ran.returncode == 0, ran.stdout + ran.stderr
    assert re.search(r"COMPLETED.*0\.1 → 0\.2.*helped", ran.stdout), ran.stdout + ran.stderr
    assert "did not help" not in ran.stdout
