"""Turns nodes and workloads into rows of words. `status`, `watch` and the web page all show these rows."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from components.capacity.arithmetic import kept_for_host, left
from components.runtime.messaging.presence import away
from components.views.findings.attention import CRASHES
from components.views.findings.conditions import (
    DEGRADED,
    KILLS,
    NODE_LOST,
    Condition,
    ConditionRemark,
    care_of,
    condition_of,
    is_late,
    last_done,
    presence_of,
    present_cause,
    remarks_on,
    suffers_now,
)
from components.views.findings.preallocation import preallocation_by_node
from components.views.findings.verdicts import NOT_JUDGED, is_unjudged
from components.views.state.newest import Key
from components.views.state.overview import Overview
from components.views.tables.sharing import WorkloadShare, busy_millicores, share_of
from components.views.words.announcements import describe_announcement
from components.views.words.events import GRAVEST_FIRST, Level
from components.views.words.floors import describe_floors
from components.views.words.quantities import (
    describe_loans,
    describe_pace,
    describe_strain,
    describe_threshold,
    dotted,
    listed,
    measure,
    natural,
    number,
    within,
)
from components.wording.limits import describe, describe_actual, for_people
from schemas.enums import SyncState
from schemas.kinds import Kind
from schemas.limits import MEMORY, ROOMS, Amount, Limits
from schemas.messages.diagnosis import Bottleneck
from schemas.messages.metrics import NodeMetrics, Strain
from schemas.messages.node import NodeInfo
from schemas.messages.performance import Watched
from schemas.messages.resources import NodeCapacity
from schemas.topics import Role
from schemas.units import BYTES_PER_MIB

_PLAIN_TROUBLE: Final[dict[str, str]] = {
    SyncState.UNKNOWN: "limits differ",
    SyncState.PENDING: "being scaled",
    SyncState.APPLYING: "being scaled",
    SyncState.SYNCHRONIZED: "limits differ",
    SyncState.DRIFT_DETECTED: "drifted",
    SyncState.FAILED: "scaling failed",
}


@dataclass(frozen=True)
class Part:
    """A part of a whole has its words, and its shares of the whole from 0 to 1."""

    text: str
    share: float = 0.0
    reserved: float = 0.0
    """For a node, this is the share that is kept for the system."""


@dataclass(frozen=True)
class NodeRow:
    """A row has all that the screens show of one node."""

    node: str
    agent: str
    """Its agent's condition, in a word."""
    level: Level
    runtime: str
    simulated: bool
    rooms: dict[str, Part]
    """This has what is allocated of each kind in `ROOMS`, and is empty if that is not known.

    The text of each part says what is free, such as "2.2 of 8".
    """
    used: dict[str, str]
    """This has what the whole machine uses of each kind in `ROOMS`, such as "7.9 of 8", as far as it is known."""
    reclaimable: dict[str, str]
    """This has how much of each kind is preallocated, such as "1.2". It is allocated, but yields to anybody."""
    not_preallocated: str
    """The workloads that got no preallocation, in a sentence. It is empty if there are none."""
    host: str = ""
    """The memory that is used outside the containers. It is empty if the reserve covers it."""


@dataclass(frozen=True)
class WorkloadRow:
    """A row has all that the screens show of one workload."""

    node: str
    workload: str
    state: str
    level: Level
    since: int
    """Since when it is degraded, or else in its state; UTC epoch ms."""
    rooms: dict[str, Part]
    """This has for each kind in `ROOMS` what is used of the limit in force, such as "0.91 of 2"."""
    latency: str
    """This is its latency as its application measures it, such as "12 ms".

    It is empty if there is no such sample, or if the last one is out of date.
    """
    trouble: str
    """What is wrong, what was done, and why nothing more is done. It is empty if nothing needs attention."""
    note: str
    """What else is worth knowing: what was done last, who lends to it, what it suffers, that it is paused."""
    desired: str
    in_force: str
    share: WorkloadShare
    """Its baseline, and what it has or asks for beyond that."""
    measured: str
    """Its own metrics that have a threshold, else its latency: "12 ms (threshold 300)"."""
    watched: str
    """Its thresholds, and how soon a degradation is answered."""
    recommended: str
    """The limits to create it with, and why. It is empty if there is no recommendation."""
    need: dict[str, str]
    """This has for each kind whose need is measured the limit at which the workload is just not held back."""
    holds: str
    """Why it is not scaled automatically, such as "paused". It is empty if nothing holds it."""
    plain_state: str
    """Its state without the protocol's terms: "late", "in time", "background". Every view shows this word."""
    chart: str
    """The kind in `ROOMS` that explains its state best, and whose chart is opened first."""
    rank: int
    """Tables list the lowest first: the gravest level, and within a level the workloads that suffer now."""
    terse_trouble: str = ""
    """A degraded workload has its `trouble` here too, in fewer words for a narrow column."""


