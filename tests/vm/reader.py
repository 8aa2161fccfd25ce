"""Somebody at a machine who types what the documents say, and then looks at the kernel."""

import re
import time
from typing import Final

from tests.vm.checkout import ROOT
from tests.vm.machine import Machine

PATIENCE_S: Final = 1200.0
"""On a slow and busy host, an emulated machine takes ten minutes to start all components."""
LOOK_S: Final = 4.0
SUDO: Final = 'sudo() { "$@"; }'
"""The machine has none, and root needs none."""
PATIENT: Final = r"sed -i '/^\[node_agent\]/a metrics_interval_s = 5'"
"""For a file of configuration: an emulated machine is slow to measure."""
SLOW_STARTS: Final = (
    r"printf '[Service]\nTimeoutStartSec=20min\n' | install -Dm644 /dev/stdin /etc/systemd/system/service.d/t.conf"
)
"""Beside seven other emulated components, the agent may need more time to start than its unit allows."""
BUSY_PID: Final = "$(pgrep -nf '^busybox sh -c while')"
"""Of the one busy container."""
QUOTA: Final = f"cat /sys/fs/cgroup$(cut -d: -f3 /proc/{BUSY_PID}/cgroup)/cpu.max"


def blocks(document: str, after: str, language: str = "sh") -> list[str]:
    """The blocks of code that follow some words in a document."""
    text = (ROOT / document).read_text(encoding="utf-8")
    return re.findall(rf"```{language}\n(.*?)```", text[text.index(after) :], flags=re.DOTALL)


def do(machine: Machine, script: str, user: str = "root") -> str:
    """Type lines, each of which must succeed; what they printed."""
    return machine.check("bash", "-ec", f"{SUDO}\n{script}", user=user, timeout_s=PATIENCE_S)


def until(machine: Machine, script: str, shows: str = "", user: str = "root") -> None:
    """Type lines again and again, until they succeed and print `shows`."""
    end = time.monotonic() + PATIENCE_S
    while True:
        last = machine.run("bash", "-ec", script, user=user, timeout_s=PATIENCE_S)
        if last.exit_code == 0 and shows in last.stdout:
            return
        assert time.monotonic() < end, f"no {shows!r} from {last}\n{do(machine, 'journalctl -n 40')}"
        time.sleep(LOOK_S)


def until_enforced(machine: Machine, millicores: int, meanwhile: str = ":") -> None:
    """Wait until the kernel holds the busy container to this limit."""
    until(machine, f'{meanwhile}\necho "<$({QUOTA})>"', f"<{millicores * 100} 100000>")


def get(port: int, path: str) -> str:
    """The command that prints a page, and fails unless it is OK."""
    return f"busybox wget -q -O - 'http://127.0.0.1:{port}/{path}'"
