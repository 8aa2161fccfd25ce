"""All nodes and workloads that reported recently. Their number is bounded; silent or removed ones are dropped."""

import logging
from collections.abc import Iterator
from typing import Final

from components.common.aliases import Aliases
from components.common.labelled import policy_for, thresholds_for, thresholds_of_lender
from components.common.metrics import counter
from components.common.settings import Settings
from components.monitoring_server.window import NEVER
from components.monitoring_server.workload import Rules, Workload
from schemas.labels import OwnPolicy
from schemas.metrics import NodeMetrics
from schemas.node import NodeInfo, NodeSnapshot

_log = logging.getLogger(__name__)

WORKLOADS_MAX: Final = 100_000
WORKLOADS_OF_NODE_MAX: Final = 2_000
"""A client that may publish for one node cannot invent more workloads than this."""
NODES_MAX: Final = 10_000
NODES_NAMED: Final = 4
_NO_MORE: Final = ", and there is no room for more: others are not watched; check the names below metrics/"
SILENT_S: Final = 300.0
"""Measurements older than this are forgotten."""


class Node:
    """One node and its workloads by name."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.metrics: NodeMetrics | None = None
        self.metrics_at = NEVER
        self.info: NodeInfo | None = None
        self.workloads: dict[str, Workload] = {}
        self.aliases = Aliases()
        """Snapshots fill them. Samples add ids, because a snapshot may come later or be truncated."""
        self.policies: dict[str, OwnPolicy] = {}
        """The policies from container labels, by container name."""

    def learn_id(self, workload: Workload) -> bool:
        """Make the id in a workload's samples its alias. False: it has none, or a container has it as its name."""
        other = self.workloads.get(workload.runtime_id)
        if not workload.runtime_id or (other is not None and other.runtime_id):
            return False
        self.aliases.known[workload.runtime_id] = workload.name
        return True