def node_rows(overview: Overview) -> Iterator[NodeRow]:
    """Yield the rows of all known nodes, in natural order."""
    agents = overview.instances(Role.NODE_AGENT)
    preallocation = preallocation_by_node(overview)
    for node in sorted({*agents, *overview.node_names}.difference(overview.renamed), key=natural):
        agent = presence_of(agents.get(node))
        info = overview.infos.get(node)
        capacity = overview.nodes.get(node)
        is_measured = node in agents and not away(agents[node])
        load = overview.measures.loads.get(node) if is_measured else None
        amounts = {name: kind.room(preallocation[node].reclaimable) for name, kind in ROOMS.items()}
        yield NodeRow(
            node=node,
            agent=agent.word,
            level=agent.level,
            runtime=_runtime(info) if info else "",
            simulated=info is not None and info.simulated,
            rooms={name: _allocated(kind, capacity) for name, kind in ROOMS.items()} if capacity else {},
            used=_load(load) if load else {},
            reclaimable={name: ROOMS[name].plain(amount) for name, amount in amounts.items() if amount},
            not_preallocated=preallocation[node].who_got_none,
            host=_host(capacity) if capacity else "",
        )


def _runtime(info: NodeInfo) -> str:
    if info.simulated:
        return "simulated"
    rootless = ", rootless" if info.rootless else ""
    return f"Podman {info.podman_version}, cgroup v{info.cgroup_version}{rootless}"


def _host(node: NodeCapacity) -> str:
    return f"the host uses {MEMORY.plain(node.host_usage or 0)}" if kept_for_host(node).memory else ""


