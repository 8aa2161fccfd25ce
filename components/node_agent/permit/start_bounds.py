"""Finds the memory bounds of the runs that the permit does not name yet. It does no I/O.

A program can outgrow its limit before the control plane has heard of its start. So a known workload keeps its last
bounds, and a new one gets those of its policy, if PolicyManager has the same settings. `StartTerms` ends both.
"""

from collections.abc import Mapping
from functools import partial

from components.config.first_run import allows_instant, default_memory_max, policy_checksum, watches_memory
from components.config.labels.merging import policy_for, stable_name, thresholds_for
from components.config.settings import PolicySettings, Settings
from components.node_agent.identity import labelled_policy
from components.node_agent.memo import Memo
from components.node_agent.observing.observe import Observation
from components.node_agent.permit.runs import Runs
from components.node_agent.permit.store import VERSION, ContainerIdentity, Known, StoredPermit
from components.node_agent.runtime import NO_LIMITS, Container
from components.node_agent.scheduler.plan import MEMORY
from components.runtime.messaging.pauses import Pause, pause_of
from schemas.limits import Amount, Limits
from schemas.messages.instant import PERMITTED_MAX, InstantBounds, MemoryBounds, Permit, StartTerms
from schemas.messages.labels import OwnPolicy

_OF_NO_BOOT = {"id": "", "ts": 0, "boot_id": 0, "generation": 0, "valid_ms": 0, "seq": 0}
_NOT_STORED = {
    "workloads": (),
    "owed": None,
    "pinned": None,
    "held": None,
    "for_unlimited": None,
    "for_peaks": None,
    "for_queues": None,
    "unlimited": None,
    "protection": None,
    "sets": None,
}


