"""Hands each manifest to the reader of its kind. One that cannot be read does not stop the others."""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from components.common.manifests.places import ManifestError, Place, documents
from components.common.settings import Settings
from components.tools.cli.gate import compose, kube, pullpiri, quadlet
from components.tools.cli.gate.declared import FILE_BYTES_MAX, Findings
from schemas.redaction import redacted_text

_YAML: Final = (".yaml", ".yml", ".json")


def is_manifest(file: Path) -> bool:
    """Whether a file's name says that it creates containers."""
    return file.suffix.lower() in (*_YAML, *quadlet.SUFFIXES)


def read_manifests(files: Iterable[Path], settings: Settings) -> Findings:
    """What these files declare. A file that is named twice, or also by a `.kube`, counts once."""
    findings, seen, composed = Findings(), set[Path](), list[Place]()
    for given in files:
        waiting = [given]
        for file in waiting:  # it grows
            with _noting_errors(findings):
                if (real := file.resolve()) in seen:
                    continue
                seen.add(real)
                if file.suffix in quadlet.SUFFIXES:
                    waiting += quadlet.declare(file, findings)
                elif (suffix := file.suffix.lower()) in quadlet.SUFFIXES:
                    raise ManifestError(f"{file}: Quadlet ignores a file with this ending; write it as {suffix}")
                else:
                    composed += _read_yaml(file, settings.pullpiri.models, findings)
    with _noting_errors(findings):
        for project in compose.projects_of(composed):
            with _noting_errors(findings):
                compose.Project(project, findings).declare()
    findings.scope_to_members()
    return findings


def _read_yaml(file: Path, models: Sequence[Path], findings: Findings) -> list[Place]:
    """Returns the documents of a compose file, which are read together with the others of their project."""
    found = documents(file, FILE_BYTES_MAX, findings.tell)
    if any(map(compose.is_compose, found)):
        return found
    if pullpiri.is_pullpiris(found, models):
        pullpiri.declare(file, findings)
    elif any(map(kube.kind_of, found)):
        kube.declare(found, findings)
    else:
        raise ManifestError(
            f"{file}: it has neither the `services` of a compose file nor the `kind` of kube YAML or a model"
        )
    return []


@contextmanager
def _noting_errors(findings: Findings) -> Iterator[None]:
    try:
        yield
    except (ManifestError, OSError) as error:
        findings.errors.append(redacted_text(str(error)))
