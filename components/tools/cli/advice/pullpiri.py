"""The advice as blocks for the containers of Pullpiri's models."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from components.common.manifests.places import ManifestError
from components.common.pullpiri.models import Described, read_models
from components.tools.cli.advice.spelling import UNKNOWN, Format, comment, lines, quantities
from schemas.sizing import Recommendation


def model_blocks(chosen: Sequence[Recommendation], paths: Sequence[Path]) -> Iterator[str]:
    """The lines for containers of models. `paths` has the models on this machine."""
    described: dict[str, Described] = {}
    for path in paths:
        with suppress(ManifestError):  # the agent may still know the file
            described |= read_models([path], lambda _warning: None)
    yield comment("to apply a changed model, `terminate` it and then `launch` it; `update` keeps the old limits")
    for one in chosen:
        deployment, own = one.deployment or UNKNOWN, described.get(one.workload_id)
        file = (own.place if own else deployment.file) or "a file that is not in [pullpiri] models"
        yield comment(f"model {deployment.name}, container {deployment.member}, in {file}")
        yield comment(f"{one.workload_id} on {one.node}: {one.message}")
        yield lines(Format.PULLPIRI, one.recommended)
        if own is not None and not own.requests.empty:  # a request above its limit makes the model invalid
            yield from quantities("requests", own.requests.at_most(one.recommended))
