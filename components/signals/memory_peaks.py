"""Finds memory peaks: the times in which a workload's unreclaimable memory was above its baseline.

Under its baseline the workload would have run out of memory. So a peak without an OOM kill is a rescue, whoever
raised the limit and however long ago. Only measurements count here, because a peak may cause no event or action.

Only the agent can end a peak, by a low sample or by a snapshot in which the container does not run. While it is
away, nothing is known. The peak is then *cut off*, and the first sample afterwards shows whether it goes on.
"""

import math
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from components.runtime.component import Instant
from components.runtime.messaging.presence import away
from schemas.codec import Cleared
from schemas.message import Model
from schemas.messages.metrics import KILL_REPORTS_MAX, ContainerMetrics, ContainerUse, OomCause
from schemas.messages.node import NodeSnapshot
from schemas.messages.operations import ComponentStatus
from schemas.messages.resources import ResourceState
from schemas.topics import Role

SETTLES_S: Final = 2.0
"""A peak ends when the usage has been low for this long. Its highest reading and its kills may come that late."""
STEADY_S: Final = 15.0
"""Usage that has stayed above a limit for this long is steady."""
KEPT_S: Final = 120.0
"""A removed workload is kept for this long, so that Prometheus still reads the rescue of a short job."""
SAMPLED_WITHIN_S: Final = 5.0
"""A running workload has its first sample within this time."""
LAST_SAMPLE_MS: Final = 5000
"""The last sample of a run is at most this much older than the end that Podman states for its checkpoint."""
WORKLOADS_MAX: Final = 20_000

type Key = tuple[str, str]


class MemoryPeak(Model):
    """A time in which a workload used more memory than its baseline. Sizes are in MiB, times in UTC epoch ms."""

    peak_id: str
    node: str
    workload_id: str
    since: int
    baseline: int
    highest: int = 0
    grew_ms: int = 0
    """The time from `since` to its highest usage."""
    lasted_ms: int | None = None
    """How long the peak lasted, or None if its end has not been seen."""
    interrupted: bool = False
    """Whether the recording stopped before its end."""
    oom_kills: int = 0
    restored_with: int | None = None
    """If a checkpoint has ended the peak: the memory limit that a restore gets, where that is below `highest`."""

    def exceeds_restore(self, checkpointed_at: int, limit: int | None) -> bool:
        """Return whether the peak lasted until a checkpoint, and was above the memory limit of its restore."""
        if not limit or self.highest <= limit or self.since > checkpointed_at + LAST_SAMPLE_MS:
            return False
        if self.lasted_ms is None:
            return not self.interrupted
        return self.since + self.lasted_ms >= checkpointed_at - LAST_SAMPLE_MS


@dataclass(slots=True)
class _Workload:
    baseline: int
    known_at: float
    rescues: int = 0
    recent_peak: float = math.inf
    """The highest usage of the last minute, according to the previous sample."""
    kill: tuple[float, int] = (-math.inf, 0)
    """When the last OOM kills outside a peak happened, and their number."""
    kill_ids: tuple[str, ...] = ()
    newest: _OpenPeak | None = None
    """Its newest peak, even if that has ended. A lost report of a kill is repeated later."""
    is_above: bool = False
    """Whether it runs, and its newest sample is above its baseline."""


@dataclass(slots=True)
class _OpenPeak:
    peak: MemoryPeak
    workload: _Workload
    began_at: float
    above_at: float
    counted: bool = False
    resumed_at: float = -math.inf
    """The kills before this time may be in its count already."""


