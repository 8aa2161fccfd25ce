"""Chooses the one thing that a person can do about each bottleneck.

The names of nodes and workloads come from topics, so they need no quoting in a command.
"""

import math
from collections.abc import Sequence
from typing import Final

from components.history.explaining.deployed import (
    Remedy,
    format_of,
    give_label,
    give_memory,
    give_variable,
    switch_on,
)
from components.history.explaining.in_force import is_in_force
from components.signals.garbage_collector import Collector
from components.views.findings.cause import CauseKind, EpisodeCause
from components.views.state.episode import Episode, EpisodeState, LimitChange
from components.views.words.kills import MEMORY_LIMIT
from schemas.limits import CPU, ROOMS
from schemas.messages.allocation import Leak
from schemas.messages.diagnosis import Bottleneck, Detail, Diagnosis
from schemas.messages.node import Deployment
from schemas.messages.scaling import PRIORITY_MAX

SOFT_LIMIT_MARGIN: Final = 1.1
"""Go advises a memory limit this far above GOMEMLIMIT."""
MEMORY_STEP: Final = 16
LOW_WEIGHT: Final = 128
"""The CPU shares that are advised for a neighbour which can wait."""
_BUSIEST_PROCESSES: Final = "ps -eo pcpu,pid,unit,comm --sort=-pcpu | head -n 6"
_LARGEST: Final = "ps -eo rss,pid,unit,comm --sort=-rss | head -n 6"
_VICTIMS: Final = "journalctl -k | grep 'Killed process'"
_POOLS: Final = {
    "dotnet": (".NET sizes", "DOTNET_PROCESSOR_COUNT"),
    "jvm": ("The JVM sizes", "-XX:ActiveProcessorCount"),
    None: ("A runtime may size", "for Rust, TOKIO_WORKER_THREADS or RAYON_NUM_THREADS"),
}
"""This says how a runtime sizes its thread pools, and what overrides that.

Go needs no entry, because it follows a raise. Node needs none, because its own pools have fixed sizes.
"""
LEVELS_OFF: Final = "if it should level off, "
NO_SAMPLES: Final = Remedy("see what its source reads, or let it publish its metric", "piriscale sources")
SILENT_SOURCE: Final = Remedy("unless it is idle, see what that source reads", "piriscale sources")


def remedy_for(episode: Episode, cause: EpisodeCause) -> Remedy:
    """Return the remedy for the cause of an episode. Without a measured cause, it only says where to look."""
    remedy = _first_choice(episode, cause)
    if remedy.sets is None or not is_in_force(remedy, episode):
        return remedy
    who = remedy.sets.workload or episode.workload_id
    return _spare(episode).after(f"the setting `{remedy.sets.key}` of {who} needs no change any more;")


def _first_choice(episode: Episode, cause: EpisodeCause) -> Remedy:
    """Return the remedy for a cause, whether or not that is in force already."""
    node = episode.node
    name = episode.workload_id
    deployment = episode.deployment_of(name)
    if cause.kind is CauseKind.LEAK and cause.leak:
        return against_leak(node, name, cause.leak)
    if cause.kind is CauseKind.COLLECTOR and cause.collector:
        return _against_collector(deployment, cause.collector)
    history = Remedy("see what was decided", f"piriscale history --node {node} --workload {name}")
    memory_limit = episode.limits.memory_limit
    for_its_start = max(2 * (episode.killed_under_mib or 0), memory_limit or 0)
    by_kind = {
        CauseKind.NODE_MEMORY: Remedy(
            f"limit the memory of all that runs on {node}; see what uses most", _LARGEST
        ),
        CauseKind.WATCHER_DOWN: Remedy("see whether the watcher works again", f"piriscale status --node {node}"),
        CauseKind.OUTAGE: _recommend(
            episode, "keep the agent running, or create it with the limits that it needs"
        ),
        CauseKind.KILLED_AT_START: give_memory(deployment, for_its_start).setting("memory", for_its_start),
        CauseKind.KILLED_BEFORE_RAISE: give_memory(deployment, memory_limit).setting("memory", memory_limit),
        CauseKind.SWITCHED_OFF: switch_on(deployment).setting("enabled", value=True),
        CauseKind.MAY_HANG: against_hang(name),
        CauseKind.NOT_RECORDED: history,
        CauseKind.RECOVERED_BY_ITSELF: history,
    }
    if cause.kind in by_kind:
        return by_kind[cause.kind]
    if cause.kind is CauseKind.NO_ROOM and cause.bottleneck is not Bottleneck.PARENT_LIMIT:
        return _spare(episode).after("keep these peaks apart, or make room on the node;")
    if cause.bottleneck is Bottleneck.DISK:
        return _against_disk(name, cause.diagnoses[0])
    if cause.diagnoses[0].unseen:
        return Remedy(f"see on {node} what its kernel lacks", "piriscale doctor")
    return _against(episode, cause.diagnoses[0], in_vain=cause.kind is CauseKind.RAISED_IN_VAIN)


