"""Turns observations into reports of containers, cut to the size that a message may have."""

from bisect import bisect_right
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import accumulate
from typing import Any, Final, NamedTuple

from components.node_agent.heaps import heap_of
from components.node_agent.identity import group_of, labelled_policy, pullpiris
from components.node_agent.memo import Memo
from components.node_agent.meters import StrainMeter, UsageMeter
from components.node_agent.observing.endings import Endings
from components.node_agent.observing.greed import Greed
from components.node_agent.observing.observe import ContainerSample, Observation
from components.node_agent.runtime import Container, ContainerState, Enforced, OomKills
from components.runtime.clock_steps import age_ms
from schemas.codec import MESSAGE_BYTES_MAX, pack
from schemas.limits import KERNEL_CPU_SHARES, Amount
from schemas.message import Wire
from schemas.messages.metrics import ContainerMetrics, ContainerUse, NodeMetrics
from schemas.messages.node import IMAGE_NAME_MAX, ContainerReport
from schemas.messages.resources import Fence
from schemas.overflow import EXPANDED_BYTES_MAX, compressed
from schemas.units import BYTES_PER_MIB

ENVELOPE_BYTES: Final = 4096
"""The room that is kept for all fields of a message besides its containers."""
PLAIN_BYTES_MAX: Final = MESSAGE_BYTES_MAX - ENVELOPE_BYTES
COMPRESSED_BYTES_MAX: Final = MESSAGE_BYTES_MAX * 5 // 8
"""The rest of a message is left for plain reports, which serve the readers that do not unpack `overflow`."""
PEAK_ABOVE: Final = 1.1
"""A memory peak is reported if it is this far above the usage, apart from rounding."""


class _Report(NamedTuple):
    message: ContainerReport
    body: dict[str, Any]
    """The message as a dictionary, ready to be packed."""


