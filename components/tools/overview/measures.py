"""The newest measures of containers and applications."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from components.common.messaging.aliases import Aliases
from components.tools.overview.newest import NODES_MAX, ExpiringMap, Key
from schemas.instant import InstantChange
from schemas.limits import Limits
from schemas.metrics import MEASURES, VALUES_MAX, AppMetrics, ContainerMetrics, ContainerUse, NodeMetrics
from schemas.node import STATED_MAX, ContainerReport, Deployment, Heap, NodeSnapshot, Restarts, UnitReport


@dataclass
class _Node:
    """What a node's last snapshot said."""

    aliases: Aliases = field(default_factory=Aliases)
    runs: dict[str, bool] | None = None
    """Whether each container runs. None: the snapshot was cut."""
    exit_codes: dict[str, int] = field(default_factory=dict)
    """How each container last ended."""
    stable_names: dict[str, str] = field(default_factory=dict)
    frozen: frozenset[str] = frozenset()
    """The containers under `podman pause`."""
    units: dict[str, UnitReport] = field(default_factory=dict)
    deployments: dict[str, Deployment] = field(default_factory=dict)
    switched_off: frozenset[str] = frozenset()
    oom_killed: frozenset[str] = frozenset()
    """The stopped containers whose last run ended by an OOM kill."""
    heaps: dict[str, Heap] = field(default_factory=dict)
    unrecorded: dict[str, Limits] = field(default_factory=dict)
    """The instant changes that Podman has not been told of yet."""
    left_out: int = 0
    ended_with_full_shm: tuple[str, ...] = ()
    restarts: dict[str, Restarts] = field(default_factory=dict)


class Measures:
    """The newest measures by node, and by node and workload."""

    def __init__(self) -> None:
        self.uses: ExpiringMap[Key, ContainerUse | ContainerReport] = ExpiringMap()
        """What containers use. Until the first sample comes, the snapshot tells it."""
        self.apps: ExpiringMap[Key, AppMetrics] = ExpiringMap()
        """What applications measure of themselves."""
        self.loads: ExpiringMap[str, NodeMetrics] = ExpiringMap()
        """What whole nodes use."""
        self._nodes: dict[str, _Node] = {}

    def update(self, message: NodeSnapshot | NodeMetrics | ContainerMetrics | AppMetrics, now_ms: int) -> bool:
        """Take one message in. Whether there was room for all of it."""
        match message:
            case AppMetrics():
                key = (message.node, message.workload_id)
                return self.apps.put(key, _completed(message, self.apps.get(key)), now_ms)
            case NodeMetrics():
                return self.loads.put(message.node, message, now_ms)
            case NodeSnapshot():
                self._take_snapshot(message)
                running = (one for one in message.containers if one.running)
                new = (one for one in running if (message.node, one.workload_id) not in self.uses)
                return self._use(message.node, new, now_ms)
            case ContainerMetrics():
                return self._use(message.node, message.containers, now_ms)

    def expire(self, now_ms: int) -> None:
        """Forget the measures that are too old."""
        for kept in (self.uses, self.apps, self.loads):
            kept.expire(now_ms)

    def name_of(self, node: str, given: str) -> str:
        """The name of a container that is known by its full id, or by its model of Pullpiri; else as it is."""
        return self._nodes[node].aliases.name_of(given) if node in self._nodes else given

    def stable_name_of(self, key: Key) -> str | None:
        """A container's name across deployments, if it has one."""
        return self._nodes[key[0]].stable_names.get(key[1]) if key[0] in self._nodes else None

    def unit_of(self, key: Key) -> UnitReport | None:
        """A container's systemd unit, if it has one."""
        return self._nodes[key[0]].units.get(key[1]) if key[0] in self._nodes else None

    def heap_of(self, key: Key) -> Heap | None:
        """A container's language runtime, if that fixes its largest heap at its start."""
        return self._nodes[key[0]].heaps.get(key[1]) if key[0] in self._nodes else None

    def deployment_of(self, key: Key) -> Deployment | None:
        """What created a container; None: not known."""
        return self._nodes[key[0]].deployments.get(key[1]) if key[0] in self._nodes else None

    def is_switched_off(self, key: Key) -> bool:
        """Whether the agent knows that a container has the label piriscale.enabled=false."""
        return key[0] in self._nodes and key[1] in self._nodes[key[0]].switched_off

    def unrecorded_on(self, node: str) -> dict[str, Limits]:
        """The instant changes of a node that the chain has yet to record, by workload."""
        return self._nodes[node].unrecorded if node in self._nodes else {}

    def add_unrecorded(self, change: InstantChange) -> None:
        """Note an instant change until the node's next snapshot, which shows whether it is recorded."""
        node, name = self._nodes.get(change.node), change.workload_id
        if node is not None and name in (node.runs or ()):
            node.unrecorded[name] = node.unrecorded.get(name, Limits()).merged(change.after)

    def is_frozen(self, key: Key) -> bool:
        """Whether a container is under `podman pause`."""
        return key[0] in self._nodes and key[1] in self._nodes[key[0]].frozen

    def was_oom_killed(self, key: Key) -> bool:
        """Whether a container is stopped, and its last run ended by an OOM kill."""
        return key[0] in self._nodes and key[1] in self._nodes[key[0]].oom_killed

    @property
    def unmeasured(self) -> bool:
        """Whether the first sample of some container is still to come."""
        return any(isinstance(use, ContainerReport) for use in self.uses.values())

    def absence_of(self, key: Key) -> str:
        """The word "stopped" or "gone". Empty: the container runs, or nothing is known."""
        runs = self._nodes[key[0]].runs if key[0] in self._nodes else None
        if runs is None or runs.get(key[1]):
            return ""
        return "stopped" if key[1] in runs else "gone"

    def left_out_on(self, node: str) -> int:
        """How many containers did not fit into a node's snapshot."""
        return self._nodes[node].left_out if node in self._nodes else 0

    def exit_code_of(self, key: Key) -> int | None:
        """How a container last ended. One that runs has a code only if it lately crashed."""
        return self._nodes[key[0]].exit_codes.get(key[1]) if key[0] in self._nodes else None

    def restarts_of(self, key: Key) -> Restarts | None:
        """A container's restart loop; None: it is in none."""
        return self._nodes[key[0]].restarts.get(key[1]) if key[0] in self._nodes else None

    def ended_with_full_shm(self, key: Key) -> bool:
        """Whether the agent saw a workload's last ended run leave its /dev/shm full."""
        return key[0] in self._nodes and key[1] in self._nodes[key[0]].ended_with_full_shm

    def _take_snapshot(self, snapshot: NodeSnapshot) -> None:
        node, runs = snapshot.node, {one.workload_id: one.running for one in snapshot.containers}
        if node in self._nodes or len(self._nodes) < NODES_MAX:
            known = self._nodes.get(node) or _Node()
            known.aliases.learn(snapshot)
            self._nodes[node] = _node_of(snapshot, known.aliases, None if snapshot.truncated else runs)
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


