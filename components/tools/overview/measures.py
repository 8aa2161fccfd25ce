"""What containers and applications were measured at last; forgotten when it does not come anew."""

from collections.abc import Iterable

from components.common.aliases import Aliases
from components.tools.overview.newest import NODES_MAX, SILENT_MS, WORKLOADS_MAX, Key, Newest
from schemas.metrics import AppMetrics, ContainerMetrics, ContainerUse
from schemas.node import ContainerReport, NodeSnapshot


class Measures:
    """The newest measures by node, and by node and workload."""

    def __init__(self) -> None:
        self.uses: Newest[Key, ContainerUse | ContainerReport] = Newest(WORKLOADS_MAX)
        """What containers use. Until the first sample comes, the snapshot tells it."""
        self.apps: Newest[Key, AppMetrics] = Newest(WORKLOADS_MAX)
        """What applications measure of themselves."""
        self._there: dict[str, tuple[frozenset[str], frozenset[str] | None]] = {}
        """By node, as its last snapshot tells: names of containers that run, and of all; None: not of all."""
        self._aliases: dict[str, Aliases] = {}
        """By node: by what else its containers are known, as its snapshots tell."""

    def hear(self, message: NodeSnapshot | ContainerMetrics | AppMetrics, now_ms: int) -> bool:
        """Take one message in. Whether there was room for all of it."""
        match message:
            case AppMetrics():
                return self.apps.put((message.node, message.workload_id), message, now_ms)
            case NodeSnapshot():
                self._look(message)
                self._compare(message)
                running = (one for one in message.containers if one.running)
                new = (one for one in running if (message.node, one.workload_id) not in self.uses)
                return self._use(message.node, new, now_ms)
            case ContainerMetrics():
                return self._use(message.node, message.containers, now_ms)

    def name_of(self, node: str, given: str) -> str:
        """The name of a container that is known by its full id, or by its model of Pullpiri; else as it is."""
        return self._aliases[node].name_of(given) if node in self._aliases else given

    @property
    def unmeasured(self) -> bool:
        """Whether there are containers of which nobody has heard yet what they suffer."""
        return any(isinstance(use, ContainerReport) for use in self.uses.values())

    def absence_of(self, key: Key) -> str:
        """Whether no container of this name runs, in a word: "stopped", "gone"; empty: it runs, or who knows."""
        running, names = self._there.get(key[0], (frozenset((key[1],)), None))
        if key[1] in running or names is None:
            return ""
        return "stopped" if key[1] in names else "gone"

    def _look(self, told: NodeSnapshot) -> None:
        if told.node in self._there or len(self._there) < NODES_MAX:
            running = frozenset(one.workload_id for one in told.containers if one.running)
            names = None if told.truncated else frozenset(one.workload_id for one in told.containers)
            self._there[told.node] = (running, names)
            self._aliases.setdefault(told.node, Aliases()).learn(told)

    def _compare(self, told: NodeSnapshot) -> None:
        """Let nothing measured outlive its container."""
        running = {(told.node, one.workload_id): one.running for one in told.containers}
        measured = [key for key in self.uses if key[0] == told.node and not told.truncated]
        for key in {*measured, *running} - {key for key, runs in running.items() if runs}:
            self.forget(key)

    def forget(self, key: Key) -> None:
        """The workload is gone."""
        self.uses.pop(key)
        self.apps.pop(key)

    def forget_node(self, node: str) -> None:
        """The node is gone."""
        self._there.pop(node, None)
        self._aliases.pop(node, None)

    def forget_silent(self, now_ms: int) -> None:
        """Forget what did not come anew for long."""
        for kept in (self.uses, self.apps):
            kept.forget_silent(now_ms - SILENT_MS)

    def _use(self, node: str, containers: Iterable[ContainerUse | ContainerReport], now_ms: int) -> bool:
        kept = [self.uses.put((node, one.workload_id), one, now_ms) for one in containers]
        return all(kept)
