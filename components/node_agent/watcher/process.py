"""The watcher's process. Its arguments are the directory of the shared files, and `brake` if it sets brakes.

Each line on its input makes it read the plan again. It ends with its input, so it never outlives the agent.

Each line of its output is a JSON object of one of these kinds:

- A change has the fields of the message `InstantChange`. A change of a memory limit also has the fields of a
  `MemoryStep`, under the key `step`.
- A refusal stands under the key `refused`, and a proposal under the key `proposed`.
- A list of the statuses that have changed stands under the key `statuses`.
- Measurements stand under the keys `highest`, `cpu_peaks` and `braked`.
- A heartbeat has the key `problem`, whose value is null while the watcher works.
"""

import json
import os
import resource
import select
import sys
import time
from contextlib import suppress
from typing import Any, Final
lazy import ctypes

from components.node_agent.scheduler.plan import MEMORY, Member, Plan, StatusLine
from components.node_agent.scheduler.state import Measurements, Report
from components.node_agent.watcher.files import SharedFiles
from components.node_agent.watcher.kernel import memory_usage, reclaiming
from components.node_agent.watcher.kernel.brake_files import BrakeFiles
from components.node_agent.watcher.kernel.cgroup import MIB, CgroupFiles, oom_kills
from components.node_agent.watcher.kernel.idle_time import read_ticks
from components.node_agent.watcher.kernel.priority import raise_priority
from components.node_agent.watcher.pool import Pool
from components.node_agent.watcher.watcher import Watcher

HEARTBEAT_S: Final = 1.0
MEASUREMENTS_S: Final = 0.25
"""Measurements are sent at most this often."""
MEASUREMENTS_IN_LINE: Final = 20
"""More containers would not fit into the 4096 bytes that a pipe takes whole or not at all."""
STATUSES_IN_LINE: Final = 16
"""The same bound for statuses, which are longer."""
RETRY_S: Final = 0.1
_INPUT: Final = 0
_OUTPUT: Final = 1
_MCL_CURRENT: Final = 1
_MCL_ONFAULT: Final = 4


def main() -> None:
    """Watch until the input ends."""
    _prepare()
    files = SharedFiles(sys.argv[1], takes_over=True)
    pool = Pool(files, lambda _id, member: CgroupFiles(member["place"]), _available_mib)
    alarms = select.epoll()

    def open_lever(_id: str, member: Member) -> BrakeFiles | None:
        place = member["place"]
        return BrakeFiles(place["memory"][0], alarms) if place["version"] == 2 else None

    watcher = Watcher(pool, read_ticks, open_lever if "brake" in sys.argv[2:] else None)
    try:
        _watch(watcher, pool, alarms)
    finally:
        watcher.remove_brakes(time.monotonic())


def _watch(watcher: Watcher, pool: Pool, alarms: select.epoll) -> None:
    heartbeat_at = 0.0
    measurements_at = 0.0
    retry_at = 0.0
    is_outdated = True
    problem = None
    unsent: list[StatusLine] = []
    alarm = alarms.fileno()
    awaited = [_INPUT, alarm] if watcher.sets_brakes else [_INPUT]
    while True:
        now = time.monotonic()
        try:
            if is_outdated:
                watcher.refresh()
                is_outdated = False
                problem = None
            for report in watcher.look(now):
                _send(report | _memory_step(report, pool.plan))
        except OSError as error:
            # A watcher that cannot raise limits must not hold anybody.
            watcher.remove_brakes(now)
            is_outdated = True
            problem = str(error)
            retry_at = now + RETRY_S
            heartbeat_at = min(heartbeat_at, retry_at)

        unsent = _send_news(watcher, unsent)
        if now >= heartbeat_at:
            heartbeat_at = now + HEARTBEAT_S
            _send({"problem": problem})
        if now >= measurements_at and _send_measurements(watcher.measurements):
            measurements_at = now + MEASUREMENTS_S

        wake_at = min(heartbeat_at, max(watcher.due_at, retry_at))
        ready, _, _ = select.select(awaited, [], [], max(0.0, wake_at - time.monotonic()))
        if alarm in ready and alarms.poll(0):
            watcher.alarm(time.monotonic())
        if _INPUT in ready:
            if not os.read(_INPUT, 65_536):
                return
            is_outdated = True


def _send_news(watcher: Watcher, unsent: list[StatusLine]) -> list[StatusLine]:
    """Send the refusals, the proposals and some statuses. Return the statuses that could not be sent."""
    if not (unsent or watcher.has_news):
        return unsent
    for refusal in watcher.take_refusals():
        _send({"refused": refusal})
    for proposal in watcher.take_proposals():
        _send({"proposed": proposal})
    return _send_statuses(watcher, unsent)


def _memory_step(report: Report, plan: Plan) -> Report:
    """Return the key `step` for a change of a memory limit, and nothing for any other."""
    member = plan["members"].get(report["runtime_id"])
    if member is None or MEMORY not in report["after"]:
        return {}
    try:
        kills = oom_kills(member["place"])  # This tells the agent whether a kill came before or after the change.
    except OSError, ValueError:
        return {}  # The run has ended.
    step = {
        "before": report["before"][MEMORY],
        "after": report["after"][MEMORY],
        "used": report["used_memory"],
        "oom_kills": kills,
        "at": time.time(),
    }
    return {"step": step}


def _available_mib(enough: float) -> float:
    return memory_usage.available(enough=enough * MIB) / MIB


def _prepare() -> None:
    reclaiming.allow_interrupts()
    _lock_memory()
    os.set_blocking(_OUTPUT, False)
    raise_priority()
    # The watcher keeps about five files open for each container.
    with suppress(OSError, ValueError):
        _soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


def _lock_memory() -> None:
    """Keep the pages that the watcher uses in RAM, if its unit allows that. It is needed when memory is short."""
    # Small distributions package ctypes separately.
    with suppress(ImportError, OSError, AttributeError):
        ctypes.CDLL(None).mlockall(_MCL_CURRENT | _MCL_ONFAULT)


def _send_statuses(watcher: Watcher, unsent: list[StatusLine]) -> list[StatusLine]:
    """Send one line of statuses. Return them if the pipe is full, because each change is stated only once.

    One line for each look leaves the pipe to the changes of limits, and takes little time from the next look.
    """
    statuses = unsent or watcher.take_statuses(STATUSES_IN_LINE)
    if statuses and not _send({"statuses": statuses}):
        return statuses
    return []


def _send_measurements(measurements: Measurements) -> bool:
    """Send the measurements, and remove them. Return whether there were any."""
    if not (measurements.highest_memory or measurements.cpu_peaks or measurements.braked_s):
        return False
    _send_in_parts("highest", measurements.highest_memory)
    _send_in_parts("cpu_peaks", measurements.cpu_peaks)
    _send_in_parts("braked", measurements.braked_s)
    return True


def _send_in_parts(kind: str, values: dict[str, Any]) -> None:
    while values:
        count = min(len(values), MEASUREMENTS_IN_LINE)
        _send({kind: dict(values.popitem() for _ in range(count))})


def _send(line: dict[str, Any]) -> bool:
    """Return whether the line was sent."""
    try:
        os.write(_OUTPUT, json.dumps(line).encode() + b"\n")
    except BlockingIOError, BrokenPipeError:
        # If the agent does not read, the line is dropped. The agent still finds each change in the shared state.
        return False
    return True