class Reporter:
    """Makes reports of what was observed."""

    def __init__(
        self,
        fence_of: Callable[[str], Fence | None],
        was_busy: Callable[[str, str, float], bool],
        wire: Wire,
        peak_cpu: Callable[[Container], int | None],
        keep_kill: Callable[[ContainerUse, OomKills], ContainerUse] = lambda report, _kills: report,
    ) -> None:
        """`was_busy(name, id, since)` returns whether a write may have disturbed an observation.

        `peak_cpu` returns a container's recent peak in millicores, or None if that is not known.
        `keep_kill` keeps a report of OOM kills for repetition, and gives it its id and its time.
        """
        self.carries_over: Callable[[Container, Observation], bool] = lambda _container, _seen: False
        self.is_watched: Callable[[Container], bool] = lambda _container: False
        self._keep_kill = keep_kill
        self._peak_cpu = peak_cpu
        self._fence_of = fence_of
        self._was_busy = was_busy
        self._wire = wire
        self.endings = Endings()
        self._usage = UsageMeter()
        self._strain = StrainMeter()
        self._reports = Memo[_Report]()
        self._newest: Observation | None = None
        """The newest observation of all containers."""
        self._last: dict[str, ContainerUse] = {}
        """The newest use of each container, by id."""
        self._greed: dict[str, Greed] = {}

    def seen(self, complete: Observation) -> None:
        """Learn from a complete observation which containers exist, and forget the usage of others."""
        self._newest = complete
        existing = {container.id for container in complete.containers}
        self._usage.keep_only(existing)
        self._strain.keep_only(existing)
        self._reports.keep_only(existing)
        self._last = {container_id: use for container_id, use in self._last.items() if container_id in existing}

    def cpu_usage(self, container_id: str) -> int:
        """Return the millicores of a container's newest sample."""
        last = self._last.get(container_id)
        return last.usage.cpu if last else 0

    def real_time_cpu(self, container_id: str) -> int:
        """Return the millicores that real-time threads have used in a container's newest sample."""
        last = self._last.get(container_id)
        return round(last.real_time_cpu or 0) if last else 0

    def follow_greed(self, node: NodeMetrics) -> None:
        """Update the greed of each container without a CPU limit, from its sample and its processors' usage."""
        unlimited = (container_id for container_id, use in self._last.items() if not use.limits.cpu_limit)
        self._greed = {container_id: self.greed(container_id) for container_id in unlimited}
        for container_id, greed in self._greed.items():
            use = self._last[container_id]
            greed.add(use, node.usage_on(use.runs_on))

    def greed(self, container_id: str) -> Greed:
        """Return what the samples of a container without a CPU limit have shown."""
        return self._greed.get(container_id) or Greed()

    def still_running(self, seen: Observation) -> Observation:
        """Return the observation without the containers that a later complete one shows as not running.

        A reading from before a snapshot must not be reported after that snapshot.
        """
        if self._newest is None or self._newest.seq < seen.seq:
            return seen
        running = {
            container.id for container in self._newest.containers if container.alive or container.restarting
        }
        return replace(seen, samples=tuple(sample for sample in seen.samples if sample.container.id in running))

    def reports(
        self, seen: Observation, began_at: float, epoch_ms: int, wire: Wire | None = None
    ) -> tuple[tuple[ContainerReport, ...], bool]:
        """Return a report for each container, and whether all fit. They are sorted by name, living ones first.

        If they need more than a plain message, the watched ones come first among the living.
        """
        samples = sorted(seen.samples, key=lambda sample: (not sample.container.alive, sample.container.name))
        made = [
            self._report(self.endings.explained(sample, seen.at), seen, began_at, epoch_ms) for sample in samples
        ]
        wire = wire or self._wire
        reports = [report.message for report in made]
        bodies = {report.message.runtime_id: report.body for report in made}
        if len(pack({"": list(bodies.values())}, wire)) <= PLAIN_BYTES_MAX:
            return tuple(reports), True
        watched = {container.id for container in seen.containers if self.is_watched(container)}
        reports.sort(key=lambda report: (not report.running, report.runtime_id not in watched))
        count = _fitting([bodies[report.runtime_id] for report in reports], wire)
        return tuple(reports[:count]), count == len(reports)

    def _report(self, sample: ContainerSample, seen: Observation, began_at: float, epoch_ms: int) -> _Report:
        container = sample.container
        observed = {
            "fence": self._fence_of(container.name),
            "busy": self._was_busy(container.name, container.id, began_at),
            "carries_over": (container.alive and self.carries_over(container, seen)) or None,
            "policy": seen.member_labels.get(container.id),
            "unit": sample.unit,
            "requests": sample.requests or None,
            "restarts": self.endings.loops.of(container, seen.at),
            "heap": seen.heaps.get(container.id),
            **self._in_force(sample, seen.at, epoch_ms),
        }
        return self._reports.get(container.id, (container, observed), partial(_new_report, container, observed))

    def _in_force(self, sample: ContainerSample, at: float, epoch_ms: int) -> dict[str, Any]:
        """Return the fields of a report that were read from the kernel."""
        container = sample.container
        reading = sample.reading
        if reading is None:
            return {}
        usage = self._usage.usage(container, reading, at, epoch_ms, snapshot=True)
        peak_cpu = self._peak_cpu(container)
        peak_memory = max(reading.memory_needed, reading.working_set_bytes // BYTES_PER_MIB)
        needs_its_cpu = not reading.limits.cpu_limit and self.greed(container.id).needs(usage.cpu)
        # A false or empty value becomes None, so that the message leaves it out.
        fields = {
            "actual": reading.limits,
            "usage": usage,
            "peak": None if peak_cpu is None else Amount(cpu=peak_cpu, memory=peak_memory),
            "parents": reading.groups or None,
            "needs_its_cpu": needs_its_cpu or None,
            "real_time_cpu": self.real_time_cpu(container.id) or None,
            "cpu_place": reading.cpu_place,
            "cpu_shares_default": _unusual_default_shares(reading),
        }
        if sample.instant:
            fields["instant"] = sample.instant.limits
            fields["instant_waits"] = sample.instant.waits_s > 0 or None
        return fields

    def uses(
        self,
        seen: Observation,
        epoch_ms: int,
        cpu_peaks: Mapping[str, int],
        highest: Mapping[str, int] | None = None,
    ) -> list[tuple[ContainerUse, ...]]:
        """Return the usage, limits and pressure of living containers, in as few batches as fit into messages.

        `highest` has the watcher's highest readings of memory, by workload.
        """
        uses = [
            self._use(sample.container, sample.reading, seen.at, epoch_ms, cpu_peaks.get(sample.container.id))
            for sample in seen.samples
            if sample.reading is not None
        ]
        if highest:
            uses = [_with_peak(use, highest.get(use.workload_id, 0)) for use in uses]
        self._last |= {use.runtime_id: use for use in uses}
        return _batches(uses, self._wire)

    def kills(self, node: str, kills: Sequence[OomKills]) -> list[ContainerMetrics]:
        """Return a message for each report of OOM kills, with the limits at that time and the last usage."""
        messages = []
        for kill in kills:
            container = kill.container
            last = self._last.get(container.id)
            usage = last.usage if last else Amount(memory=kill.memory_now)
            use = ContainerUse(
                workload_id=container.name,
                runtime_id=container.id,
                usage=usage if container.alive else Amount(memory=usage.memory),
                limits=kill.limits,
                oom_kills=kill.number,
                oom_cause=kill.cause,
                oom_parent_limit=kill.parent_limit,
                oom_likely=kill.likely or None,
                oom_at=None if kill.at is None else round(kill.at * 1000),
            )
            messages.append(ContainerMetrics(node=node, containers=(self._keep_kill(use, kill),)))
        return messages

    def _use(
        self, container: Container, reading: Enforced, at: float, epoch_ms: int, cpu_peak: int | None
    ) -> ContainerUse:
        strain = self._strain.strain(container, reading.counters, at, epoch_ms, reading.limits)
        usage = self._usage.usage(container, reading, at, epoch_ms)
        memory_peak = reading.memory_peak
        working_set = reading.working_set_bytes // BYTES_PER_MIB
        processors = reading.cpu_place.processors if reading.cpu_place else None
        return ContainerUse(
            workload_id=container.name,
            runtime_id=container.id,
            usage=usage,
            limits=reading.limits,
            processors=None if processors == reading.limits.cpuset_cpus else processors,
            cpu_peak=cpu_peak or None,
            busy_threads=reading.counters.busy_threads,
            memory_peak=memory_peak if memory_peak > usage.memory * PEAK_ABOVE + 1 else None,
            memory_working_set=working_set if working_set > usage.memory else None,
            memory_shared=reading.shared_bytes // BYTES_PER_MIB or None,
            age_ms=age_ms(container.started_at, epoch_ms),
            reached=reading.reached or None,
            disk_wait=reading.disk_wait,
            cpu_time_ms=reading.cpu_time_us // 1000,
            cpu_shares_default=_unusual_default_shares(reading),
            **vars(strain) | {"real_time_cpu": self._usage.real_time_cpu(container.id)},
        )


def _unusual_default_shares(reading: Enforced) -> int | None:
    return None if reading.default_shares == KERNEL_CPU_SHARES else reading.default_shares


def _new_report(container: Container, observed: Mapping[str, Any]) -> _Report:
    """Build a container's report. If `observed` has labels or a heap, they replace the container's own."""
    resolved = {
        "policy": observed["policy"] or labelled_policy(container),
        "heap": observed["heap"] or heap_of(container.program),
    }
    report = ContainerReport(
        workload_id=container.name,
        runtime_id=container.id,
        image_id=container.image_id[:256],
        image_name=container.image_name[:IMAGE_NAME_MAX] or None,
        started_at=container.started_at,
        ended_at=container.ended_at,
        running=container.alive or container.restarting,
        restarting=container.restarting or None,
        paused=container.state is ContainerState.PAUSED or None,
        created_with=container.created_with,
        created_with_assumed=container.created_with_assumed or None,
        options=container.options,
        exit_code=container.exit_code,
        oom_killed=container.oom_killed,
        restored_with=container.starts_with if container.is_checkpointed else None,
        address=container.address,
        labels=pullpiris(container.labels),
        group=group_of(container),
        deployment=container.deployment,
        **{**observed, **resolved},
    )
    return _Report(report, report.model_dump(exclude_none=True))


def _batches(uses: Sequence[ContainerUse], wire: Wire) -> list[tuple[ContainerUse, ...]]:
    """Split the uses into batches that each fit into a plain message. There is always one, which may be empty."""
    batches = [list[ContainerUse]()]
    room = PLAIN_BYTES_MAX
    for use in uses:
        size = _size(use.model_dump(exclude_none=True), wire)
        if size > room:
            batches.append([])
            room = PLAIN_BYTES_MAX
        batches[-1].append(use)
        room -= size
    return [tuple(batch) for batch in batches]


def _fitting(bodies: list[dict[str, Any]], wire: Wire) -> int:
    """Return how many of the first reports fit into one message, which may be compressed."""
    count = len(bodies)
    while True:
        plain = pack({"": bodies[:count]}, wire)
        excess = max(
            len(compressed(plain)) / COMPRESSED_BYTES_MAX, len(plain) / (EXPANDED_BYTES_MAX - ENVELOPE_BYTES)
        )
        if excess <= 1:
            break
        count = int(count / excess)
    if count == len(bodies):
        return count
    running_sizes = list(accumulate(_size(body, wire) for body in bodies))
    plain_count = bisect_right(running_sizes, PLAIN_BYTES_MAX)
    return max(count, plain_count)


def _size(body: Mapping[str, Any], wire: Wire) -> int:
    """Return the packed size of a report, including the comma that follows it in JSON."""
    return len(pack(body, wire)) + 1


def _with_peak(use: ContainerUse, mib: int) -> ContainerUse:
    """Return the use with the watcher's highest reading as its memory peak, if that is higher."""
    if mib <= (use.memory_peak or use.usage.memory * PEAK_ABOVE + 1):
        return use
    if use.limits.memory_limit and mib > use.limits.memory_limit:
        # The watcher reports by name, so this reading is from the container that the present one has replaced.
        return use
    return use.model_copy(update={"memory_peak": mib})
