"""The README's example, word for word. Namespaces give it its own ports and Podman."""

import os
import re
import shutil
import subprocess
import sys

import pytest

from components.tools.cli.demo.private_podman import missing
from tests.requirements import require
from tests.test_readme import README, blocks

READER = """
set -e
ip link set lo up
for folder in /run /var/lib /dev/shm; do mount -t tmpfs tmpfs $folder; done
apt-get() { :; }  # the packages are there, and the namespace has no network
pip() { :; }
trap 'podman rm --all --force --time 0 >&2' EXIT
wait_for() { for _ in $(seq 20); do command piriscale $1 2>&1 | grep -q "$2" && return; sleep 1; done; }
piriscale() {
    case $1 in
        up)  # in the first terminal, after Ctrl-C
            if [ -n "$up" ]; then kill $up; wait $up || true; fi
            .venv/bin/piriscale "$@" >&2 &
            up=$!
            wait_for "status --json" '"allocated"'
            kill -0 $up
            return ;;
        status) wait_for status "all is well" ;;  # a person takes a moment to type
    esac
    command piriscale "$@"
}
"""


def typed(steps, folder):
    """The output of each block of commands."""
    require(missing() is None, missing() or "")
    programs = ("wrk", "nginx", "unshare", "ip", "mosquitto_pub")
    require(all(map(shutil.which, programs)), ", ".join(programs))
    (folder / ".venv").symlink_to(sys.prefix)
    script = READER + "printf '\\f'\n".join(steps)
    ran = subprocess.run(
        ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", "bash", "-c", script],
        cwd=folder,
        env={**os.environ, "COLUMNS": "250", "XDG_STATE_HOME": str(folder), "TMPDIR": "/run"},
        capture_output=True,
        text=True,
        timeout=240,
        check=False,
    )
    print(ran.stdout, ran.stderr)
    assert ran.returncode == 0
    return ran.stdout.split("\f")


def example():
    return blocks(README, "sh")[1:]


@pytest.mark.alone
@pytest.mark.timeout(300)
def test_in_the_readme_a_service_survives_its_peak_and_a_job_borrows(tmp_path):
    _, peak = typed(example(), tmp_path)
    assert re.search(r"web .*of (128|256) MiB", peak)
    assert re.search(r"job .*borrowed \d", peak)
    assert "survived" in peak.splitlines()