def _node_of(snapshot: NodeSnapshot, aliases: Aliases, runs: dict[str, bool] | None) -> _Node:
    """What is kept of a snapshot."""
    codes = {one.workload_id: one.exit_code for one in snapshot.containers if one.exit_code is not None}
    names = {one.workload_id: one.stable_name for one in snapshot.containers if one.stable_name}
    frozen = frozenset(one.workload_id for one in snapshot.containers if one.paused)
    units = {one.workload_id: one.unit for one in snapshot.containers if one.unit}
    killed = frozenset(one.workload_id for one in snapshot.containers if one.oom_killed and not one.running)
    heaps = {one.workload_id: one.heap for one in snapshot.containers if one.heap}
    deployments = {one.workload_id: found for one in snapshot.containers if (found := _deployment(one))}
    off = frozenset(one.workload_id for one in snapshot.containers if one.policy and one.policy.untouchable)
    unrecorded = {one.workload_id: one.instant for one in snapshot.containers if one.instant}
    return _Node(
        aliases,
        runs,
        codes,
        names,
        frozen,
        units,
        deployments,
        off,
        killed,
        heaps,
        unrecorded,
        snapshot.left_out or 0,
        snapshot.ended_with_full_shm or (),
        {one.workload_id: one.restarts for one in snapshot.containers if one.restarts},
    )


def _deployment(report: ContainerReport) -> Deployment | None:
    """Agents up to 0.5.0 report no deployment, but they do report the label that names a Pullpiri model."""
    if report.deployment is None and report.model:
        return Deployment(tool="pullpiri", name=report.model[:STATED_MAX])
    return report.deployment


def _completed(sample: AppMetrics, earlier: AppMetrics | None) -> AppMetrics:
    """A sample with the earlier values that it lacks: an application may publish each metric by itself."""
    if earlier is None:
        return sample
    kept = {
        name: value
        for name in MEASURES
        if (value := getattr(earlier, name)) is not None and getattr(sample, name) is None
    }
    if (
        earlier.values.keys() - sample.values.keys()
        and len(values := earlier.values | sample.values) <= VALUES_MAX
    ):
        kept["values"] = values
    return sample.model_copy(update=kept) if kept else sample
