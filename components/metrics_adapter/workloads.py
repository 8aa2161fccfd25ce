"""Which workloads a `[[source]]` is for. Pure."""

from collections.abc import Mapping

from components.common.aliases import Aliases
from components.common.settings_lookup import names_workload
from components.common.source_settings import SourceSettings
from schemas.node import ContainerReport


def workloads_of(
    entry: SourceSettings, node: str, running: Mapping[str, ContainerReport], aliases: Aliases
) -> list[str]:
    """The workloads for which `node` reads the entry. With a node and an exact name, no container need run."""
    if entry.node not in (None, node):
        return []
    if entry.is_pattern:
        return [name for name, one in running.items() if names_workload(entry.workload, name, one.stable_name)]
    name = aliases.name_of(entry.workload)
    return [name] if entry.node or name in running else []
