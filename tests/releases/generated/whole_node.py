"""A node with the watcher and the history, as users have it since 0.6.0, and what a script can see of it.

The runtime and the watcher's kernel are the test fixtures of the release itself, because they follow its inside.
"""

import inspect
import io
import json
import math
import runpy
from collections import Counter
from contextlib import redirect_stdout, suppress
from dataclasses import replace
from functools import cache, partial
from pathlib import Path

from tests.releases.generated.node import CLOCK, NODE, STEP_S, Node, now  # the components bind its clock on import

# isort: split

import components
from broker.bus import Delivery
from broker.frames import matches
from components import node_agent
from components.node_agent import runtime as notices
from components.node_agent.agent import NodeAgent
from components.node_agent.runtime import ContainersChanged
from components.tools.cli.commands.why import why
from components.tools.cli.errors import CliError
from components.tools.episodes import recorder
from components.tools.overview.rows import workload_row
from schemas.limits import Limits
from schemas.node import Parent
from schemas.performance import PerfEffect
from schemas.scaling import ScalingStatus

GROWING_STEP_S = 0.02
FAST_MIB_S = 50
"""Slower growth is played in the usual steps."""
BESIDE_THE_HEAP_MIB = 30
PAGES_PER_MIB = 256


@cache
def fixture(name):
    return runpy.run_path(Path(components.__file__).parents[1] / f"tests/fixtures/{name}.py")


def sleep(seconds):
    CLOCK.seconds += seconds


def not_null(document, prefix):
    keys = [f"{prefix}.{key}" for key, value in (document or {}).items() if value is not None]
    return [prefix, *keys] if keys else []


def _most(drawn, limit):
    """The MiB at which a run that starts with this limit has filled its heap."""
    return limit * drawn["heap_percent"] // 100 + BESIDE_THE_HEAP_MIB if drawn["heap_percent"] else math.inf


