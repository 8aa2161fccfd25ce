"""What an agent reports by itself about its node: periodic metrics, and the node's size and capabilities."""

from collections.abc import Callable, Mapping
from itertools import chain
from typing import Any, Final

import psutil

from components.common.component import Instant, Output
from components.node_agent.closer import Closer
from components.node_agent.observe import FailedObservation, Observation, Observer
from components.node_agent.reporter import Reporter
from components.node_agent.runtime import ContainerRuntime, ContainerRuntimeError, RuntimeInfo
from components.node_agent.work import Poller
from schemas.limits import Amount, Limits
from schemas.metrics import ContainerMetrics, NodeMetrics
from schemas.node import Capability, NodeInfo

INFO_RETRY_S: Final = 5.0
NEVER_CHANGEABLE: Final = {
    "huge_pages": "given to a container when it is created; re-create it",
    "numa": "memory nodes cannot be moved under a running container; re-create it",
    "kernel_parameters": "belong to the host, not to a container; set them there",
}


class MachineUse:
    """The use of the machine this runs on."""

    def __init__(self) -> None:
        self._last = psutil.cpu_times()

    def __call__(self, node: str) -> NodeMetrics:
        """The current usage. CPU counts since the previous call in any thread; psutil would count per thread."""
        last, self._last = self._last, psutil.cpu_times()
        spent = [max(0.0, now - before) for now, before in zip(self._last[:8], last[:8], strict=True)]
        idle, whole = spent[3] + spent[4], sum(spent)  # idle, and idle while it waits for disks
        memory, network = psutil.virtual_memory(), psutil.net_io_counters()
        disks = psutil.disk_io_counters()  # None where there are no disks
        return NodeMetrics(
            node=node,
            cpu_usage=round(100 * (whole - idle) / whole, 1) if whole else 0.0,
            cpu_count=psutil.cpu_count() or 1,
            used_memory=memory.total - memory.available,
            total_memory=memory.total,
            rx_bytes=network.bytes_recv if network else 0,
            tx_bytes=network.bytes_sent if network else 0,
            read_bytes=disks.read_bytes if disks else 0,
            write_bytes=disks.write_bytes if disks else 0,
        )


class Metrics:
    """Use of node and containers, every period. A period is left out while the one before is still being read."""

    def __init__(
        self,
        node: str,
        runtime: ContainerRuntime,
        observer: Observer,
        reporter: Reporter,
        *,
        node_use: Callable[[str], NodeMetrics],
        closer: Closer,
        interval_s: float,
        seen: Callable[[Observation | FailedObservation, Instant], list[Output]],
    ) -> None:
        """`seen` receives each observation."""
        self._node = node
        self._node_use = node_use
        self._runtime = runtime
        self._observer = observer
        self._reporter = reporter
        self._closer = closer
        self._interval_s = interval_s
        self._seen = seen
        self._due_at = 0.0
        self._poller = Poller("metrics")

    def tick(self, now: Instant) -> list[Output]:
        """Begin when due."""
        if self._poller.busy or now.monotonic < self._due_at:
            return []
        self._due_at = max(self._due_at + self._interval_s, now.monotonic + self._interval_s / 2)
        return self._poller.poll(self._look, self._read)

    def _look(self) -> tuple[NodeMetrics, Observation | FailedObservation, Mapping[str, int]]:
        """The node, its containers, and those that ended by an OOM kill. Blocks."""
        seen = self._observer.all(fresh=False)
        return self._node_use(self._node), seen, self._runtime.oom_deaths()

    def _read(
        self, found: tuple[NodeMetrics, Observation | FailedObservation, Mapping[str, int]], now: Instant
    ) -> list[Output]:
        """The metrics; of the node alone, when the containers could not be seen."""
        node, seen, oom_deaths = found
        outputs: list[Output] = [node]
        if isinstance(seen, Observation):
            still = self._reporter.still_running(seen)
            batches = list(self._reporter.uses(still, now.epoch_ms, oom_deaths))
            self._closer.seen(still, chain.from_iterable(batches), now)
            outputs += [ContainerMetrics(node=self._node, containers=batch) for batch in batches]
        return [*outputs, *self._seen(seen, now)]


class Info:
    """The node's info: published at the start, on changes, and periodically, in case somebody deleted it."""

    def __init__(
        self,
        here: Mapping[str, Any],
        runtime: ContainerRuntime,
        interval_s: float,
        known: Callable[[Instant], list[Output]],
    ) -> None:
        """`here`: the fields that identify the sender. `known` is called after the runtime was asked."""
        self.last: NodeInfo | None = None
        self.problem: str | None = None
        self._here = here
        self._runtime = runtime
        self._known = known
        self._wanted = True
        self._poller = Poller("info")
        self._due_at = 0.0
        self._interval_s = interval_s
        self._again_at = 0.0

    def want(self, now: Instant) -> list[Output]:
        """Ask the runtime again: it may be another version since."""
        self._wanted, self._due_at = True, now.monotonic
        return self.tick(now)

    def seen_total(self, total: Amount, now: Instant) -> list[Output]:
        """Ask again if the machine is not what it was: a CPU went away, or came."""
        return self.want(now) if self.last is not None and self.last.total != total else []

    def tick(self, now: Instant) -> list[Output]:
        """Begin when due."""
        if self.last is not None and now.monotonic >= self._again_at:
            return self._say(self.last, now)
        if self._poller.busy or not self._wanted or now.monotonic < self._due_at:
            return []
        self._wanted = False
        return self._poller.poll(self._ask, self._read, self._failed)

    def _ask(self) -> RuntimeInfo | str:
        """The runtime's info, or a text that says why it is unavailable. Blocks."""
        try:
            return self._runtime.info()
        except ContainerRuntimeError as error:
            return str(error)

    def _read(self, found: RuntimeInfo | str, now: Instant) -> list[Output]:
        """Publish the info if it has changed."""
        said: list[Output] = []
        if isinstance(found, str):
            missed = self._wanted  # the runtime may have come while it was asked
            self._wanted, self._due_at = True, now.monotonic + (0.0 if missed else INFO_RETRY_S)
        elif (news := self._told(found)) != self.last:
            said = self._say(news, now)
        self.problem = found if isinstance(found, str) else None
        return [*said, *self._known(now)]

    def _failed(self, error: Exception, now: Instant) -> list[Output]:
        """A bug ended the query. It is treated like a runtime that cannot answer."""
        return self._read(f"the agent failed to ask the runtime what it is: {error}; see its log", now)

    def _say(self, info: NodeInfo, now: Instant) -> list[Output]:
        self.last = info
        self._again_at = now.monotonic + self._interval_s
        return [info]

    def _told(self, info: RuntimeInfo) -> NodeInfo:
        capabilities = {
            limit: Capability(supported=limit not in info.unsupported, reason=info.unsupported.get(limit))
            for limit in Limits.model_fields
        }
        never = {what: Capability(supported=False, reason=why) for what, why in NEVER_CHANGEABLE.items()}
        return NodeInfo(
            **self._here,
            total=info.total,
            podman_version=info.version[:256],
            cgroup_version=info.cgroup_version,
            rootless=info.rootless,
            simulated=info.simulated,
            capabilities=capabilities | never,
        )
