"""Keeps the watcher's status of each limit, and says when to publish them. Times are monotonic."""

import math
from collections.abc import Iterable, Mapping
from itertools import islice
from typing import Final

from components.node_agent.scheduler.permit import ContainerPermit
from components.node_agent.scheduler.plan import StatusLine
from schemas.messages.instant import STATUSES_MAX, LimitStatus, NodeLimits

SHORTEST_GAP_S: Final = 0.2
"""Two messages are at least this far apart, because a peak changes a status many times."""
GAP_EACH_S: Final = 0.004
"""After a long message, the gap is this long for each of its limits."""


class LimitStatuses:
    """Builds the message `NodeLimits`. A node whose limits are all at rest publishes none."""

    def __init__(self, node: str, boot_id: int) -> None:
        self.published: NodeLimits | None = None
        self._node = node
        self._boot_id = boot_id
        self._lines: dict[tuple[str, str], StatusLine] = {}
        """The limits that are not at rest, by container id and name."""
        self._is_outdated = False
        self._gap_ends_at = -math.inf

    @property
    def due_at(self) -> float:
        """When `publish` must be called."""
        return self._gap_ends_at if self._is_outdated else math.inf

    def add(self, lines: Iterable[StatusLine]) -> None:
        """Keep the statuses that have changed."""
        for line in lines:
            key = (line["runtime_id"], line["limit"])
            if line["slack"]:
                self._lines[key] = line
                self._is_outdated = True
            elif self._lines.pop(key, None):
                self._is_outdated = True

    def outdate(self) -> None:
        """Note that the plan, or the watcher's health, may have changed."""
        self._is_outdated |= bool(self._lines)

    def publish(self, members: Mapping[str, ContainerPermit], now: float) -> list[NodeLimits]:
        """Return the message about these containers, if it is due and differs from the last one."""
        if now < self.due_at:
            return []
        self._is_outdated = False
        lines = (line for _key, line in sorted(self._lines.items()) if line["runtime_id"] in members)
        limits = tuple(_status_of(line, members[line["runtime_id"]]) for line in islice(lines, STATUSES_MAX))
        if limits == (self.published.limits if self.published else ()):
            return []
        self._gap_ends_at = now + max(SHORTEST_GAP_S, GAP_EACH_S * len(limits))
        self.published = NodeLimits(node=self._node, boot_id=self._boot_id, limits=limits)
        return [self.published]


def _status_of(line: StatusLine, member: ContainerPermit) -> LimitStatus:
    assert line["slack"]  # noqa: S101 - only such lines are kept
    in_force, lowest_safe, lowest_for_manual = line["slack"]
    fields = {
        "workload_id": member.name,
        "runtime_id": line["runtime_id"],
        "limit": line["limit"],
        "condition": line["condition"],
        "rule": line["rule"],
        "in_force": in_force,
        "lowest_safe": lowest_safe,
        "lowest_for_manual": lowest_for_manual,
        "unused_s": line["unused_s"],
    }
    return LimitStatus.model_validate(fields)