def _spare(episode: Episode) -> Remedy:
    return Remedy("see who has more than they need", f"piriscale recommend --node {episode.node}")


def against_leak(node: str, name: str, leak: Leak) -> Remedy:
    """Return the remedy for a likely leak, which would fill any limit."""
    recommend = f"piriscale recommend --node {node} --workload {name}"
    if leak.held_back:
        return Remedy("give it enough CPU, and see whether it still grows; see what it needs", recommend)
    if leak.paused:
        return Remedy("if it has only loaded data, create it with the limits that it needs", recommend)
    return mend_leak(name)


def mend_leak(name: str) -> Remedy:
    """Return the remedy for growing memory, if it is a leak."""
    text = "if it leaks, mend it, and keep its maximum, which protects its neighbours; see which process grows"
    return Remedy(text, f"podman top {name} pid vsz comm")


def raise_maximum(deployment: Deployment, name: str, reached: int, doubt: str) -> Remedy:
    """Return the remedy for a limit that has reached its maximum, or will."""
    key = f"{ROOMS[name].option}-max"
    remedy = give_label(deployment, key, ROOMS[name].show(2 * reached)).setting(key, 2 * reached)
    return remedy.after(f"{doubt}raise `max` where a [[policy]] sets it, or else")


def against_hang(name: str) -> Remedy:
    """Return the remedy for a service whose samples have stopped while it spins."""
    text = (
        "restart it if it hangs: more CPU does not end that, and one thread cannot use more than one CPU. "
        "If it is idle or does its work, see `piriscale sources` for its samples; see which process is busy"
    )
    return Remedy(text, f"podman top {name} pid pcpu comm")


def second_remedy(episode: Episode, cause: EpisodeCause) -> Remedy | None:
    """Return the remedy for another cause that fits too, or that adds to the first."""
    if (first := next(iter(cause.diagnoses), None)) is None:
        return None
    if cause.kind is CauseKind.LEAK and episode.killed and first.bottleneck is Bottleneck.MAXIMUM:
        return _against_bound(episode, first, doubt=LEVELS_OFF)  # data that is loaded looks like a leak
    if episode.oom_likely:
        return Remedy("if the victim was another program, change nothing; see who it was", _VICTIMS)
    details = {diagnosis.detail for diagnosis in cause.diagnoses}
    if Detail.MAY_POLL in details:
        text = "if it polls, it takes all that it gets, so bound it with piriscale.cpu-max; see what it has"
        return Remedy(text, f"piriscale status --node {episode.node} --workload {episode.workload_id}")
    if Detail.MAY_HANG in details:
        text = "if it hangs, restart it, because more CPU does not end that; look into the application"
        return Remedy(text, f"podman logs --tail 50 {episode.workload_id}")
    if cause.kind is CauseKind.BOTTLENECK and first.bottleneck is Bottleneck.OUTSIDE_LOAD and first.workloads:
        return _against_weight(episode, first.workloads)
    return None


def _against_collector(deployment: Deployment, collector: Collector) -> Remedy:
    soft_limit = 2 * (collector.soft_limit or collector.used)
    memory = max(collector.baseline or 0, MEMORY_STEP * math.ceil(soft_limit * SOFT_LIMIT_MARGIN / MEMORY_STEP))
    variable = f"GOMEMLIMIT={soft_limit}MiB"
    advice = "give its collector more room, before you give it more CPU"
    return give_variable(deployment, advice, variable, memory).setting("heap", soft_limit)


