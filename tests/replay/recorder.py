"""Records a watcher. It imports only the standard library, so that it also runs in the watcher's process.

A recording has one line of JSON for each call of the watcher:

- `call` and `now` name the method and its time.
- `readings` has the values that differ from those at the end of the call before.
- `outcomes` has, for each write, whether it failed and which readings it changed.
- `decided` has what the watcher wrote, reported, proposed and refused, and when it wanted to look next.
"""

import json
import math

from components.node_agent.scheduler.plan import CPU, MEMORY
from components.node_agent.scheduler.state import Measurements
from components.node_agent.watcher.pool import Pool
from components.node_agent.watcher.watcher import Watcher
from tests.replay.frozen import UNREADABLE, FrozenNode


def call_watcher(watcher, node, call, now):
    """Make one call on a frozen node. Returns what the watcher has decided."""
    state_before = json.loads(node.readings["state"])
    decided = {}
    try:
        decided["reports"] = watcher.refresh() if call == "refresh" else getattr(watcher, call)(now)
    except OSError:
        decided["failed"] = True
    decided["writes"] = node.writes
    if call == "look":
        decided["proposals"] = watcher.take_proposals()
        decided["refusals"] = watcher.take_refusals()
        decided["next_look_at"] = watcher.due_at
    decided["highest"] = watcher.measurements.highest_memory
    decided["cpu_peaks"] = watcher.measurements.cpu_peaks
    decided["braked"] = watcher.measurements.braked_s
    watcher.measurements = Measurements()
    state = json.loads(node.readings["state"])
    decided["shared"] = {key: value for key, value in state.items() if value != state_before.get(key)}
    return {key: value for key, value in decided.items() if value}


def _attempt(read, *arguments):
    try:
        return read(*arguments)
    except OSError, ValueError, LookupError:
        return UNREADABLE


class Recorder:
    """Stands in for a `Watcher`. The real one decides on a frozen node, and its writes go to the real node."""

    def __init__(self, file, pool, read_ticks, open_lever=None):
        self.sets_brakes = open_lever is not None
        self.measurements = Measurements()
        self._proposals, self._refusals = [], []
        self._file, self._pool, self._read_ticks, self._open_lever = file, pool, read_ticks, open_lever
        self._levers, self._outcomes, self._last = {}, [], {}
        self._plan, self._plan_text, self._now = None, None, 0.0
        self._node = FrozenNode(self._carry_out)
        self._node.begin({"ticks": self._ticks()})
        self._write_line({"ticks": self._ticks(), "brakes": self.sets_brakes})
        frozen_pool = Pool(self._node, self._node.open_cgroup, self._node.available_mib)
        frozen_lever = self._node.open_lever if open_lever else None
        self._watcher = Watcher(frozen_pool, self._node.ticks, frozen_lever)

    @property
    def due_at(self):
        return self._watcher.due_at

    @property
    def has_news(self):
        return bool(self._proposals or self._refusals) or self._watcher.has_news

    def refresh(self):
        self._record("refresh", self._now)

    def look(self, now):
        return self._record("look", now).get("reports", [])

    def alarm(self, now):
        self._record("alarm", now)

    def remove_brakes(self, now):
        self._record("remove_brakes", now)

    def take_proposals(self):
        proposals, self._proposals = self._proposals, []
        return proposals

    def take_statuses(self, at_most=None):
        return self._watcher.take_statuses(at_most)

    def take_refusals(self):
        refusals, self._refusals = self._refusals, []
        return refusals

    def _record(self, call, now):
        self._now = now
        self._outcomes = []
        with self._pool.locked() as state:  # The agent must not change the shared state while the node is frozen.
            self._saved = json.dumps(state)
            readings = self._read_node(now) | {"state": self._saved}
            changed = {name: value for name, value in readings.items() if self._last.get(name, ()) != value}
            self._node.begin(self._last | changed)
            decided = call_watcher(self._watcher, self._node, call, now)
            self._save_state()
        self._last = self._node.readings
        line = {"call": call, "now": now, "readings": changed, "outcomes": self._outcomes, "decided": decided}
        self._write_line(line)
        self._pass_on(decided)
        return decided

    def _pass_on(self, decided):
        self._proposals += decided.get("proposals", [])
        self._refusals += decided.get("refusals", [])
        measured = (decided.get(name, {}) for name in ("highest", "cpu_peaks", "braked"))
        self.measurements.add(Measurements(*measured))
        if decided.get("failed"):
            raise OSError("the watcher could not write a limit")

    def _write_line(self, line):
        self._file.write(json.dumps(line, separators=(",", ":")) + "\n")
        self._file.flush()

    def _ticks(self):
        return [[number, *ticks] for number, ticks in self._read_ticks().items()]

    def _read_node(self, now):
        pool = self._pool
        if pool.plan is not self._plan:
            self._plan, self._plan_text = pool.plan, json.dumps(pool.plan)
        readings = {"plan": self._plan_text, "ticks": self._ticks()}
        if pool.plan["host_margin"] is not None:
            readings["available"] = pool.available_mib(math.inf)
        for container_id, cgroup in pool.cgroups.items():
            values = {
                "group": cgroup.group,
                "time": _attempt(cgroup.cpu_time_us),
                CPU: _attempt(cgroup.limit, CPU),
                MEMORY: _attempt(cgroup.limit, MEMORY),
                "total": _attempt(cgroup.memory_total),
                "memory": _attempt(cgroup.memory),
                "cpu": _attempt(cgroup.cpu),
                "waited": _attempt(cgroup.waited_us, now),
                "real_time": _attempt(cgroup.has_real_time_threads),
            }
            readings |= {f"{container_id} {name}": value for name, value in values.items()}
            readings |= self._read_lever(container_id)
            readings[f"{cgroup.group} group_time"] = _attempt(cgroup.group_cpu_time_us)
        return readings

    def _read_lever(self, container_id):
        member = self._pool.plan["members"].get(container_id)
        if self._open_lever and member and container_id not in self._levers and member["place"]["version"] == 2:
            self._levers[container_id] = self._open_lever(container_id, member)
        lever = self._levers.get(container_id)
        if lever is None:
            return {}
        return {
            f"{container_id} firm": lever.is_firm,
            f"{container_id} trips": _attempt(lever.trips),
            f"{container_id} stalled": _attempt(lever.stalled_s),
        }

    def _save_state(self):
        if self._node.readings["state"] != self._saved:
            self._saved = self._node.readings["state"]
            self._pool.store.save(json.loads(self._saved))

    def _carry_out(self, write):
        kind, container_id, *arguments = write
        has_failed = False
        changed = {}
        self._save_state()
        try:
            if kind == "limit":
                self._pool.cgroups[container_id].set_limit(*arguments[:2])
            elif kind == "brake":
                changed[f"{container_id} braked"] = self._levers[container_id].set(*arguments)
            elif kind == "thaw":
                self._levers[container_id].thaw()
            else:
                self._levers[container_id].close()
        except OSError, ValueError:
            has_failed = True
        if kind == "limit":
            name = arguments[0]
            changed[f"{container_id} {name}"] = _attempt(self._pool.cgroups[container_id].limit, name)
        else:
            changed |= self._read_lever(container_id)
        self._outcomes.append([write, has_failed, changed])
        return has_failed, changed