def _load(load: NodeMetrics) -> dict[str, str]:
    parts = {
        "cpu": (busy_millicores(load), load.cpu_count * 1000),
        "memory": (load.used_memory // BYTES_PER_MIB, load.total_memory // BYTES_PER_MIB),
    }
    return {name: kind.portion(*parts[kind.part]) for name, kind in ROOMS.items()}


def _allocated(kind: Kind, node: NodeCapacity) -> Part:
    total = kind.room(node.total)
    free = kind.room(left(node))
    reserved = kind.room(node.reserved)
    # With overcommit, a node may grant more than it has.
    whole = max(total, kind.room(node.grantable) + reserved) if total > reserved else total
    overcommit = f" ({kind.plain(total)} × {number(whole / total)})" if whole > total else ""
    for_host = kind.room(node.available) - free
    return Part(
        text=kind.portion(free, whole) + overcommit,
        share=kind.room(node.allocated) / (whole or 1),
        reserved=(reserved + for_host) / (whole or 1),
    )


def workload_row(overview: Overview, key: Key, now_ms: int) -> WorkloadRow:
    """Return the row of a workload that has a state."""
    state = overview.workloads[key]
    condition = condition_of(overview, key, now_ms)
    actual = state.actual if condition.in_force else None
    limits = actual or Limits()
    use = overview.measures.uses.current(key, now_ms) if condition.in_force else None
    usage = within(use.usage, limits, use.real_time_cpu) if use else None
    watched = overview.watched_of(key)
    app_values = overview.measures.app_values(key, watched, now_ms)
    share = share_of(overview.demands.get(key), actual)
    remarks = list(remarks_on(overview, key, now_ms))
    holds = _holds(overview, key, share)
    advice = overview.recommendations.get(key)
    unjudged = is_unjudged(overview, key)
    level = Level.WARN if remarks and condition.level is not Level.BAD else condition.level
    if unjudged and level is Level.GOOD:
        level = Level.QUIET
    suffers = condition.word != NODE_LOST and suffers_now(overview, key)
    note = dotted(
        condition.note,
        share.brief,
        describe_floors(state),
        describe_announcement(overview.demands.get(key)),
        share.preallocated,
        "" if condition.trouble else dotted(*last_done(overview, key)),
        describe_loans(overview.loans.get(key[0]), key[1]),
        describe_strain(use) if isinstance(use, Strain) else "",
        holds,
        share.not_borrowing,
    )
    return WorkloadRow(
        node=key[0],
        workload=key[1],
        state=condition.word,
        level=level,
        since=overview.degraded[key].since if condition.word == DEGRADED else state.since,
        rooms={name: _used(kind, usage, limits.number(name)) for name, kind in ROOMS.items()},
        latency=measure("latency_ms", app_values["latency_ms"]) if "latency_ms" in app_values else "",
        trouble=_trouble(condition.trouble, remarks),
        note=note,
        desired=describe(state.desired),
        in_force=describe_actual(actual, state.desired),
        share=share,
        measured=_measured(app_values, overview.thresholds_of(key)),
        watched=listed(*(_describe_watched(metric, is_judged=not unjudged) for metric in watched)),
        recommended=listed(describe(advice.recommended), for_people(advice.message)) if advice else "",
        need=_need(overview, key),
        holds=holds,
        plain_state=_plain_state(overview, key, condition, has_remarks=bool(remarks)),
        chart=_chart(overview, key),
        rank=2 * GRAVEST_FIRST.index(level) + (0 if suffers else 1),
        terse_trouble=_trouble(condition.terse_trouble, remarks) if condition.terse_trouble else "",
    )


def _describe_watched(metric: Watched, *, is_judged: bool) -> str:
    pace = describe_pace(metric) if is_judged else NOT_JUDGED
    return f"counts as late with {describe_threshold(metric)}: {pace}"


def _need(overview: Overview, key: Key) -> dict[str, str]:
    """Return the measured need of each resource, as text."""
    need = (overview.demands[key].need if key in overview.demands else None) or Limits()
    return {name: ROOMS[name].plain(value) for name, value in need.numbers.items() if name in ROOMS}


def _holds(overview: Overview, key: Key, share: WorkloadShare) -> str:
    if overview.measures.report_of(key).paused:
        return "frozen by podman"
    if (own := overview.workloads[key].policy) is not None and own.untouchable:
        return "switched off"
    if overview.pause_of(key):
        return "paused"
    return "only observed" if share.observed else ""


def _trouble(of_condition: str, remarks: list[ConditionRemark]) -> str:
    """Join all that is wrong. OOM kills and crashes come first, because a stop or a delay may follow from them."""
    causes = [remark.text for remark in remarks if remark.kind in (KILLS, *CRASHES)]
    others = [remark.text for remark in remarks if remark.kind not in (KILLS, *CRASHES)]
    return dotted(*causes, of_condition, *others)


def _chart(overview: Overview, key: Key) -> str:
    demand = overview.demands.get(key)
    cause = present_cause(overview, key)
    diagnoses = cause.diagnoses if cause else None
    short_of_memory = bool(
        diagnoses and diagnoses[0].bottleneck in (Bottleneck.MEMORY_LIMIT, Bottleneck.PAGE_CACHE)
    )
    has_extra = demand is not None and demand.extra.memory > 0 and not (demand.extra.cpu or diagnoses)
    return "memory_limit" if short_of_memory or has_extra or overview.has_oom_kills(key) else "cpu_limit"


def _plain_state(overview: Overview, key: Key, condition: Condition, *, has_remarks: bool) -> str:
    if overview.ended_by_oom_kill(key):
        return "OOM-killed"
    episode = overview.record.episode_of(key)
    killed_at = overview.health[key].killed_at if key in overview.health else None
    late = condition.word == DEGRADED and is_late(overview, key)
    kills_are_older = late and episode and killed_at and not (episode.killed or episode.covers(killed_at))
    if overview.has_oom_kills(key, proven=True) and condition.word != NODE_LOST and not kills_are_older:
        return "OOM kills"
    if late:
        return "late"
    if condition.word == DEGRADED:
        has_single_misses = any(sign.shows_lateness and sign.over for sign in overview.degraded[key].indicators)
        return "may be late" if has_single_misses else "held back"
    if condition.trouble or not condition.in_force:
        return _PLAIN_TROUBLE.get(condition.word, condition.word.lower().replace("_", " "))
    return _state_of_running(overview, key, condition, has_remarks=has_remarks)


def _state_of_running(overview: Overview, key: Key, condition: Condition, *, has_remarks: bool) -> str:
    """Return the word for a container that runs with its desired limits, and is not degraded."""
    health = overview.health.get(key)
    demand = overview.demands.get(key)
    if is_unjudged(overview, key):
        return NOT_JUDGED
    if health is not None and not all(watched.fresh for watched in health.watched):
        return "no samples"
    if has_remarks:
        return "needs attention"
    if demand and demand.borrowed is not None and not overview.is_service(key):
        return "background"
    if health is not None and health.starving:
        return "held back"
    if overview.is_background(key) and not overview.is_service(key):
        return "background"  # it may not borrow at present
    if overview.is_service(key) and overview.instances(Role.MONITORING_SERVER):
        has_misses = health and any(watched.misses or watched.missed_percent for watched in health.watched)
        return "may be late" if has_misses else "in time"
    return care_of(overview, key) if isinstance(condition.word, SyncState) else condition.word


def _measured(app: dict[str, float], thresholds: dict[str, float]) -> str:
    parts = []
    for metric in thresholds or ("latency_ms",):
        if (value := app.get(metric)) is not None:
            threshold = f" (threshold {number(thresholds[metric])})" if thresholds else ""
            parts.append(measure(metric, value) + threshold)
    return ", ".join(parts)


def _used(kind: Kind, usage: Amount | None, limit: int | None) -> Part:
    if usage is None:
        return Part("–" if limit is None else f"? of {kind.plain(limit)}")
    used = kind.room(usage)
    if not limit:
        return Part(kind.plain(used))
    text = kind.portion(used, limit)
    if used and text.startswith("0 of"):  # in the unit of a much larger limit, it was rounded to nothing
        text = f"{kind.plain(used)} of {kind.plain(limit)}"
    return Part(text, min(1.0, used / limit))