def _against(episode: Episode, diagnosis: Diagnosis, *, in_vain: bool) -> Remedy:
    node = episode.node
    name = episode.workload_id
    others = diagnosis.workloads
    # If a raise did not help, the diagnosed bottleneck was not the cause.
    bottleneck = None if in_vain else diagnosis.bottleneck
    match bottleneck:
        case Bottleneck.CPU_LIMIT | Bottleneck.MEMORY_LIMIT | Bottleneck.PAGE_CACHE | Bottleneck.DEPENDENCY:
            short = others[0] if others and diagnosis.bottleneck is Bottleneck.DEPENDENCY else None
            return _recommend(episode, f"create {short or 'it'} with the limits that it needs", short)
        case _ if job_and_rivals := _starved(name, diagnosis):
            return _against_starving(episode, *job_and_rivals)
        case Bottleneck.NEIGHBOURS | Bottleneck.NODE_FULL:
            return _against_others(episode, diagnosis)
        case Bottleneck.OUTSIDE_LOAD:
            return Remedy(f"find that process on {node}, and limit it", _BUSIEST_PROCESSES)
        case Bottleneck.PARENT_LIMIT | Bottleneck.MAXIMUM:
            return _against_bound(episode, diagnosis)
        case Bottleneck.THREADS | Bottleneck.HARDWARE:
            return _against_processors(episode, diagnosis)
        case Bottleneck.PAUSED:
            return _against_pause(episode)
        case Bottleneck.OBSERVING:
            return _against_observing(episode)
        case _ if others:
            remedy = label_for(episode, "depends-on", ",".join(others))
            return remedy.after(f"if it calls {'them' if others[1:] else others[0]},")
    return Remedy("look into the application, and what it waits for", f"podman logs --tail 50 {name}")


def label_for(episode: Episode, key: str, value: object, other: str | None = None) -> Remedy:
    """Return how the episode's workload, or an `other` one on its node, gets a label."""
    remedy = give_label(episode.deployment_of(other or episode.workload_id), key, value, other or "it")
    return remedy.setting(key, value, other)


def _recommend(episode: Episode, text: str, other: str | None = None, *, fixed: bool = True) -> Remedy:
    """Return a remedy that points to `recommend`.

    The `fixed` limits need no raise. The other advice may keep the baseline under which it was short.
    """
    workload = other or episode.workload_id
    spelling = format_of(episode.deployment_of(workload))
    command = f"piriscale recommend --node {episode.node} --workload {workload} --format {spelling}"
    return Remedy(text, f"{command} --fixed" if fixed else command)


def _against_processors(episode: Episode, diagnosis: Diagnosis) -> Remedy:
    name = episode.workload_id
    pools = _POOLS.get(episode.heap.runtime if episode.heap else None)
    if diagnosis.detail == Detail.SHARED_CPUS:
        text = "create it with other CPUs in --cpuset-cpus, or without that option; see which it has"
        return Remedy(text, f"podman inspect --format '{{{{.HostConfig.CpusetCpus}}}}' {name}")
    text = f"give it more {'workers' if diagnosis.bottleneck is Bottleneck.THREADS else 'hardware'} or less work"
    if diagnosis.bottleneck is Bottleneck.THREADS and pools and episode.baseline.cpu_limit:
        text += f". {pools[0]} its thread pools from the created CPU limit, and {pools[1]} overrides that"
    return Remedy(f"{text}; see which process is busy", f"podman top {name} pid pcpu comm")


def _against_disk(name: str, diagnosis: Diagnosis) -> Remedy:
    if diagnosis.detail == Detail.IO_LIMIT:
        text = "create it with a higher I/O limit, which piriscale does not scale; see how it was created"
        return Remedy(text, f"podman inspect --format '{{{{.Config.CreateCommand}}}}' {name}")
    text = "give it a faster disk or less to read and write, or limit others on that disk; see who uses it"
    return Remedy(text, "podman stats --no-stream --format 'table {{.Name}} {{.BlockIO}}'")


def _against_observing(episode: Episode) -> Remedy:
    remedy = _recommend(episode, "stop observing it, or create it with the limits that it needs")
    if is_in_force(remedy.setting("observe", value=False), episode):
        return _recommend(episode, "it is no longer only observed; see the limits that it needs")
    return remedy


def _against_pause(episode: Episode) -> Remedy:
    if episode.pause_ended:
        return _recommend(episode, "the pause has been ended; see the limits that it needs")
    doubt = "" if episode.state is EpisodeState.OPEN else ", if it still holds"
    return Remedy(
        f"end the pause{doubt}", f"piriscale resume --node {episode.node} --workload {episode.workload_id}"
    )


def _without_rival(episode: Episode, holders: tuple[str, ...]) -> Remedy:
    if other := next((holder for holder in holders if holder not in episode.lenders), None):
        return label_for(episode, "lend", "true", other).after(f"let {other} lend what it does not use:")
    return _spare(episode).after(f"{holders[0]} lends already;")


def _starved(workload: str, diagnosis: Diagnosis) -> tuple[str, ...]:
    """Return the background job that was starved, and then those that starved it. For other causes it is empty."""
    if diagnosis.detail == Detail.BORROWING_STOPPED:
        return (workload, *diagnosis.workloads)
    return diagnosis.workloads if diagnosis.detail == Detail.STARVED_JOB else ()


