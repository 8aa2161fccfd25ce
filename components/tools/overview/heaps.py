"""Crashes of a language runtime at the bound of its own heap. A higher memory limit does not move that bound."""

from typing import Final, NamedTuple

from components.tools.overview.newest import Key
from components.tools.overview.overview import Overview
from schemas.limits import MEMORY, Limits

HEAP_SHARE: Final = 0.75
"""The share of a memory limit that is advised for the heap. The runtime needs the rest for itself."""
_ABORTED: Final = (134, 139)
"""SIGABRT. A container's first process ignores that signal, so its `abort()` ends with SIGSEGV instead."""


class _Runtime(NamedTuple):
    title: str
    logs: str
    """What it writes to its log when its heap is full."""
    option: str
    """The environment variable that sets a heap of `mib` or `bytes`."""
    typical_codes: tuple[int, ...]
    ambiguous_codes: tuple[int, ...] = ()
    """Any uncaught exception gives these too. They count only if the container's memory had to be raised."""


_RUNTIMES: Final = {
    "node": _Runtime("Node", "heap out of memory", "NODE_OPTIONS=--max-old-space-size={mib}", _ABORTED),
    "jvm": _Runtime("the JVM", "OutOfMemoryError", "JAVA_TOOL_OPTIONS=-Xmx{mib}m", (3,), (1,)),
    "dotnet": _Runtime(".NET", "Out of memory", "DOTNET_GCHeapHardLimit={bytes:#x}", (), _ABORTED),
}


class HeapCrash(NamedTuple):
    """A crash that a full heap probably caused."""

    exit_code: int
    cause: str
    advice: str
    paste: str
    """The command that shows its log."""
    variable: str = ""
    """The NAME=VALUE of a larger heap; empty: no size can be advised."""
    memory_limit: int | None = None
    """The MiB that this heap needs."""


def heap_crash_of(overview: Overview, key: Key) -> HeapCrash | None:
    """The last crash of a container, if its exit code points to its heap and the kernel did not kill it."""
    heap, code = overview.measures.report_of(key).heap, overview.measures.report_of(key).exit_code
    if heap is None or code is None or heap.runtime not in _RUNTIMES or overview.has_oom_kills(key):
        return None
    runtime, state, demand = _RUNTIMES[heap.runtime], overview.workloads.get(key), overview.demands.get(key)
    was_raised = demand is not None and demand.extra.memory > 0
    if code not in runtime.typical_codes and not (was_raised and code in runtime.ambiguous_codes):
        return None
    size = f" of {MEMORY.words(heap.size)}" if heap.size else ""
    source = heap.option or "the memory limit at its start"
    cause = f"probably the heap{size} of {runtime.title} was full: {source} sets it, and no raise enlarges it"
    limit = ((state and (state.actual or state.desired)) or Limits()).memory_limit or 0
    mib = max(2 * (heap.size or 0), round(limit * HEAP_SHARE))
    instead = f", in place of {heap.option}" if heap.option else ""
    advice = f'if its log says "{runtime.logs}", create it with a larger heap{instead}'
    log = f"podman logs --tail 50 {key[1]}"
    if not mib:
        variable = runtime.option.partition("{")[0].rstrip("=")
        return HeapCrash(code, cause, f"{advice}, by {variable}; see its log", log)
    variable = runtime.option.format(mib=mib, bytes=mib * 2**20)
    return HeapCrash(code, cause, advice, log, variable, round(mib / HEAP_SHARE) if limit else None)