class Fleet:
    """The nodes by name. Samples refused for lack of room are counted."""

    def __init__(self, settings: Settings) -> None:
        self.nodes: dict[str, Node] = {}
        self.workloads = 0
        self.refused = counter("piriscale_samples_refused", "Samples of workloads for which there was no room")
        self.forgotten = 0
        """Workloads that fell silent."""
        self._full: set[str] = set()
        """Nodes for which the warning "no room for more workloads" was logged."""
        self._lenders: dict[str, set[str]] = {}
        """The workloads that lend room, by node. They outlive a `Node`, because loans arrive only once."""
        self._configured = self._settings = settings
        self._silent_s = max(SILENT_S, 2 * settings.monitoring.stale_s)

    def __iter__(self) -> Iterator[Workload]:
        for node in self.nodes.values():
            yield from node.workloads.values()

    def node(self, name: str) -> Node | None:
        """The node with this name. A new one is created, unless there are too many: then None."""
        found = self.nodes.get(name)
        if found is None:
            if len(self.nodes) >= NODES_MAX:
                self.refused.inc()
                return None
            found = self.nodes[name] = Node(name)
        return found

    def admit(self, node: Node, name: str) -> Workload | None:
        """A new workload; None when there are too many."""
        if self.workloads >= WORKLOADS_MAX or len(node.workloads) >= WORKLOADS_OF_NODE_MAX:
            self.refused.inc()
            if node.name not in self._full and len(self._full) < NODES_MAX:
                self._full.add(node.name)
                text = "no room for more workloads of %s, which has %d; the others are not watched"
                _log.warning(text, node.name, len(node.workloads))
            return None
        self.workloads += 1
        found = node.workloads[name] = Workload(node.name, name, self._rules(node, name))
        found.startup = found.starts = bool(policy_for(self._settings, name, node.policies.get(name)).startup)
        return found

    def _rules(self, node: Node, name: str) -> Rules:
        """The settings and thresholds that apply to a workload. One bad sample degrades a lender."""
        settings, own = self._settings, node.policies.get(name)
        if name in self._lenders.get(node.name, ()):
            return settings.monitoring.model_copy(update={"needed": 1}), thresholds_of_lender(settings, name, own)
        return settings.monitoring, thresholds_for(settings, name, own)

    @property
    def problem(self) -> str | None:
        """A text that says which nodes are full, or that the fleet is; None: there is room."""
        if self.workloads >= WORKLOADS_MAX or len(self.nodes) >= NODES_MAX:
            return f"{self.workloads} workloads of {len(self.nodes)} nodes are measured{_NO_MORE}"
        known = {name: len(self.nodes[name].workloads) for name in self._full if name in self.nodes}
        self._full = {name for name, count in known.items() if count >= WORKLOADS_OF_NODE_MAX}
        if not self._full:
            return None
        named = ", ".join(sorted(self._full)[:NODES_NAMED])
        return f"{WORKLOADS_OF_NODE_MAX} workloads are measured for {named}{_NO_MORE}"

    def identify(self, node: Node, workload: Workload, runtime_id: str) -> Workload | None:
        """Note that a workload now is another container.

        Drops and returns the workload that was watched under this id while its name was unknown, if any.
        """
        node.aliases.forget(workload.runtime_id, workload.name)
        node.aliases.known.pop(workload.name, None)  # a name wins over another container's id
        workload.runtime_id = runtime_id
        stray = node.workloads.pop(runtime_id, None) if node.learn_id(workload) else None
        self.workloads -= stray is not None
        return stray

    def find(self, node: str, name: str) -> Workload | None:
        """The workload, if it is known."""
        found = self.nodes.get(node)
        return found.workloads.get(name) if found else None

    def compare(self, node: Node, snapshot: NodeSnapshot) -> None:
        """Learn the aliases in a snapshot, and forget the workloads whose container is gone.

        A stopped container loses only its measurements; if it starts again, its episode continues. A workload that
        was never measured as a container, such as one on an ECU, is in no snapshot, and stays.
        """
        there = {container.workload_id: container for container in snapshot.containers}
        for workload in list(node.workloads.values()):
            if (found := there.get(workload.name)) is not None:
                workload.apply_report(running=found.running, started_at=found.started_at)
            elif (workload.use or workload.runtime_id) and not snapshot.truncated:
                self._remove(node, workload)
        node.aliases.learn(snapshot)
        for workload in node.workloads.values():
            node.learn_id(workload)

    def relabelled(self, node: Node, snapshot: NodeSnapshot) -> list[Workload]:
        """Apply the current labels. Drops and returns the workloads whose rules changed."""
        labels = {one.workload_id: one.policy for one in snapshot.containers if one.policy}
        kept = snapshot.truncated and len(node.policies) <= WORKLOADS_OF_NODE_MAX
        before, node.policies = node.policies, node.policies | labels if kept else labels
        return self._drop_changed(node) if before != node.policies else []

    def lend(self, name: str, lenders: set[str]) -> list[Workload]:
        """Set the current lenders of a node. Drops and returns the workloads whose rules changed."""
        self._lenders.pop(name, None)
        if lenders and len(self._lenders) < NODES_MAX:
            self._lenders[name] = lenders
        return self._drop_changed(self.nodes[name]) if name in self.nodes else []

    def in_mode(self, mode: str | None) -> list[Workload]:
        """Set the vehicle mode. Drops and returns the workloads whose rules changed."""
        self._settings = self._configured.in_mode(mode)
        return [workload for node in self.nodes.values() for workload in self._drop_changed(node)]

    def _drop_changed(self, node: Node) -> list[Workload]:
        """Drop the workloads whose rules changed. Their next sample creates them again."""
        changed = [one for name, one in node.workloads.items() if one.rules != self._rules(node, name)]
        for workload in changed:
            self._remove(node, workload)
        return changed

    def _remove(self, node: Node, workload: Workload) -> None:
        del node.workloads[workload.name]
        self.workloads -= 1

    def drop(self, name: str) -> None:
        """Forget a node that went away, and its workloads."""
        gone = self.nodes.pop(name, None)
        self._full.discard(name)
        if gone is not None:
            self.workloads -= len(gone.workloads)

    def forget_silent(self, now: float) -> None:
        """Forget workloads and nodes that have long been silent, and the old measurements of the others."""
        since = now - self._silent_s
        for name, node in list(self.nodes.items()):
            if node.metrics_at < since:
                node.metrics = None
            silent = [w for w in node.workloads.values() if w.seen_at < since]
            for workload in silent:
                node.aliases.forget(workload.runtime_id, workload.name)
                self._remove(node, workload)
            self.forgotten += len(silent)
            for workload in node.workloads.values():
                workload.forget_before(since)
            if not node.workloads and node.info is None and node.metrics is None:
                del self.nodes[name]