def _against_starving(episode: Episode, job: str, *starved_by: str) -> Remedy:
    if not starved_by:
        return Remedy(f"find the process on {episode.node} that starved {job}, and limit it", _BUSIEST_PROCESSES)
    lead = f"so that {job} is not starved, give {starved_by[0]} a CPU limit, or"
    return label_for(episode, "class", "background", starved_by[0]).after(lead)


def _against_others(episode: Episode, diagnosis: Diagnosis) -> Remedy:
    if diagnosis.detail == Detail.IN_HEADROOM:
        return label_for(episode, "class", "background").after("let it borrow the CPU that others leave idle:")
    if factor := diagnosis.overcommit:
        return Remedy(
            "if the peaks come at different times, add to [resource_manager]", f"overcommit = {{ cpu = {factor} }}"
        ).setting("overcommit", factor)
    if not diagnosis.workloads:
        return _spare(episode)
    other = diagnosis.workloads[0]
    rival = episode.rival_priority
    if diagnosis.bottleneck is Bottleneck.NEIGHBOURS:
        return _against_neighbours(episode, diagnosis)
    if rival is None:
        return _without_rival(episode, diagnosis.workloads)
    if rival < PRIORITY_MAX:
        return label_for(episode, "priority", rival + 1).after(f"if it matters more than {other},")
    return label_for(episode, "priority", 0, other).after(f"if {other} can wait,")


def _against_weight(episode: Episode, neighbours: Sequence[str]) -> Remedy | None:
    """Advise a low weight for the first neighbour that has a higher one. Return None if none has."""
    for other in neighbours:
        command = f"piriscale scale {other} --node {episode.node} --cpu-shares {LOW_WEIGHT}"
        remedy = Remedy(f"if {other} can wait, lower its weight", command).setting("cpu-shares", LOW_WEIGHT, other)
        if not is_in_force(remedy, episode):
            return remedy
    return None


def _against_neighbours(episode: Episode, diagnosis: Diagnosis) -> Remedy:
    other = diagnosis.workloads[0]
    if diagnosis.detail == Detail.BORROWING_JOB:
        return _against_borrower(episode, other)
    lower_limit = Remedy(
        f"{other} has a low weight already. If it can wait, give it a lower CPU limit, or bound what it borrows "
        "with the label piriscale.cpu-max; see what it has",
        f"piriscale status --node {episode.node}",
    )
    if diagnosis.detail == Detail.DESPITE_WEIGHT:
        lead = f"if {other} can wait, give it a CPU limit that leaves enough, or"
        background = label_for(episode, "class", "background", other).after(lead)
        return lower_limit if is_in_force(background, episode) else background
    if diagnosis.detail == Detail.LOWEST_WEIGHT:
        return lower_limit
    return _against_weight(episode, diagnosis.workloads) or lower_limit


def _against_borrower(episode: Episode, other: str) -> Remedy:
    if enough := episode.lowered.get(other, LimitChange()).after.cpu_limit:
        remedy = label_for(episode, "cpu-max", CPU.show(enough), other).setting("cpu-max", enough, other)
        return remedy.after("if that wait was too long,")
    text = f"bound what {other} borrows with the label piriscale.cpu-max; see what it has"
    return Remedy(text, f"piriscale status --node {episode.node}")


def _against_bound(
    episode: Episode, diagnosis: Diagnosis, doubt: str = "if that was a peak and no leak, "
) -> Remedy:
    """Return the remedy for a maximum, or for the limit of a pod, unit or slice.

    No message has the workload's maximum. But its limit has reached it, so twice that limit is a higher one.
    """
    name = diagnosis.limit if diagnosis.limit and diagnosis.limit in ROOMS else "cpu_limit"
    killed_under = episode.killed_under_mib if name == MEMORY_LIMIT else None
    reached = max(killed_under or 0, episode.limits.number(name) or 0, episode.demand.number(name) or 0)
    if diagnosis.detail == Detail.UNIT:
        remedy = Remedy("let piriscale scale its unit: add to the quadlet", "Label=piriscale.scale-unit=true")
        return remedy.setting("scale-unit", value=True)
    if diagnosis.bottleneck is Bottleneck.PARENT_LIMIT:
        return Remedy(
            "give its pod (`podman pod create`) or slice the sum of what its members need",
            f"piriscale recommend --node {episode.node}",
        )
    if not reached:
        return _recommend(episode, "raise its `max` to what it needs", fixed=False)
    return raise_maximum(episode.deployment_of(episode.workload_id), name, reached, doubt if killed_under else "")