class MemoryPeaks:
    """Finds the peaks of all workloads, from their baselines and their samples."""

    def __init__(self, cut_off: Iterable[MemoryPeak] = ()) -> None:
        """`cut_off` has the peaks whose end was not seen. Each goes on if its container is still that high."""
        self._cut_off = {(peak.node, peak.workload_id): peak for peak in cut_off}
        self._awaited_since: dict[Key, float] = {}
        """For each peak that was cut off, since when its node sends samples again."""
        self._workloads: dict[Key, _Workload] = {}
        self._open: dict[Key, _OpenPeak] = {}
        self._gone: dict[Key, float] = {}
        """When workloads were removed. The peak of a short job is reported after its end."""

    @property
    def rescues(self) -> dict[Key, int]:
        """By workload, the number of peaks that have ended or have become steady without an OOM kill."""
        return {key: workload.rescues for key, workload in self._workloads.items()}

    @property
    def open_peaks(self) -> list[MemoryPeak]:
        """The peaks that have not ended."""
        return [current.peak for current in self._open.values()]

    @property
    def unended(self) -> list[MemoryPeak]:
        """The open peaks, and the earlier ones that may yet go on."""
        return [*self._cut_off.values(), *self.open_peaks]

    def update(self, message: object, now: Instant) -> list[MemoryPeak]:
        """Take one message in, and return the peaks that it has changed. Other types are ignored."""
        match message:
            case ContainerMetrics():
                return self._on_samples(message, now)
            case ResourceState():
                self._on_state(message, now)
            case NodeSnapshot():
                self._on_snapshot(message)
                return self._note_checkpoints(message, now)
            case ComponentStatus(component=Role.NODE_AGENT) if away(message):
                return self._cut_off_peaks_on(message.instance)
            case Cleared() if message.message is ResourceState:
                key = (message.values["node"], message.values["workload_id"])
                if workload := self._workloads.get(key):
                    workload.is_above = False
                    self._gone[key] = now.monotonic
        return []

    def _on_state(self, state: ResourceState, now: Instant) -> None:
        key = (state.node, state.workload_id)
        baseline = (state.baselines or {}).get("memory_limit")
        if baseline and (key in self._workloads or len(self._workloads) < WORKLOADS_MAX):
            self._workloads.setdefault(key, _Workload(baseline.value, now.monotonic)).baseline = baseline.value
        if workload := self._workloads.get(key):
            self._gone.pop(key, None)
            if state.actual is not None and baseline is None:
                workload.baseline = 0

    def _on_snapshot(self, snapshot: NodeSnapshot) -> None:
        if not any(node == snapshot.node for node, _ in self._open):
            return
        runs = {report.workload_id: report.running and not report.restarting for report in snapshot.containers}
        for (node, name), current in self._open.items():
            if node == snapshot.node and not runs.get(name, snapshot.truncated):
                current.workload.is_above = False

    def _note_checkpoints(self, snapshot: NodeSnapshot, now: Instant) -> list[MemoryPeak]:
        """Mark the peaks whose raise a restore will lack, because Podman has not stored it."""
        marked = []
        for report in snapshot.containers:
            if report.restored_with is None or report.ended_at is None:
                continue
            workload = self._workloads.get((snapshot.node, report.workload_id))
            peak = workload.newest.peak if workload and workload.newest else None
            # The node's clock may differ from ours.
            checkpointed_at = now.epoch_ms - ((snapshot.ts or now.epoch_ms) - report.ended_at)
            limit = report.restored_with.memory_limit
            if peak and peak.restored_with is None and peak.exceeds_restore(checkpointed_at, limit):
                peak.restored_with = limit
                marked.append(peak)
        return marked

    def _cut_off_peaks_on(self, node: str) -> list[MemoryPeak]:
        peaks = []
        for key in [key for key in self._open if key[0] == node]:
            current = self._open.pop(key)
            current.workload.is_above = False
            current.workload.newest = None
            # The next agent reports the highest usage of the whole run, which may be from an earlier peak.
            current.workload.recent_peak = math.inf
            current.peak.interrupted = True
            self._cut_off[key] = current.peak
            peaks.append(current.peak)
        self._awaited_since = {key: since for key, since in self._awaited_since.items() if key[0] != node}
        return peaks

    def _on_samples(self, samples: ContainerMetrics, now: Instant) -> list[MemoryPeak]:
        node = samples.node
        before = {key: current.peak.model_copy() for key, current in self._open.items() if key[0] == node}
        cut_off = {key: peak for key, peak in self._cut_off.items() if key[0] == node}
        for key, peak in cut_off.items():
            before[key] = peak.model_copy()
            self._awaited_since.setdefault(key, now.monotonic)
        if cut_off:
            for use in samples.containers:
                self._resume((node, use.workload_id), use, now)
        for name, used in (samples.highest_memory or {}).items():
            self._add_usage((node, name), used, now)
        for use in (*samples.containers, *(samples.repeated_kills or ())):
            key = (node, use.workload_id)
            workload = self._workloads.get(key)
            if workload and use.oom_kills:
                self._add_kills(key, workload, use, now, samples.ts or now.epoch_ms)
            elif workload:
                self._add_sample(key, workload, use, now)
        after = {key: current.peak for key, current in self._open.items() if key[0] == node}
        for key in after:
            self._settle(key, now.monotonic)
        self._forget_gone(now.monotonic)
        changed = [peak for key, peak in cut_off.items() if peak is not after.get(key) and peak != before[key]]
        return changed + [peak for key, peak in after.items() if peak != before.get(key)]

    def _forget_gone(self, now: float) -> None:
        expired = [key for key, gone_at in self._gone.items() if now - gone_at > KEPT_S]
        for key in expired:
            del self._gone[key]
            del self._workloads[key]
            self._open.pop(key, None)

    def _resume(self, key: Key, use: ContainerUse, now: Instant) -> None:
        """Continue a peak that was cut off, if the first sample shows the same run still above its baseline."""
        workload = self._workloads.get(key)
        if workload is None or use.oom_kills:
            return
        peak = self._cut_off.pop(key, None)
        if peak is None:
            return
        ago_s = (now.epoch_ms - peak.since) / 1000
        age_s = math.inf if use.age_ms is None else use.age_ms / 1000
        if 0 < workload.baseline < _bound_usage(use) and 0 <= ago_s <= age_s + SETTLES_S:
            peak.interrupted = False
            at = now.monotonic
            self._open[key] = workload.newest = _OpenPeak(peak, workload, at - ago_s, at, resumed_at=at)

    def _add_sample(self, key: Key, workload: _Workload, use: ContainerUse, now: Instant) -> None:
        if workload.is_above and key in self._open:
            self._open[key].above_at = now.monotonic  # it may have stayed high until just now
        workload.is_above = self._add_usage(key, _bound_usage(use), now)
        is_older = (use.age_ms or 0) / 1000 > now.monotonic - workload.known_at + STEADY_S
        if workload.is_above and workload.recent_peak == math.inf and is_older:
            self._open[key].counted = True  # it began before anybody looked, so an earlier process has counted it
        # The agent repeats `memory_peak` for a minute, so only a rise of it says something about the present peak.
        recent_peak = max(use.usage.memory, use.memory_peak or 0)
        if key in self._open and recent_peak > workload.recent_peak:
            self._add_usage(key, min(recent_peak, use.limits.memory_limit or 0), now)
        workload.recent_peak = recent_peak

    def _add_kills(self, key: Key, workload: _Workload, use: ContainerUse, now: Instant, sent_ms: int) -> None:
        """Count OOM kills. `sent_ms` is the report's time on the node's clock, which may differ from ours."""
        if use.oom_id in workload.kill_ids:
            return
        if use.oom_id:
            workload.kill_ids = (*workload.kill_ids, use.oom_id)[-2 * KILL_REPORTS_MAX :]
        killed_at = now.monotonic - (max(0, sent_ms - use.oom_latest) / 1000 if use.oom_latest else 0)
        cut_off = self._cut_off.get(key)
        if cut_off is not None and now.epoch_ms - 1000 * (now.monotonic - killed_at) >= cut_off.since:
            cut_off.oom_kills = max(cut_off.oom_kills, use.oom_kills or 0)  # it may have been counted before
            return
        if use.oom_cause is OomCause.CONTAINER and now.monotonic - killed_at <= SETTLES_S:
            self._add_usage(key, use.limits.memory_limit or 0, now)
        newest = workload.newest
        if (
            newest
            and killed_at >= newest.began_at - SETTLES_S
            and (key in self._open or killed_at <= newest.above_at)
        ):
            known = newest.peak.oom_kills
            kills = use.oom_kills or 0
            newest.peak.oom_kills = max(known, kills) if killed_at < newest.resumed_at else known + kills
            self._open[key] = newest  # a peak that had ended is reported once more
        else:
            workload.kill = (killed_at, use.oom_kills or 0)

    def _add_usage(self, key: Key, used: int, now: Instant) -> bool:
        """Add a usage, which may begin a peak. Return whether it is above the workload's baseline."""
        workload = self._workloads.get(key)
        at = now.monotonic
        if workload is None or not 0 < workload.baseline < used:
            return False
        if key in self._cut_off and at - max(workload.known_at, self._awaited_since[key]) < SAMPLED_WITHIN_S:
            return False  # its first sample decides whether this is a new peak
        if key not in self._open:
            self._cut_off.pop(key, None)
            killed_at, kills = workload.kill
            peak = MemoryPeak(
                peak_id=f"peak-{key[0]}/{key[1]}/{now.epoch_ms}",
                node=key[0],
                workload_id=key[1],
                since=now.epoch_ms,
                baseline=workload.baseline,
                oom_kills=kills if at - killed_at <= SETTLES_S else 0,
            )
            self._open[key] = workload.newest = _OpenPeak(peak, workload, at, at)
        current = self._open[key]
        current.above_at = at
        if used > current.peak.highest:
            current.peak.highest = used
            current.peak.grew_ms = round(1000 * (at - current.began_at))
        return True

    def _settle(self, key: Key, now: float) -> None:
        """End a peak whose usage has stayed low, and count it once if it is a rescue."""
        current = self._open[key]
        peak = current.peak
        ended = not current.workload.is_above and now - current.above_at >= SETTLES_S
        steady = now - current.began_at - peak.grew_ms / 1000 >= STEADY_S
        if (ended or steady) and not (current.counted or peak.oom_kills):
            current.counted = True
            current.workload.rescues += 1
        if ended:
            peak.lasted_ms = round(1000 * (current.above_at - current.began_at))
            del self._open[key]


def _bound_usage(use: ContainerUse) -> int:
    """Return the memory usage, but at most the limit. With swap, it can exceed a limit that was never raised."""
    return min(use.usage.memory, use.limits.memory_limit or 0)
