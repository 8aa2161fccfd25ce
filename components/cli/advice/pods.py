"""Writes the advice for the members of pods and of Pullpiri's models, which have their labels in common."""

from collections.abc import Iterator, Sequence
from itertools import groupby
from textwrap import indent

import yaml

from components.cli.advice import maxima
from components.cli.advice.fit import Nodes
from components.cli.advice.spelling import UNKNOWN, comment, metadata, quantities
from schemas.messages.sizing import Recommendation
from schemas.units import format_cpu, format_memory


def is_played(advice: Recommendation) -> bool:
    """Return whether `podman kube play` has created a workload's container, perhaps for a `.kube` quadlet."""
    deployment = advice.deployment or UNKNOWN
    return deployment.tool in ("podman", "systemd") and deployment.member is not None


def by_pod(chosen: Sequence[Recommendation]) -> list[list[Recommendation]]:
    """Return the members of each pod or model."""
    return [list(members) for _, members in groupby(sorted(chosen, key=_pod_of), _pod_of)]


def _pod_of(advice: Recommendation) -> tuple[str, str]:
    """Return the node and the name of a workload's pod. A member is called POD-CONTAINER, or MODEL_CONTAINER."""
    member = (advice.deployment or UNKNOWN).member
    return advice.node, advice.workload_id.removesuffix(member)[:-1] if member else advice.workload_id


def shared_metadata(chosen: Sequence[Recommendation], nodes: Nodes, *heading: str) -> list[str]:
    """Return the lines that keep the maxima of these members of one pod or model, if they need any."""
    known = [
        advice
        for advice in nodes.advised
        if _pod_of(advice) == _pod_of(chosen[0]) and not advice.labels_are_anothers
    ]
    changed = [advice for advice in chosen if not advice.labels_are_anothers]
    members = known or changed
    memory = maxima.of_pod(changed, members)
    cpu = maxima.cpu_of_model(known) if changed else ""
    policies = [*_in_policy(advice, has_cpu_label=bool(cpu)) for advice in chosen]
    labels = {key: value for key, value in ((maxima.CPU_LABEL, cpu), (maxima.LABEL, memory)) if value}
    if not labels:
        return policies
    lines = [*policies, *heading]
    if len(members) > 1:
        lines.append(comment("a label counts for all containers, so it has the highest of their maxima"))
    return [*lines, metadata(labels)]


def _in_policy(advice: Recommendation, *, has_cpu_label: bool) -> Iterator[str]:
    """Yield a comment with the maxima that no label can keep, if the workload has any."""
    keys = []
    if advice.cpu_max and (advice.labels_are_anothers or not has_cpu_label):
        keys.append(f'cpu = "{format_cpu(advice.cpu_max)}"')
    if advice.memory_max and advice.labels_are_anothers:
        keys.append(f'memory = "{format_memory(advice.memory_max)}"')
    if keys:
        lead = f"no label can keep the maximum of {advice.workload_id} alone; write this in its [[policy]]"
        yield comment(f"{lead}:", to_copy=f"max = {{ {', '.join(keys)} }}")


def pod_patches(chosen: Sequence[Recommendation], nodes: Nodes) -> Iterator[str]:
    """Yield the lines of one YAML document for each pod. All of `chosen` are from `podman kube play`."""
    pods = by_pod(chosen)
    for members in pods:
        node, name = _pod_of(members[0])
        if len(pods) > 1:
            yield "---"
        yield comment(f"the pod {name} on {node}: merge this into the Pod, or into the template of its Deployment")
        yield from shared_metadata(members, nodes)
        yield "spec:\n  containers:"
        for advice in members:
            yield comment(f"{advice.workload_id}: {advice.message}", indent=4)
            yield indent(yaml.safe_dump([{"name": (advice.deployment or UNKNOWN).member}]).rstrip(), " " * 4)
            yield indent("\n".join(("resources:", *quantities("limits", advice.recommended))), " " * 6)
