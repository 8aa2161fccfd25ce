"""The newest measures of containers and applications."""

from collections.abc import Iterable

from components.common.aliases import Aliases
from components.tools.overview.newest import NODES_MAX, ExpiringMap, Key
from schemas.metrics import AppMetrics, ContainerMetrics, ContainerUse
from schemas.node import ContainerReport, NodeSnapshot


class Measures:
    """The newest measures by node, and by node and workload."""

    def __init__(self) -> None:
        self.uses: ExpiringMap[Key, ContainerUse | ContainerReport] = ExpiringMap()
        """What containers use. Until the first sample comes, the snapshot tells it."""
        self.apps: ExpiringMap[Key, AppMetrics] = ExpiringMap()
        """What applications measure of themselves."""
        self._nodes: dict[str, tuple[Aliases, dict[str, bool] | None]] = {}
        """From each node's last snapshot: aliases, and whether each container runs. None: the snapshot was cut."""

    def update(self, message: NodeSnapshot | ContainerMetrics | AppMetrics, now_ms: int) -> bool:
        """Take one message in. Whether there was room for all of it."""
        match message:
            case AppMetrics():
                return self.apps.put((message.node, message.workload_id), message, now_ms)
            case NodeSnapshot():
                self._take_snapshot(message)
                running = (one for one in message.containers if one.running)
                new = (one for one in running if (message.node, one.workload_id) not in self.uses)
                return self._use(message.node, new, now_ms)
            case ContainerMetrics():
                return self._use(message.node, message.containers, now_ms)

    def name_of(self, node: str, given: str) -> str:
        """The name of a container that is known by its full id, or by its model of Pullpiri; else as it is."""
        return self._nodes[node][0].name_of(given) if node in self._nodes else given

    @property
    def unmeasured(self) -> bool:
        """Whether the first sample of some container is still to come."""
        return any(isinstance(use, ContainerReport) for use in self.uses.values())

    def absence_of(self, key: Key) -> str:
        """The word "stopped" or "gone". Empty: the container runs, or nothing is known."""
        _, runs = self._nodes.get(key[0], (None, None))
        if runs is None or runs.get(key[1]):
            return ""
        return "stopped" if key[1] in runs else "gone"

    def _take_snapshot(self, snapshot: NodeSnapshot) -> None:
        node, runs = snapshot.node, {one.workload_id: one.running for one in snapshot.containers}
        if node in self._nodes or len(self._nodes) < NODES_MAX:
            aliases, _ = self._nodes.get(node, (Aliases(), None))
            aliases.learn(snapshot)
            self._nodes[node] = (aliases, None if snapshot.truncated else runs)
        for name in {*runs, *(name for on, name in self.uses if on == node and not snapshot.truncated)}:
            if not runs.get(name):  # no measure outlives its container
                self.forget((node, name))

    def forget(self, key: Key) -> None:
        """The workload is gone."""
        self.uses.pop(key, None)
        self.apps.pop(key, None)

    def forget_node(self, node: str) -> None:
        """The node is gone."""
        self._nodes.pop(node, None)

    def _use(self, node: str, containers: Iterable[ContainerUse | ContainerReport], now_ms: int) -> bool:
        kept = [self.uses.put((node, one.workload_id), one, now_ms) for one in containers]
        return all(kept)
