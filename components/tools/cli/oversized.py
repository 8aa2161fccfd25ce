"""Finds the limits that a node is too small for. `check` remarks on them."""

from collections.abc import Iterator, Mapping, Sequence

import psutil

from components.common.settings import PolicySettings, Settings
from components.node_agent.runtime import Container
from components.node_agent.simulated import populated
from schemas._capacity import allocatable
from schemas.limits import ROOMS, Amount, Limits, amount_of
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
