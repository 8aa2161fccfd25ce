"""The node of the generated setups, driven step by step by a scene. `probe.py` calls `play`."""

import json
import logging
import os
import tempfile
from collections import Counter
from contextlib import ExitStack, closing
from dataclasses import replace
from functools import partial
from importlib import import_module
from pathlib import Path

from tests.releases.generated.node import CLOCK, IN_MEMORY, NETWORK, NODE, STEP_S
from tests.releases.generated.setups import setup_of
from tests.releases.generated.whole_node import WholeNode
from tests.releases.twins.scene import Draw

# isort: split

from schemas.metrics import AppMetrics

BEGINS_AT_S = 1000.0


class Stage(WholeNode):
    """All components and the watcher, on a simulated clock. `apps` has the containers by name."""

    def __init__(self, setup, folder):
        self.messages = []
        """Each message that was published, with its `seconds`."""
        self._throttled_us, self._throttled_at = Counter(), {}
        super().__init__(setup, folder)
        self.apps = {one.name: one for one in self.workloads}

    @property
    def seconds(self):
        return CLOCK.seconds - BEGINS_AT_S

    def steps(self, seconds, step_s=STEP_S):
        """Let time pass. Before each step, this yields the seconds since the first."""
        for number in range(round(seconds / step_s)):
            yield number * step_s
            self._step(step_s)

    def wait(self, seconds, step_s=STEP_S):
        for _ in self.steps(seconds, step_s):
            pass

    def report(self, name, **measures):
        """Publish a sample of the application's own metrics."""
        self.carry(None, [AppMetrics(node=NODE, workload_id=name, **measures)])

    def limits(self, name):
        return self.apps[name].member.limits

    def heard(self, kind, name, since_s=0.0):
        """The messages about a workload whose class has this name."""
        found = (one for at, one in self.messages if at >= since_s and type(one).__name__ == kind)
        return [one for one in found if one.workload_id == name]

    def seen(self):
        """What the generated setups compare, by workload."""
        return self._seen(self._overview())

    def _published(self, frame, message):
        self.messages.append((self.seconds, message))
        super()._published(frame, message)

    def _make_runtime(self, total):
        runtime = super()._make_runtime(total)
        runtime.read = partial(self._read_throttled_time, runtime.read)
        return runtime

    def _read_throttled_time(self, read, container):
        """A container that needs twice its limit is throttled for half of the time."""
        reading, member = read(container), self.runtime._members[container.id]
        if reading.counters.cpu_throttled_us is not None:
            return reading
        run, need = (container.id, member.container.pid), member.usage.cpu
        share = max(0.0, 1 - (member.limits.cpu_limit or need) / need) if need else 0.0
        self._throttled_us[run] += 1e6 * share * (CLOCK.seconds - self._throttled_at.get(run, CLOCK.seconds))
        self._throttled_at[run] = CLOCK.seconds
        counters = replace(reading.counters, cpu_throttled_us=round(self._throttled_us[run]))
        return replace(reading, counters=counters)


def _start(stack, *workloads, cpu=4000, memory=16_384, file=None, kind=Stage):
    """`kind` may be a subclass of `Stage`."""
    folder = stack.enter_context(
        tempfile.TemporaryDirectory(dir=IN_MEMORY if os.access(IN_MEMORY, os.W_OK) else None)
    )
    setup = json.loads(json.dumps(setup_of(workloads, cpu, memory, file or {})))
    return stack.enter_context(closing(kind(setup, Path(folder))))


def _answer(scene, seed):
    module, name = scene.split(":")
    CLOCK.seconds = BEGINS_AT_S
    NETWORK.servers.clear()
    with ExitStack() as stack:
        return getattr(import_module(module), name)(partial(_start, stack), Draw(seed))


def play(scenes, seeds):
    """For each scene, named as `module:function`, its answer for each seed."""
    logging.disable(logging.WARNING)
    return [[_answer(scene, seed) for seed in seeds] for scene in scenes]
