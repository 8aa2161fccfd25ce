"""One threshold for a chain: while a workload is late, so are those that it depends on.

A dependency gets its caller's event, with its own use in it. From there on the one control law applies.
"""

from collections.abc import Iterable
from dataclasses import replace
from itertools import chain

from components.common.labelled import stable_name
from components.common.settings_lookup import names_workload
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.fleet import Node, Workload
from components.policy_manager.measurement import tuning
from components.policy_manager.rules import episodes
from components.policy_manager.rules.bottlenecks import findings
from components.policy_manager.state import State, Work
from schemas.metrics import Strain
from schemas.performance import PerfEvent, PerfRecovered


class _Graph:
    """Who depends on whom on one node.

    The members of a pod or model are assumed to depend on each other. A member with the class background is not.
    """

    def __init__(self, node: Node) -> None:
        self._known = [one for one in node.workloads.values() if one.reported]
        self._named: dict[str, list[Workload]] = {}
        self._groups: dict[str, list[Workload]] = {}
        for one in self._known:
            for name in dict.fromkeys((one.name, stable_name(one.labels) or one.name)):
                self._named.setdefault(name, []).append(one)
            if one.report and one.report.group and not one.policy.background:
                self._groups.setdefault(one.report.group, []).append(one)

    def named(self, pattern: str) -> list[Workload]:
        """The workloads that an entry of `depends_on` means."""
        if pattern not in self._named:
            found = (one for one in self._known if names_workload(pattern, one.name, stable_name(one.labels)))
            self._named[pattern] = list(found)
        return self._named[pattern]

    def callers(self, candidates: Iterable[Workload]) -> dict[Workload, Workload]:
        """For each workload, the candidate of the highest priority that depends on it, through others too."""
        found: dict[Workload, Workload] = {}
        for caller in sorted(candidates, key=lambda one: -one.policy.priority):
            reached = [caller]
            for one in reached:  # the list grows meanwhile
                in_group = one.report and not one.policy.background and one.report.group
                group = self._groups.get(in_group or "", ())
                for other in chain(group, *map(self.named, one.policy.depends_on)):
                    if other is not caller and other not in found:
                        found[other] = caller
                        reached.append(other)
        return found


def propagate(state: State, node: Node, work: Work) -> None:
    """Find whom each workload serves. Begin, continue and end the episodes that it has for its callers."""
    graph, late = _Graph(node), dict.fromkeys(one for one in node.workloads.values() if one.late)
    services = (one for one in node.workloads.values() if one.declared_service and one.reported)
    served, callers = graph.callers(services), graph.callers(late)
    for workload in node.workloads.values():
        workload.caller = callers.get(workload)
        workload.serves = served.get(workload, workload.caller)
        workload.unknown_dependencies = tuple(one for one in workload.policy.depends_on if not graph.named(one))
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
    sample, episode, last = workload.sample, facts.record.episode, facts.cpu_use(tuning.MEAN_S)
    if sample is None or workload.actions or workload.stopped or (workload.labels and workload.labels.untouchable):
        return
    usage, strain = sample.usage, Strain(**{name: getattr(sample, name) for name in Strain.model_fields})
    if last is not None:
        usage = usage.model_copy(update={"cpu": round(last.used)})
        strain = strain.model_copy(update={"cpu_throttled_percent": last.throttled_percent})
    app_metrics = tuple(one for one in of_caller.indicators if one.tells_lateness)
    event = of_caller.model_copy(
        update={"usage": usage, "strain": strain, "limits": sample.limits, "indicators": app_metrics}
    )
    if episode is not None and episode.event_id == event.event_id:
        short = {name for name, one in findings(facts, event).items() if one.short}
        unchanged = short == episode.short and episode.last_event_at > facts.record.ended_at
        if unchanged or facts.now - max(episode.last_event_at, facts.record.ended_at) < tuning.SETTLED_S:
            return
    work.edit(
        workload, replace(episodes.degraded(facts, event).record, pending_event_id=facts.record.pending_event_id)
    )
