"""The limits with which a container was created. From version 5.1 on, Podman keeps them only in its command."""

import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Any, Final

from components.node_agent.cgroup.kinds import CGROUP_KINDS
from schemas.limits import KERNEL_CPU_SHARES, KINDS, Limits
from schemas.units import parse_cpu, parse_memory

FIRST_THAT_STORES: Final = (5, 1)
"""From this version on, an update replaces the limits that an inspection shows."""
_CREATING: Final = ("run", "create")
_SHORT_OPTION: Final = re.compile(r"-[ditPq]*(?P<letter>[mclp])=?(?P<value>.*)")
"""Options without a value may come first, as in `-dm 64m`."""
_LONG_NAMES: Final = {"m": "--memory", "c": "--cpu-shares", "l": "--label", "p": "--publish"}


def created_by_command(stored: Limits, config: Mapping[str, Any]) -> Limits | None:
    """The `stored` limits, with the CPU, memory and weight of the command in a container's `Config`.

    None: no command has created it, as with the API and `podman kube play`, or the command cannot be read.
    """
    if (words := _podmans_words(config)) is None:
        return None
    try:
        stated = limits_in(dict(options_in(words)))
    except ValueError:
        return None
    # An update removes no limit. So what only the command has is not the container's, but that of its pod.
    both = stated.numbers.keys() & stored.numbers.keys()
    updated = {name for name in both if not KINDS[name].same(stated.numbers[name], stored.numbers[name])}
    created = stored.merged(stated.only(updated))
    has_added_weight = stated.cpu_shares is None and stored.cpu_shares != KERNEL_CPU_SHARES
    return created.model_copy(update={"cpu_shares": None}) if has_added_weight else created


def _podmans_words(config: Mapping[str, Any]) -> Sequence[str] | None:
    """The words after `run`, without the container's own arguments. Those may look alike, as `python -m` does."""
    command, arguments = list(config.get("CreateCommand") or ()), list(config.get("Cmd") or ())
    if arguments and command[-len(arguments) :] == arguments:
        command = command[: -len(arguments)]
    return next((command[at + 1 :] for at, word in enumerate(command) if word in _CREATING), None)


def options_in(words: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Each option of `podman run` by its long name, with its value."""
    for word, following in pairwise([*words, ""]):
        if short := _SHORT_OPTION.fullmatch(word):
            yield _LONG_NAMES[short["letter"]], short["value"] or following
        elif word.startswith("--"):
            option, _, value = word.partition("=")
            yield option, value or following


def limits_in(values: Mapping[str, str]) -> Limits:
    """The limits that options set. Raises ValueError.

    A value of 0 means no limit, and all of Podman's units count in 1024s.
    """
    cpus, memory = (values.get(option, "0") for option in ("--cpus", "--memory"))
    quota = {"CpuQuota": values.get("--cpu-quota"), "CpuPeriod": values.get("--cpu-period")}
    return Limits(
        cpu_limit=parse_cpu(cpus) or CGROUP_KINDS["cpu_limit"].created(quota) or None,
        memory_limit=None if memory == "0" else parse_memory(re.sub("ki?", "ki", memory.lower())),
        cpu_shares=int(values.get("--cpu-shares", 0)) or None,
    )
