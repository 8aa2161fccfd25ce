"""The advice for the members of pods and of Pullpiri's models, which have their labels in common."""

from collections.abc import Iterator, Sequence
from itertools import groupby
from textwrap import indent

import yaml

from components.tools.cli.advice import maxima
from components.tools.cli.advice.fit import Nodes
from components.tools.cli.advice.spelling import UNKNOWN, comment, metadata, quantities
from schemas.sizing import Recommendation


def is_played(one: Recommendation) -> bool:
    """Whether `podman kube play` has created its container, perhaps for a `.kube` quadlet."""
    deployment = one.deployment or UNKNOWN
    return deployment.tool in ("podman", "systemd") and deployment.member is not None


def by_pod(chosen: Sequence[Recommendation]) -> list[list[Recommendation]]:
    """The members of each pod or model."""
    return [list(members) for _, members in groupby(sorted(chosen, key=_pod_of), _pod_of)]


def _pod_of(one: Recommendation) -> tuple[str, str]:
    """Node and name. A member is called POD-CONTAINER, or MODEL_CONTAINER."""
    member = (one.deployment or UNKNOWN).member
    return one.node, one.workload_id.removesuffix(member)[:-1] if member else one.workload_id


def shared_metadata(chosen: Sequence[Recommendation], nodes: Nodes) -> list[str]:
    """The `metadata` that keeps the maxima of these members of one pod or model; empty: they need none."""
    members = [one for one in nodes.advised if _pod_of(one) == _pod_of(chosen[0])] or chosen
    if not (maximum := maxima.of_pod(chosen, members)):
        return []
    shared = comment("the label counts for all containers, so it has the highest of their maxima")
    return [*[shared] * (len(members) > 1), metadata(maximum)]


def pod_patches(chosen: Sequence[Recommendation], nodes: Nodes) -> Iterator[str]:
    """The lines of one YAML document for each pod. All of `chosen` are from `podman kube play`."""
    pods = by_pod(chosen)
    for members in pods:
        node, name = _pod_of(members[0])
        yield from ["---"] if len(pods) > 1 else []
        yield comment(f"the pod {name} on {node}: merge this into the Pod, or into the template of its Deployment")
        yield from shared_metadata(members, nodes)
        yield "spec:\n  containers:"
        for one in members:
            yield f"    {comment(f'{one.workload_id}: {one.message}')}"
            yield indent(yaml.safe_dump([{"name": (one.deployment or UNKNOWN).member}]).rstrip(), " " * 4)
            yield indent("\n".join(("resources:", *quantities("limits", one.recommended))), " " * 6)
