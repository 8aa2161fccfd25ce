"""The watcher's main loop. Its only argument is the directory of the shared files.

Each line on its input has it read the plan again. It ends with its input, so it never outlives the agent. Each
line of its output is a JSON object: a change, a refusal under the key `refused`, the highest memory usages under
the key `highest`, or a heartbeat, which has the key `problem`. A change of a memory limit also has the fields of a
`MemoryStep`, under the key `step`.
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

from components.node_agent.watcher import memory_usage, reclaiming
from components.node_agent.watcher.cgroup import MIB, CgroupFiles, oom_kills
from components.node_agent.watcher.files import SharedFiles
from components.node_agent.watcher.plan import MEMORY, Plan
from components.node_agent.watcher.pool import Pool
from components.node_agent.watcher.watcher import Report, Watcher

HEARTBEAT_S: Final = 1.0
HIGHEST_S: Final = 0.25
HIGHEST_IN_LINE: Final = 20
"""More containers would not fit into the 4096 bytes that a pipe takes whole or not at all."""
NICENESS: Final = -10
"""On a busy node the watcher should get a processor at once. Without the right to ask for that, it still works."""
RETRY_S: Final = 0.1
_INPUT, _OUTPUT = 0, 1
_MCL_CURRENT, _MCL_ONFAULT = 1, 4


def main() -> None:
    """Watch until the input ends."""
    _prepare()
    files = SharedFiles(sys.argv[1])
    pool = Pool(files, lambda _id, member: CgroupFiles(member["place"]), _available_mib)
    watcher = Watcher(pool)
    beat_at = retry_at = highest_at = 0.0
    outdated, problem = True, None
    while True:
        now = time.monotonic()
        try:
            if outdated:
                watcher.refresh()
                outdated, problem = False, None
            for report in watcher.look(now):
                _say(report | _step(report, pool.plan))
            for refusal in pool.refusals.take():
                _say({"refused": refusal})
        except OSError as error:
            outdated, problem, retry_at = True, str(error), now + RETRY_S
            beat_at = min(beat_at, now + RETRY_S)
        if now >= beat_at:
            beat_at = now + HEARTBEAT_S
            _say({"problem": problem})
        if now >= highest_at and watcher.highest:
            highest_at = now + HIGHEST_S
            _say_highest(watcher.highest)
        wake_at = min(beat_at, max(watcher.due_at, retry_at))
        if select.select([_INPUT], [], [], max(0.0, wake_at - time.monotonic()))[0]:
            if not os.read(_INPUT, 65_536):
                return
            outdated = True


def _step(report: Report, plan: Plan) -> Report:
    """The counter of kills tells the agent whether a kill came before or after this change."""
    if MEMORY in report["after"] and (member := plan["members"].get(report["runtime_id"])):
        with suppress(OSError, ValueError):  # the run has ended
            limits = {key: report[key][MEMORY] for key in ("before", "after")}
            kills = oom_kills(member["place"])
            return {"step": limits | {"used": report["used_memory"], "oom_kills": kills, "at": time.time()}}
    return {}


def _available_mib(enough: int) -> float:
    return memory_usage.available(enough=enough * MIB) / MIB


def _prepare() -> None:
    # Ctrl-C in a terminal is for the agent, which then ends the input.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    reclaiming.allow_interrupts()
    _lock_memory()
    os.set_blocking(_OUTPUT, False)
    with suppress(OSError):
        os.setpriority(os.PRIO_PROCESS, 0, NICENESS)
    with suppress(OSError, ValueError):  # it keeps about five files open for each container
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


def _lock_memory() -> None:
    """Keep the pages that the watcher uses in RAM, if its unit allows that. It is needed when memory is short."""
    with suppress(ImportError, OSError, AttributeError):
        import ctypes  # noqa: PLC0415 - small distributions package it separately

        ctypes.CDLL(None).mlockall(_MCL_CURRENT | _MCL_ONFAULT)


def _say_highest(highest: dict[str, int]) -> None:
    while highest:
        _say({"highest": dict(highest.popitem() for _ in range(min(len(highest), HIGHEST_IN_LINE)))})


def _say(line: dict[str, Any]) -> None:
    """If the agent does not read, the line is dropped. The agent still finds each change in the shared state."""
    with suppress(BlockingIOError, BrokenPipeError):
        os.write(_OUTPUT, json.dumps(line).encode() + b"\n")
