"""Finds the limits that a node, a pod or a slice is too small for. `check` remarks on them."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial

import psutil

from components.common.refusal_wording import by_bound
from components.common.settings import PolicySettings, Settings
from components.node_agent.cgroup.kernel import Kernel
from components.node_agent.errors import ContainerRuntimeError
from components.node_agent.identity import scales_unit
from components.node_agent.runtime import NO_LIMITS, Container, Enforced
from components.node_agent.simulated import populated
from components.node_agent.watcher.budget import is_worth
from schemas.capacity import allocatable, limits_above
from schemas.instant import InstantRefusal
from schemas.limits import MEMORY, ROOMS, Amount, Limits, amount_of
from schemas.room import Capacity, Holding
from schemas.units import BYTES_PER_MIB, MILLICORES_PER_CPU


def size_of_node(settings: Settings) -> Amount:
    """The CPUs and the memory of this machine, or the configured capacity if that is less."""
    agent = settings.node_agent
    if agent.runtime == "simulated":
        return populated(agent.simulated_containers, agent.capacity).total
    cpu, memory = (psutil.cpu_count() or 1) * MILLICORES_PER_CPU, psutil.virtual_memory().total // BYTES_PER_MIB
    return amount_of(Limits(cpu_limit=cpu, memory_limit=memory).at_most(agent.capacity).numbers)


def beyond_node(container: Container, policy: PolicySettings, total: Amount) -> Iterator[str]:
    """The limits of one container, and the bounds of its policy, that are more than the whole node has."""
    found = {
        "limit": container.created_with or Limits(),
        "baseline": policy.baseline,
        "minimum": policy.min,
        "maximum": policy.max,
    }
    for what, limits in found.items():
        for name, kind in ROOMS.items():
            if (value := limits.number(name) or 0) > kind.room(total):
                yield f"its {what} of {kind.words(value)} is more than the node's {kind.words(kind.room(total))}"


def beyond_capacity(
    containers: Sequence[Container], policies: Mapping[str, PolicySettings], settings: Settings, total: Amount
) -> Iterator[str]:
    """The resources of which the running containers were created with more than may be allocated.

    The CPU of background jobs is left out, because Podman may report a borrowed limit as the initial one.
    """
    rules = settings.resource_manager
    most = allocatable(total, rules.reserved.of(total), vars(rules.overcommit))
    limits = [
        one.created_with.only({"memory_limit"}) if policies[one.name].background else one.created_with
        for one in containers
        if one.alive and one.created_with
    ]
    for name, kind in ROOMS.items():
        if (together := sum(one.number(name) or 0 for one in limits)) > kind.room(most):
            yield (
                f"the limits of the running containers add up to {kind.words(together)}, but only "
                f"{kind.words(kind.room(most))} may be allocated on this node. Unless their pods allow less, "
                "nothing can be raised: lower some, or set `overcommit` in [resource_manager]"
            )


def without_room(
    containers: Sequence[Container],
    watched: Mapping[str, Collection[str]],
    settings: Settings,
    total: Amount,
) -> Iterator[str]:
    """The `watched` limits that could not be raised at all, even if no other container were raised.

    A limit of the whole node counts as none, as it does for ResourceManager.
    """
    rules, readings = settings.resource_manager, _readings(containers, settings)
    most = allocatable(total, rules.reserved.of(total), vars(rules.overcommit))
    created = {one.name: one.created_with or NO_LIMITS for one in containers if one.name in readings}
    blocked = []
    for name, kind in ROOMS.items():
        used = {key: one.memory_peak if kind is MEMORY else 0 for key, one in readings.items()}
        limits = {key: one.limits.at_most(created[key]).number(name) for key, one in readings.items()}
        limits = {key: one if one and one < kind.room(total) else None for key, one in limits.items()}
        holdings = {
            key: Holding(limits[key] or used[key], limits_above(one.groups, name)) for key, one in readings.items()
        }
        capacity = Capacity(holdings, kind.room(most), usage=used.get)
        for key, limit in limits.items():
            if (
                limit
                and name in watched.get(key, ())
                and not is_worth(name, limit, (room := capacity.room(key)).limit)
            ):
                fields = {"workload_id": key, "runtime_id": "", "limit": name, "attainable": limit}
                fields |= {"bound": room.bound, "size": room.size, "parent": room.parent}
                blocked.append(InstantRefusal.model_validate(fields | {"holders": capacity.holders(key, room)}))
    return (f"{text}. To mend it, {remedy}" for text, remedy in by_bound(blocked))


def _readings(containers: Sequence[Container], settings: Settings) -> dict[str, Enforced]:
    """What the kernel enforces on each running container. Where it cannot be read, the created limits count."""
    running = [one for one in containers if one.alive]
    found = {one.name: Enforced(one.created_with or NO_LIMITS) for one in running}
    if settings.node_agent.runtime != "simulated":
        with suppress(ContainerRuntimeError):
            kernel = Kernel(scales_unit=partial(scales_unit, settings))
            for one in running:
                with suppress(ContainerRuntimeError):
                    found[one.name] = kernel.read(one)
    return found
