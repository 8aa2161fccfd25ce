"""Finds metric senders and settings that have no effect. Otherwise a mistyped name would go unnoticed."""

import logging
from collections.abc import Collection, Iterable, Mapping
from difflib import get_close_matches
from fnmatch import fnmatchcase
from typing import Final

from components.common.metrics import counter
from components.common.settings import Settings
from components.monitoring_server.workload import Workload
from schemas.metrics import MEASURES, AppMetrics
from schemas.node import NodeSnapshot

_log = logging.getLogger(__name__)

SENDERS_MAX: Final = 32
"""The most senders remembered. Further ones are only counted."""
SILENT_S: Final = 60.0
"""A sender that is silent for this long is forgotten."""
LISTED_MAX: Final = 3
COMPARED_MAX: Final = 100
"""At most this many names on each side are compared for similarity."""
UNMATCHED_S: Final = 60.0
"""How long a setting may wait for its first container."""


class Unmatched:
    """Senders whose metrics match nothing known, and settings that match no container."""

    def __init__(self, settings: Settings) -> None:
        text = "Messages of applications that measure nothing, or of unknown nodes"
        self.total = counter("piriscale_samples_unread", text)
        self._senders: dict[tuple[str, str], tuple[str, float]] = {}
        self._misnamed: dict[str, list[str]] = {}
        self._unused = [("monitoring.thresholds", one.workload) for one in settings.monitoring.thresholds]
        self._unused += [("policy", one.workload) for one in settings.policy]
        self._unused_logged = False

    def check(self, message: AppMetrics, now: float, agents: Collection[str] | None = None) -> None:
        """Check a message. `now` is in monotonic seconds. `agents` lists all nodes; None: not known yet."""
        key = (message.node, message.workload_id)
        if not message.measured:
            why = f"measures nothing: {_fields(message.unread)}"
        elif agents is not None and message.node not in agents:
            why = f"names a node that has no agent: {_near(message.node, agents)}"
        else:
            self._senders.pop(key, None)
            return
        self.total.inc()
        if key in self._senders or len(self._senders) < SENDERS_MAX:
            text = f"metrics/{key[0]}/app/{key[1]} {why}"
            if key not in self._senders:
                _log.warning("%s", text)
            self._senders[key] = (text, now)

    def compare(self, snapshot: NodeSnapshot, measured: Mapping[str, Workload]) -> None:
        """Compare the names of a node's containers, stopped ones too, with the names measured there."""
        containers = {container.workload_id for container in snapshot.containers}
        self._unused = [one for one in self._unused if not any(fnmatchcase(name, one[1]) for name in containers)]
        unknown = [name for name, one in measured.items() if one.app and name not in containers]
        silent = [name for name in containers if name not in measured or not measured[name].app]
        texts = [
            f"metrics/{snapshot.node}/app/{name} matches no container: is it {near[0]}?"
            for name in (unknown[:COMPARED_MAX] if not snapshot.truncated else [])
            if (near := get_close_matches(name, silent[:COMPARED_MAX], 1, 0.8))
        ]
        for text in set(texts).difference(self._misnamed.get(snapshot.node, ())):
            _log.warning("%s", text)
        self._misnamed[snapshot.node] = texts

    def forget(self, node: str) -> None:
        """Forget a node that went away."""
        self._misnamed.pop(node, None)

    def describe(self, now: float, watching_s: float = 0.0) -> str | None:
        """Describe the current problems; None: there are none. `watching_s`: how long containers were known."""
        self._senders = {key: last for key, last in self._senders.items() if now - last[1] < SILENT_S}
        texts = [text for text, _ in self._senders.values()]
        texts += [text for of_node in self._misnamed.values() for text in of_node]
        if watching_s >= UNMATCHED_S and self._misnamed:
            unmatched = [f"[[{part}]] workload = {name!r} matches no container" for part, name in self._unused]
            if unmatched and not self._unused_logged:
                self._unused_logged = True
                _log.warning("%s", "; ".join(unmatched))
            texts += unmatched
        more = [f"and {len(texts) - LISTED_MAX} more like these"] if len(texts) > LISTED_MAX else []
        return "; ".join([*texts[:LISTED_MAX], *more]) or None


def _near(node: str, agents: Collection[str]) -> str:
    """Suggest the node that the sender may mean."""
    near = get_close_matches(node, agents, 1, 0.5)
    return f"is it {near[0]}?" if near else f"there are {', '.join(sorted(agents)[:LISTED_MAX]) or 'none yet'}"


def _fields(names: Iterable[str]) -> str:
    """List a message's fields, each with the most similar known name."""
    known = f"known are {', '.join(MEASURES)}"
    fields = []
    for name in names:
        near = get_close_matches(name.lower(), MEASURES, 1, 0.5)
        fields.append(f"{name} ({near[0]}?)" if near else name)
    return f"it has {', '.join(fields)}; {known}" if fields else f"it has no field; {known}"
