"""The watcher's main loop. Its only argument is the agent's state directory.

Each line on its input has the monotonic time at which the permit expires, and has it read the plan again.
It ends with its input, so it never outlives the agent. Each line of its output is a JSON object: a change, or a
heartbeat, which has the key `problem`.
"""

import json
import os
import resource
import select
import signal
import sys
import time
from contextlib import suppress
from typing import Any, Final

from components.node_agent.watcher.cgroup import CgroupFiles
from components.node_agent.watcher.files import SharedFiles
from components.node_agent.watcher.pool import Pool
from components.node_agent.watcher.watcher import Watcher

HEARTBEAT_S: Final = 1.0
NICENESS: Final = -10
"""On a busy node the watcher should get a processor at once. Without the right to ask for that, it still works."""
RETRY_S: Final = 0.1
_INPUT, _OUTPUT = 0, 1


def main() -> None:
    """Watch until the input ends."""
    _prepare()
    watcher = Watcher(Pool(SharedFiles(sys.argv[1]), lambda _id, member: CgroupFiles(member["place"])))
    expires_at = beat_at = retry_at = 0.0
    outdated, problem = True, None
    while True:
        now = time.monotonic()
        try:
            if outdated:
                watcher.refresh()
                outdated, problem = False, None
            for report in watcher.look(now) if now < expires_at else ():
                _say(report)
        except OSError as error:
            outdated, problem, retry_at = True, str(error), now + RETRY_S
            beat_at = min(beat_at, now + RETRY_S)
        if now >= beat_at:
            beat_at = now + HEARTBEAT_S
            _say({"problem": problem})
        wake_at = min(beat_at, max(watcher.due_at, retry_at)) if now < expires_at else beat_at
        if select.select([_INPUT], [], [], max(0.0, wake_at - time.monotonic()))[0]:
            if not (lines := os.read(_INPUT, 65_536)):
                return
            expires_at, outdated = float(lines.split()[-1]), True


def _prepare() -> None:
    signal.signal(
        signal.SIGINT, signal.SIG_IGN
    )  # Ctrl-C in a terminal is for the agent, which then ends the input
    os.set_blocking(_OUTPUT, False)
    with suppress(OSError):
        os.setpriority(os.PRIO_PROCESS, 0, NICENESS)
    with suppress(OSError, ValueError):  # it keeps about five files open for each container
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


def _say(line: dict[str, Any]) -> None:
    """If the agent does not read, the line is dropped. The agent still finds each change in the shared state."""
    with suppress(BlockingIOError, BrokenPipeError):
        os.write(_OUTPUT, json.dumps(line).encode() + b"\n")
