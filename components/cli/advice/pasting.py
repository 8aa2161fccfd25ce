"""Prints the advice as text for the tool that creates the containers."""

import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from components.cli.advice import maxima
from components.cli.advice.compose import override_files
from components.cli.advice.fit import Nodes
from components.cli.advice.pods import is_played, pod_patches
from components.cli.advice.pullpiri import model_blocks
from components.cli.advice.remarks import without_common_remarks
from components.cli.advice.spelling import UNKNOWN, Format, comment, lines
from components.cli.screen import print_to_stderr
from components.config.manifests.places import Tell
from schemas.messages.sizing import Recommendation

_SOURCES: Final = {
    Format.COMPOSE: "a compose project",
    Format.KUBE: "`podman kube play`",
    Format.PULLPIRI: "a Pullpiri model",
}
"""The formats that are only for the containers which their tool created."""
_QUADLET_NOTE: Final = (
    "append each [Container] to its quadlet. For an instance of a template, or if a drop-in sets the limits, "
    "save it as NAME.container.d/zz-advice.conf. A lower CPUQuota= or MemoryMax= in [Service] still binds it"
)


def print_to_paste(form: Format, chosen: Sequence[Recommendation], nodes: Nodes, models: Sequence[Path]) -> None:
    """Print the advice with its reasons as comments. `models` has Pullpiri's files on this machine."""
    own = [advice for advice in chosen if form in _SOURCES and _is_from(form, advice)]
    shown, common = without_common_remarks(own or chosen)
    warnings = list(nodes.warnings(shown))
    notes = [*warnings, common]
    if not own:
        body = _plain_lines(form, shown)
        notes.append(f"no container here is known to be from {_SOURCES[form]}" if form in _SOURCES else "")
    else:
        body = _own_lines(form, shown, nodes, models, warnings.append)
        left_out = len(chosen) - len(own)
        notes.append(f"left out, because they are not from {_SOURCES[form]}: {left_out}" if left_out else "")
    is_whole_file = bool(own) and form is not Format.PULLPIRI
    stands_alone = len(chosen) == 1 and not is_whole_file  # as in `podman run $(piriscale recommend ...)`
    if form is Format.QUADLET:
        print()  # the advice may be appended to a file whose last line has no end
        notes.append(_QUADLET_NOTE)
    for line in (*map(comment, filter(None, notes)), *body):
        print(line, file=sys.stderr if stands_alone and line.startswith("#") else sys.stdout)
    if not stands_alone and not sys.stdout.isatty():  # nobody may read the file before it is applied
        for warning in warnings:
            print_to_stderr(warning)


def _is_from(form: Format, advice: Recommendation) -> bool:
    return is_played(advice) if form is Format.KUBE else (advice.deployment or UNKNOWN).tool == form.value


def _own_lines(
    form: Format, chosen: Sequence[Recommendation], nodes: Nodes, models: Sequence[Path], warn: Tell
) -> Iterator[str]:
    if form is Format.COMPOSE:
        return override_files(chosen, nodes, warn)
    return pod_patches(chosen, nodes) if form is Format.KUBE else model_blocks(chosen, nodes, models)


def _plain_lines(form: Format, chosen: Sequence[Recommendation]) -> Iterator[str]:
    for advice in chosen:
        deployment = advice.deployment or UNKNOWN
        unit = f" ({deployment.name})" if deployment.tool in ("quadlet", "systemd") else ""
        yield comment(f"{advice.workload_id} on {advice.node}{unit}: {advice.message}")
        yield lines(form, advice.recommended, deployment, maxima.of_container(advice))
