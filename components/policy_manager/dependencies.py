"""One threshold for a chain: while a workload is late, so are those that it depends on.

A dependency gets its caller's event, with its own use in it. From there on the one control law applies.
"""

from collections.abc import Iterator
from dataclasses import replace

from components.common.labelled import stable_name
from components.common.settings_lookup import names_workload
from components.policy_manager import episodes, tuning
from components.policy_manager.facts import Facts
from components.policy_manager.fleet import Node, Workload
from components.policy_manager.shortage import findings
from components.policy_manager.state import State, Work
from schemas.metrics import Strain
from schemas.performance import PerfEvent, PerfRecovered


def _named(node: Node, pattern: str) -> Iterator[Workload]:
    known = (one for one in node.workloads.values() if one.reported)
    return (one for one in known if names_workload(pattern, one.name, stable_name(one.labels)))


def unknown_names(node: Node, caller: Workload) -> list[str]:
    """The entries of `depends_on` that name no workload of the node."""
    return [pattern for pattern in caller.policy.depends_on if not any(_named(node, pattern))]


def dependencies(node: Node, caller: Workload) -> list[Workload]:
    """All that a workload depends on, through others too. The members of a pod or model depend on each other."""
    found = [caller]
    for one in found:  # the list grows meanwhile
        direct = [other for pattern in one.policy.depends_on for other in _named(node, pattern)]
        if group := one.report and one.report.group:
            direct += [other for other in node.workloads.values() if other.report and other.report.group == group]
        found.extend(other for other in dict.fromkeys(direct) if other not in found)
    return found[1:]


def propagate(state: State, node: Node, work: Work) -> None:
    """Begin, continue and end the episodes that dependencies have for their callers."""
    late = sorted((one for one in node.workloads.values() if one.late), key=lambda one: one.policy.priority)
    callers = {one: caller for caller in late for one in dependencies(node, caller)}  # the highest comes last
    for workload in node.workloads.values():
        workload.caller = callers.get(workload)
        episode = workload.record.episode
        former = node.workloads.get(episode.caller) if episode and episode.caller else None
        if episode and episode.caller and (workload.caller is None or former not in late):
            recovery = former.event if former and isinstance(former.event, PerfRecovered) else None
            recovery = recovery and recovery.model_copy(update={"usage": workload.used})
            work.edit(workload, episodes.end_episode(state.facts(workload, work.at), recovery))
        elif workload.caller and workload.caller.event and (episode is None or episode.caller is not None):
            _follow(state.facts(workload, work.at), workload, workload.caller.event, work)


def _follow(facts: Facts, workload: Workload, of_caller: PerfEvent, work: Work) -> None:
    """Decide on the caller's event if that is new, or if the dependency's own signs have changed."""
    sample, episode, last = workload.sample, facts.record.episode, facts.cpu_use(tuning.SECOND_S)
    if sample is None or workload.actions or workload.stopped or (workload.labels and workload.labels.untouchable):
        return
    usage, strain = sample.usage, Strain(**{name: getattr(sample, name) for name in Strain.model_fields})
    if last is not None:
        usage = usage.model_copy(update={"cpu": round(last.used)})
        strain = strain.model_copy(update={"cpu_throttled_percent": last.throttled_percent})
    app_metrics = tuple(one for one in of_caller.indicators if one.is_app_metric)
    event = of_caller.model_copy(
        update={"usage": usage, "strain": strain, "limits": sample.limits, "indicators": app_metrics}
    )
    if episode is not None and episode.event_id == event.event_id:
        short = {name for name, one in findings(facts, event).items() if one.short}
        unchanged = short == episode.short and episode.last_event_at > facts.record.ended_at
        if unchanged or facts.now - max(episode.last_event_at, facts.record.ended_at) < tuning.CALM_S:
            return
    work.edit(
        workload, replace(episodes.degraded(facts, event).record, pending_event_id=facts.record.pending_event_id)
    )
