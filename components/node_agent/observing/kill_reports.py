"""Repeats the reports of OOM kills, because metrics get lost while the broker or MonitoringServer is away.

The repetitions have a field of their own, so a receiver that does not know them counts no kill twice.
"""

import itertools
import math
from collections.abc import Callable
from functools import partial
from typing import Final

from components.common.component import Instant, Output
from components.node_agent.oom.store import KillStore
from components.node_agent.runtime import CountedKills
from components.node_agent.work import call
from schemas.metrics import KILL_REPORTS_MAX, ContainerMetrics, ContainerUse

REPEAT_S: Final = 3.0
REPETITIONS: Final = 100
"""Only those with a connection count. They end before MonitoringServer's retained record of the kill does."""
REPORTS_MAX: Final = 128
"""Of all workloads together. They fit into one message."""


class KillReports:
    """The recent reports of one node. They are stored, so the next agent goes on with them."""

    def __init__(
        self, node: str, boot_id: int, store: KillStore | None, counted: Callable[[], CountedKills | None]
    ) -> None:
        """`counted` returns what the runtime has accounted for. It is stored together with the reports."""
        self.connected = False
        self._node, self._store, self._counted = node, store, counted
        self._ids = (f"{boot_id}-{number}" for number in itertools.count(1))
        self._reports = [(report, REPETITIONS) for report in (store.reports if store else ())]
        """The oldest first, each with the number of repetitions that are left."""
        self._repeat_at = 0.0
        self._saved: CountedKills | None = None
        self._changed = self._saving = False

    def add(self, report: ContainerUse) -> ContainerUse:
        """Keep a new report. Returns it with its id."""
        report = report.model_copy(update={"oom_id": next(self._ids)})
        same = [one for one in self._reports if one[0].workload_id == report.workload_id]
        if len(same) >= KILL_REPORTS_MAX:  # a crash loop must not displace the kills of others
            self._reports.remove(same[0])
        self._reports, self._changed = [*self._reports, (report, REPETITIONS)][-REPORTS_MAX:], True
        return report

    @property
    def due_at(self) -> float:
        """When there is something to store or to repeat, monotonic seconds."""
        if self._changed and not self._saving:
            return 0.0
        return self._repeat_at if self._reports and self.connected else math.inf

    def tick(self, now: Instant) -> list[Output]:
        """Repeat and store what is due."""
        return [*self._repeat(now.monotonic), *self._save()]

    def _repeat(self, now: float) -> list[Output]:
        if self._reports and (not self.connected or now < self._repeat_at):
            return []
        self._repeat_at, reports = now + REPEAT_S, tuple(report for report, _ in self._reports)
        self._reports = [(report, left - 1) for report, left in self._reports if left > 1]
        self._changed |= len(self._reports) < len(reports)
        return [ContainerMetrics(node=self._node, containers=(), repeated_kills=reports)] if reports else []

    def _save(self) -> list[Output]:
        counted = self._counted()
        if self._saving or (counted == self._saved and not self._changed):
            return []
        self._saved, self._changed = counted, False
        if self._store is None or counted is None:
            return []
        self._saving = True
        save = partial(self._store.save, counted, tuple(report for report, _ in self._reports))
        return [call("kills", save, self._after_saving, self._after_saving)]

    def _after_saving(self, _result: object, _now: Instant) -> list[Output]:
        self._saving = False
        return self._save()
