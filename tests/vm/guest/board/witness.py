"""Compares what piriscale publishes about containers with the kernel's own files."""

import threading
import time

from tests.vm.guest.board.system import field, limit_in_force

LOOK_S = 0.25
SPAN_S = 4
"""A claim of throttling covers the time since the previous sample, and arrives a little later."""
SAMPLES = "metrics/piriscale/containers"


class Witness:
    """Reads the throttling counters of both cgroups of some containers, until the scene ends."""

    def __init__(self, stage, containers):
        self._stage, self._cgroups = stage, {one.name: one.cgroup for one in containers}
        self._readings, self._ended = [], threading.Event()
        stage.subscribe(SAMPLES)
        (thread := threading.Thread(target=self._follow)).start()
        stage.callback(thread.join)
        stage.callback(self._ended.set)

    def _follow(self):
        while not self._ended.wait(LOOK_S):
            self._readings.append((time.time(), {name: self._throttling(name) for name in self._cgroups}))

    def _throttling(self, name):
        files = (level / "cpu.stat" for level in (self._cgroups[name], self._cgroups[name].parent))
        return [field(file, counter) for file in files for counter in ("nr_throttled", "throttled_usec")]

    def was_ever_throttled(self, name):
        return any(self._throttling(name))

    def _uses(self, name):
        samples = self._stage.heard(SAMPLES)
        return [(at, use) for at, body in samples for use in body["containers"] if use["workload_id"] == name]

    def _was_throttled(self, name, at):
        """Whether a counter moved shortly before this time; None: the readings do not cover that."""
        before = [counters for read_at, counters in self._readings if read_at <= at - SPAN_S]
        after = [counters for read_at, counters in self._readings if read_at >= at + LOOK_S]
        return before[-1][name] != after[0][name] if before and after else None

    def throttling(self):
        """How many claims and how many calm samples the counters confirm, and the false claims."""
        found = {"confirmed": 0, "calm": 0, "false": []}
        for name in self._cgroups:
            for at, body in (*self._uses(name), *self._stage.heard("node/piriscale/instant", name)):
                claims = any(
                    body.get(key) for key in ("cpu_throttled_percent", "cpu_throttled_ms", "throttled_ms")
                )
                match claims, self._was_throttled(name, at):
                    case True, True:
                        found["confirmed"] += 1
                    case False, False:
                        found["calm"] += 1
                    case True, False:
                        found["false"].append((round(at - self._stage.began, 3), body))
        return found

    def wrong_limits(self):
        """Each limit that the newest state or sample of a container has otherwise than the kernel."""
        wrong = []
        for name, cgroup in self._cgroups.items():
            kernel = {f"{kind}_limit": limit_in_force(cgroup, kind) for kind in ("cpu", "memory")}
            published = {
                "state": self._stage.last(f"resources/state/piriscale/{name}").get("actual", {}),
                "sample": next((use["limits"] for _, use in reversed(self._uses(name))), {}),
            }
            for where, limits in published.items():
                wrong += [(name, where, limits, kernel) for key in kernel if limits.get(key) != kernel[key]]
        return wrong