class StartBounds:
    """Keeps the part of the permits that outlasts a run, the agent and a boot."""

    def __init__(self, settings: Settings, stored: StoredPermit | None) -> None:
        self._settings = settings
        self._checksum = policy_checksum(settings)
        self._stored = stored
        self._identities = Memo[ContainerIdentity]()
        self._of_memory = Memo[InstantBounds]()
        self._policies = Memo[tuple[PolicySettings | None, bool]]()
        """The results of `_policy` are cached, because there may be thousands of policies to search."""
        self._bounds = Memo[InstantBounds | None]()

    def stored(self, runs: Runs) -> StoredPermit | None:
        """Return what the next agent needs."""
        if self._stored is None:
            return None
        known = self._stored.workloads
        kept = {
            name: run for name, run in runs.last.items() if (run.raised_to or run.ran_out_at) and name in known
        }
        return self._stored.model_copy(update={"version": VERSION, "runs": kept, "replaced": runs.replaced})

    def learn(self, permit: Permit, seen: Observation) -> None:
        """Follow a permit from ResourceManager."""
        before = self._stored
        starts = permit.starts
        if starts is None:
            self._stored = None
            return
        known = dict(before.workloads) if before else {}
        if before and _rules(before.terms.starts) != _rules(starts):
            known = {}
        containers = {container.id: container for container in seen.containers}
        for bounds in permit.workloads:
            container = containers.get(bounds.runtime_id)
            is_instant = bounds.memory and bounds.most.memory_limit and not bounds.proposes
            if container and container.alive and is_instant:
                last = known.pop(bounds.workload_id, None)
                of_memory = self._of_memory.get(container.id, (bounds,), partial(_of_memory, bounds))
                known[bounds.workload_id] = Known(identity=self._identity(container, last), bounds=of_memory)
        known = {name: known[name] for name in list(known)[-PERMITTED_MAX:] if name not in starts.excluded}
        baselines = _baselines(seen, known)
        # Containers stop one by one before a reboot. So only a start shows that the others no longer belong here.
        if before and baselines.keys() <= before.baselines.keys():
            baselines = before.baselines | baselines
        self._stored = StoredPermit(
            version=VERSION,
            terms=permit.model_copy(update=_OF_NO_BOOT | _NOT_STORED),
            node_memory=seen.total.memory,
            workloads=known,
            baselines=baselines,
            runs={},
        )

    def checked(self, permit: Permit, seen: Observation) -> Permit:
        """Return the stored permit for the node as it is now, with room for the containers yet to start."""
        stored = self._stored
        if stored is None:
            return permit
        started = {sample.container.name for sample in seen.samples if sample.reading}
        awaited = {name: Amount(memory=mib) for name, mib in stored.baselines.items() if name not in started}
        lost_mib = max(0, stored.node_memory - seen.total.memory)
        ceiling = permit.ceiling.less(sum(awaited.values(), Amount(memory=lost_mib)))
        return permit.model_copy(update={"ceiling": ceiling, "held": awaited})

    def completed(self, permit: Permit, seen: Observation) -> Permit:
        """Return the permit with bounds appended for the running containers that it does not name."""
        existing = {container.id for container in seen.containers}
        for memo in (self._identities, self._of_memory, self._policies, self._bounds):
            memo.keep_only(existing)
        named = {bounds.runtime_id for bounds in permit.workloads}
        unnamed = (container for container in seen.containers if container.alive and container.id not in named)
        further = filter(None, (self.bounds(container, seen) for container in unnamed))
        return permit.model_copy(update={"workloads": (*permit.workloads, *further)[:PERMITTED_MAX]})

    def bounds(self, container: Container, seen: Observation) -> InstantBounds | None:
        """Return the bounds that a container starts with, or None if it must wait for a permit that names it."""
        stored = self._stored
        if stored is None:
            return None
        starts = stored.terms.starts
        if starts is None or container.name in starts.excluded or container.infra:
            return None
        known = stored.workloads.get(container.name)
        labels = seen.member_labels.get(container.id)
        inputs = (container, known, labels, starts, stored.terms.node, seen.total.memory)
        return self._bounds.get(container.id, inputs, partial(self._start_bounds, *inputs))

    def _start_bounds(
        self,
        container: Container,
        known: Known | None,
        member_labels: OwnPolicy | None,
        starts: StartTerms,
        node: str,
        node_mib: int,
    ) -> InstantBounds | None:
        name = container.name
        identity = self._identity(container, known)
        labels = member_labels or identity.labels
        inputs = (name, labels, starts.mode)
        policy, is_watched = self._policies.get(container.id, inputs, partial(self._policy, *inputs))
        pauses = tuple(Pause(pause.paused, None, pause.workload) for pause in starts.pauses)
        if policy is None or pause_of(pauses, node, name, stable_name(labels)):
            return None
        if known and known.identity == identity:
            maximums = known.bounds.most.at_most(policy.max).only([MEMORY])
            return known.bounds.model_copy(update={"runtime_id": container.id, "most": maximums})
        created = (identity.created_with or NO_LIMITS).memory_limit
        if not (created and is_watched and starts.policy_checksum == self._checksum):
            return None
        maximum = policy.max.memory_limit or default_memory_max(policy, created) or node_mib
        maximum = min(maximum, node_mib)
        if maximum <= created:
            return None
        return InstantBounds(
            workload_id=name,
            runtime_id=container.id,
            most=Limits(memory_limit=maximum),
            factor=policy.factor,
            memory=MemoryBounds(),
            priority=policy.priority,
        )

    def _identity(self, container: Container, known: Known | None) -> ContainerIdentity:
        """Return a container's identity, with the created limits that were seen first.

        Podman 5.1 and later report updated limits as the created ones.
        """
        if known and known.bounds.runtime_id == container.id and known.identity.created_with:
            if container.created_with is None:  # It was not inspected, so its annotations are missing too.
                return known.identity
            created: Limits | None = known.identity.created_with
        else:
            created = container.created_with
        return self._identities.get(
            container.id,
            (container,),  # `created` is left out of the inputs, so that the first one stays.
            lambda: ContainerIdentity(
                image_id=container.image_id, created_with=created, labels=labelled_policy(container)
            ),
        )

    def _policy(self, name: str, labels: OwnPolicy | None, mode: str | None) -> tuple[PolicySettings | None, bool]:
        """Return a workload's policy, or None if it forbids instant raises, and whether memory is watched."""
        settings = self._settings.in_mode(mode)
        allows = allows_instant(settings, name, labels) and not (labels and MEMORY in labels.frozen_limits)
        policy = policy_for(settings, name, labels) if allows else None
        return policy, watches_memory(thresholds_for(settings, name, labels))


def _of_memory(bounds: InstantBounds) -> InstantBounds:
    """Return the part of a workload's bounds that lasts beyond its run, which is that for memory."""
    granted = bounds.memory or MemoryBounds()
    # An action's raise does not step back before a permit names the run.
    after_s = None if granted.baseline or granted.rest else granted.restore_after_s
    memory = MemoryBounds(floor=granted.floor, baseline=granted.baseline, restore_after_s=after_s)
    maximums = bounds.most.only([MEMORY])
    return bounds.model_copy(update={"most": maximums, "least_cpu": None, "cpu": None, "memory": memory})


def _rules(starts: StartTerms | None) -> object:
    """Return what identifies the policies under which bounds were granted."""
    return starts and (starts.policy_checksum, starts.mode)


def _baselines(seen: Observation, known: Mapping[str, Known]) -> dict[str, int]:
    """Return the memory baseline of each running container, by name."""
    baselines = {}
    counted_parents = set[str]()
    for sample in seen.samples:
        container = sample.container
        reading = sample.reading
        if reading is None or reading.limits.memory_limit is None:
            continue
        limit = reading.limits.memory_limit
        last = known.get(container.name)
        floor = last.bounds.memory.floor if last and last.bounds.memory else None
        own_limit = floor or (container.created_with or NO_LIMITS).memory_limit
        if own_limit:
            baselines[container.name] = own_limit
            continue
        # The members of a pod that have no limit of their own count the pod's limit only once.
        parents = {parent.id for parent in reading.groups if parent.limits.memory_limit == limit}
        baselines[container.name] = 0 if parents & counted_parents else limit
        counted_parents |= parents
    return baselines
