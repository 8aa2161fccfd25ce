"""Writes limits in the syntax of each tool. Pullpiri silently ignores `500m`, and Podman refuses `512Mi`."""

from collections.abc import Iterator, Mapping
from enum import StrEnum
from typing import Final

from components.cli.screen import broken_lines, printable
from schemas.limits import Limits
from schemas.messages.node import Deployment
from schemas.units import MILLICORES_PER_CPU

QUOTA_MIN_US: Final = 1000
"""The kernel refuses a smaller CPU quota."""
UNKNOWN: Final = Deployment(tool="unknown")


class Format(StrEnum):
    """What the recommendations are printed for."""

    QUADLET = "quadlet"
    PODMAN = "podman"
    COMPOSE = "compose"
    KUBE = "kube"
    PULLPIRI = "pullpiri"
    CSV = "csv"


def comment(text: str, *, indent: int = 0, to_copy: str = "") -> str:
    """Return lines that a shell, a unit file and YAML all ignore. `to_copy` follows the text, and stays whole.

    In a unit file a backslash at the end continues the line. Pullpiri splits a file at `---`, even in a comment.
    """
    lead = " " * indent + "# "
    parts = broken_lines(_without_separators(text), margin=len(lead))
    if to_copy:
        parts.append(f"  {_without_separators(printable(to_copy))}")
    return "\n".join(lead + part.rstrip("\\ ") for part in parts)


def _without_separators(text: str) -> str:
    return text.replace("---", "- - -")


def cpus(millicores: int) -> str:
    """Return a number of CPUs such as "0.25" or "2"."""
    return f"{millicores / MILLICORES_PER_CPU:.3f}".rstrip("0").rstrip(".")


def lines(
    form: Format, limits: Limits, deployment: Deployment = UNKNOWN, labels: Mapping[str, str] = frozendict()
) -> str:
    """Return the lines for one container with these labels. They agree with the other options of `deployment`."""
    if form in (Format.KUBE, Format.PULLPIRI):
        parts = ["resources:", *quantities("limits", limits)]
        if labels:
            parts.append(metadata(labels))
    elif form is Format.COMPOSE:
        keys = {"cpus": limits.cpu_limit and cpus(limits.cpu_limit), "mem_limit": mebibytes(limits.memory_limit)}
        parts = [f"{key}: {value}" for key, value in keys.items() if value]
        if labels:
            parts += ["labels:", *(f'  {key}: "{value}"' for key, value in labels.items())]
    elif form is Format.QUADLET:  # it has no key for CPU, and Memory= only from Podman 5.5 on
        parts = ["[Container]", f"PodmanArgs={' '.join(_flags(limits, deployment))}"]
        # A Label= would lose against the same label in an earlier PodmanArgs=.
        parts += [f"PodmanArgs=--label={key}={value}" for key, value in labels.items()]
    else:
        label_flags = (f"--label={key}={value}" for key, value in labels.items())
        parts = [" ".join((*_flags(limits, deployment), *label_flags))]
    return "\n".join(parts)


def metadata(labels: Mapping[str, str]) -> str:
    """Return the labels for the top of a pod or model."""
    return "metadata:\n  labels:" + "".join(f'\n    {key}: "{value}"' for key, value in labels.items())


def quantities(key: str, limits: Limits) -> Iterator[str]:
    """Yield the lines of `limits` or `requests` in a pod or model. Pullpiri drops one with an unquoted number."""
    yield f"  {key}:"
    if limits.cpu_limit:
        yield f'    cpu: "{cpus(limits.cpu_limit)}"'
    if limits.memory_limit:
        yield f'    memory: "{limits.memory_limit}Mi"'


def mebibytes(size: int | None) -> str:
    """Return a size such as "96m", or an empty text if there is none."""
    return f"{size}m" if size else ""


def quota_us(millicores: int, period_us: int) -> int:
    """Return the CPU quota that gives at least this limit."""
    return max(QUOTA_MIN_US, -(-millicores * period_us // MILLICORES_PER_CPU))


def _flags(limits: Limits, deployment: Deployment) -> Iterator[str]:
    """Yield the options of `podman run` for these limits."""
    # Podman refuses `--cpus` beside `--cpu-period` or `--cpu-quota`, and `--memory` above `--memory-swap`.
    if limits.cpu_limit and (period := deployment.cpu_period_us):
        yield f"--cpu-period={period} --cpu-quota={quota_us(limits.cpu_limit, period)}"
    elif limits.cpu_limit:
        yield f"--cpus={cpus(limits.cpu_limit)}"
    if limits.memory_limit:
        yield f"--memory={limits.memory_limit}m"
        if deployment.swap is not None:
            yield f"--memory-swap={limits.memory_limit + deployment.swap}m"
