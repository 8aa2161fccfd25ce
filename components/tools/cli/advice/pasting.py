"""The advice as text for the tool that creates the containers."""

import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from components.tools.cli.advice.compose import override_files
from components.tools.cli.advice.fit import Nodes
from components.tools.cli.advice.pullpiri import model_blocks
from components.tools.cli.advice.remarks import without_common_remarks
from components.tools.cli.advice.spelling import UNKNOWN, Format, comment, lines
from schemas.sizing import Recommendation

_SOURCES: Final = {Format.COMPOSE: "a compose project", Format.PULLPIRI: "a Pullpiri model"}
"""The formats that are only for the containers which their tool created."""


def print_to_paste(form: Format, chosen: Sequence[Recommendation], nodes: Nodes, models: Sequence[Path]) -> None:
    """Print the advice with its reasons as comments. `models` has Pullpiri's files on this machine."""
    own = [one for one in chosen if form in _SOURCES and (one.deployment or UNKNOWN).tool == form.value]
    shown, common = without_common_remarks(own or chosen)
    warnings = list(nodes.warnings(shown))
    notes = [*warnings, common]
    if not own:
        body = _plain_lines(form, shown)
        notes.append(f"no container here is known to be from {_SOURCES[form]}" if form in _SOURCES else "")
    else:
        body = override_files(shown, nodes) if form is Format.COMPOSE else model_blocks(shown, models)
        left_out = len(chosen) - len(own)
        notes.append(f"left out, because they are not from {_SOURCES[form]}: {left_out}" if left_out else "")
    is_whole_file = bool(own) and form is Format.COMPOSE
    stands_alone = len(chosen) == 1 and not is_whole_file  # as in `podman run $(piriscale recommend ...)`
    for line in (*map(comment, filter(None, notes)), *body):
        print(line, file=sys.stderr if stands_alone and line.startswith("#") else sys.stdout)
    if not stands_alone and not sys.stdout.isatty():  # nobody may read the file before it is applied
        for warning in (*warnings, *_lost_maxima(shown)):
            print(warning, file=sys.stderr)


def _lost_maxima(chosen: Sequence[Recommendation]) -> Iterator[str]:
    for one in chosen:
        if one.memory_max:
            label = f"piriscale.memory-max={one.memory_max}Mi"
            yield f"{one.workload_id} on {one.node}: its maximum falls too; keep it with the label {label}"


def _plain_lines(form: Format, chosen: Sequence[Recommendation]) -> Iterator[str]:
    for one in chosen:
        deployment = one.deployment or UNKNOWN
        unit = f" ({deployment.name})" if deployment.tool in ("quadlet", "systemd") else ""
        yield comment(f"{one.workload_id} on {one.node}{unit}: {one.message}")
        yield lines(form, one.recommended, deployment)