class WholeNode(Node):
    def __init__(self, setup, folder):
        self._folder, self._recorder, self._killed = folder, None, set()
        self._failures = Counter()
        self._most = {one["name"]: _most(one, one["memory"]) for one in setup["workloads"]}
        self._heard = {one["name"]: set() for one in setup["workloads"]}
        super().__init__(setup, folder)
        self._recorder = recorder.build(self.settings, print)
        self._recorded = cache(
            lambda topic: any(matches(one.filter, topic) for one in self._recorder.subscriptions())
        )
        self._recorder.start(now())
        self._recorder.connected(now())

    def close(self):
        self._recorder.close()
        super().close()

    # The node.

    def _make_runtime(self, total):
        runtime = fixture("simulated")["FaultyRuntime"](total, sleep=sleep)
        runtime.read = partial(self._read_stream, partial(self._read_in_pod, runtime.read))
        kind = fixture("instant")["InlineWatcher"]
        more = {"sleep": sleep} if "sleep" in inspect.signature(kind).parameters else {}
        self._watcher = kind(runtime, lambda: CLOCK.seconds, **more)
        node_agent.build.__globals__["NodeAgent"] = self._make_agent
        return runtime

    def _make_agent(self, *parts, **named):
        return NodeAgent(*parts, **named | {"pool": self._watcher.pool})

    def _drawn(self, name):
        return next(one.drawn for one in self.workloads if one.name == name)

    def _read_in_pod(self, read, container):
        pod = self._drawn(container.name)["pod"]
        return (
            replace(read(container), groups=(Parent(id="/pod", limits=Limits(**pod)),)) if pod else read(container)
        )

    def _read_stream(self, read, container):
        """The counters are those of cgroup v1, which measures no waits."""
        reading, mib_s = read(container), self._drawn(container.name)["streams_mib_s"]
        if not mib_s:
            return reading
        pages = round(CLOCK.seconds * mib_s * PAGES_PER_MIB)
        full = {"memory_limit_hits": pages, "cache_left": True, "memory_fill_percent": 100}
        counters = replace(reading.counters, memory_refaults=pages, **full)
        return replace(reading, working_set_bytes=reading.limits.memory_limit << 20, counters=counters)

    def _begin(self, number, phase):
        super()._begin(number, phase)
        for one in self.workloads:
            if event := one.drawn["events"].get(str(number)):
                self.apply(event, one)
        began, first = CLOCK.seconds, {one: one.used for one in self._running}
        while moving := [one for one in self._running if one.used != one.drawn["uses"][number]]:
            is_slow = all(0 < one.drawn["mib_s"] < FAST_MIB_S for one in moving)
            for one in moving:
                rate = one.drawn["mib_s"]
                slowly = first[one] + round(rate * (CLOCK.seconds - began))
                one.use(
                    min(one.drawn["uses"][number], slowly if is_slow else one.used + round(rate * GROWING_STEP_S))
                )
                self._end_if_full(one)
            self._step(STEP_S if is_slow else GROWING_STEP_S)

    def apply(self, event, one):
        """`event` is one of those in a workload's `events`."""
        one.use(one.drawn["uses"][0])
        one.create() if event == "re-creation" else getattr(self.runtime, event)(one.name)
        self._killed.discard(one.name)
        if one.drawn["heap_percent"]:
            self._size_heap(one)
        self._tell_agent(ContainersChanged())

    def fail(self, one, exit_code):
        self._failures[one.name] += 1
        self.runtime.stop(one.name)
        self.runtime._ended.append(replace(one.member.container, exit_code=exit_code))
        self._tell_agent(ContainersChanged())

    def _size_heap(self, one):
        """The agent learns of a run just before its program reads the limit."""
        container = one.member.container
        self._tell_agent(notices.RunBegins(container, self.runtime.read(container)))
        self._step(GROWING_STEP_S)
        self._most[one.name] = _most(one.drawn, one.member.limits.memory_limit)

    def _end_if_full(self, one):
        """At a pod's limit, the kernel kills its largest process."""
        members = [other for other in self._running if other.drawn["pod"]]
        pod_is_full = sum(other.used for other in members) > one.drawn["pod"].get("memory_limit", math.inf)
        if one.used > one.member.limits.memory_limit or pod_is_full:
            victim = max(members, key=lambda other: other.used) if pod_is_full else one
            self._killed.add(victim.name)
            self._failures[victim.name] += 1
            self.runtime.oom_kill(victim.name)
            self._tell_agent(ContainersChanged())
        elif one.used > self._most[one.name]:
            self.fail(one, 1)

    def _step(self, seconds):
        super()._step(seconds)
        for news in self._watcher.look():
            self._tell_agent(news)
        self._recorder.tick(now())

    def _tell_agent(self, news):
        agent = self.components[-1]
        self.carry(agent, agent.handle(news, now()))

    def _published(self, frame, message):
        if self._recorder and self._recorded(frame.topic):
            self._recorder.handle(Delivery(frame.topic, frame.payload, retained=False, qos=1), now())
        if isinstance(message, ScalingStatus) and message.final and not message.dry_run:
            heard, drawn = self._heard[message.workload_id], self._drawn(message.workload_id)
            heard.add(f"scaling/status {message.outcome}")
            for name in ("cpu", "memory") if message.outcome == "COMPLETED" and message.actual else ():
                if (message.actual.number(f"{name}_limit") or 0) > drawn[name]:
                    heard.add(f"scaling/status COMPLETED with more {name}")
        elif isinstance(message, PerfEffect):
            self._heard[message.workload_id].add(f"perf/effect helped={message.helped}")

    # What a script sees. Only the kinds count, because their numbers depend on the steps of the control law.

    def _seen(self, overview):
        seen = super()._seen(overview)
        seen[""] |= {"signs": sorted(self._counters()), "failed runs": self._failures.total()}
        rows = {row["workload_id"]: row for row in json.loads(json.dumps(overview.document()))["workloads"]}
        for one in self.workloads:
            answer, key = self._why(one.name), (NODE, one.name)
            signs = [*self._heard[one.name], *not_null(rows.get(one.name), "status"), *not_null(answer, "why")]
            signs += not_null(answer.get("episode"), "why.episode")
            row = workload_row(overview, key, now().epoch_ms) if key in overview.workloads else None
            seen[one.name] |= {
                "signs": sorted(signs),
                "memory": self._memory(one),
                "failed runs": self._failures[one.name],
                "page": row and f"{row.state}, {row.plain_state}",
            }
            seen[one.name] |= self._advice(one.name)
        return seen

    def _advice(self, name):
        """The numbers of `recommend`, and whether a likely leak is reported."""
        advice, demand = (
            self.retained.get(f"scaling/{kind}/{NODE}/{name}") for kind in ("recommendation", "demand")
        )
        limits = advice.recommended if advice else Limits()
        leaks = demand is not None and "likely a memory leak" in (demand.attention or "")
        return {"advised cpu": limits.cpu_limit, "advised memory": limits.memory_limit, "leak": leaks}

    def _counters(self):
        """Each counter that has counted, with its outcome if it has one."""
        families = (family for one in self.components for family in one.samples() if family.type == "counter")
        counted = (
            one for family in families for one in family.samples if one.value and one.name.endswith("_total")
        )
        return {" ".join(filter(None, (one.name, one.labels.get("outcome")))) for one in counted}

    def _why(self, name):
        with redirect_stdout(io.StringIO()) as printed, suppress(CliError):
            why(self.settings, name, as_json=True, data=self._folder)
        return json.loads(printed.getvalue() or "{}")

    def _memory(self, one):
        if not one.runs:
            return "killed" if one.name in self._killed else "ended"
        limit, baseline = one.member.limits.memory_limit, one.drawn["memory"]
        if "preallocation" in one.drawn["traits"]:
            return "preallocated" if limit == 4 * baseline else "lacks preallocation"
        return "raised" if limit > baseline else "not raised"
