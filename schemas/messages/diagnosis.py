"""The diagnosis of what held a workload back, which PolicyManager records with a decision."""

from enum import StrEnum
from typing import Annotated, Final

from pydantic import Field

from schemas.message import Frozen, Name, Text

NAMED_MAX: Final = 8
"""The maximum number of workloads that one diagnosis names."""
DIAGNOSES_MAX: Final = 16


class Bottleneck(StrEnum):
    """What keeps a workload from meeting its threshold."""

    CPU_LIMIT = "CPU_LIMIT"
    MEMORY_LIMIT = "MEMORY_LIMIT"
    PAGE_CACHE = "PAGE_CACHE"
    """Its memory limit is too low for the files that it reads again and again."""
    NEIGHBOURS = "NEIGHBOURS"
    """It waits for a processor behind the named containers."""
    OUTSIDE_LOAD = "OUTSIDE_LOAD"
    """It waits for a processor behind processes outside all containers."""
    PARENT_LIMIT = "PARENT_LIMIT"
    NODE_FULL = "NODE_FULL"
    """The named workloads hold the capacity that it needs."""
    MAXIMUM = "MAXIMUM"
    HARDWARE = "HARDWARE"
    """It has all that its node or its cpuset can give."""
    THREADS = "THREADS"
    """All of its threads are busy, so it cannot use more CPU."""
    DISK = "DISK"
    """It waits for a disk."""
    DEPENDENCY = "DEPENDENCY"
    """The named workloads, which it depends on, are short."""
    PAUSED = "PAUSED"
    OBSERVING = "OBSERVING"
    NONE = "NONE"
    """It lacks neither CPU nor memory. The named containers were throttled at the same time."""


class Detail(StrEnum):
    """Special cases of a bottleneck. On the wire they are plain names, so a reader ignores one that is new."""

    STARVED_JOB = "starved_job"
    """With NEIGHBOURS: the first named workload is a background job, and the others starved it."""
    BORROWING_STOPPED = "borrowing_stopped"
    """With NEIGHBOURS or OUTSIDE_LOAD: it is a background job, and that load has stopped its borrowing."""
    DESPITE_WEIGHT = "despite_weight"
    """With NEIGHBOURS: its node has so many processors that no weight protects it."""
    BORROWING_JOB = "borrowing_job"
    """This is like DESPITE_WEIGHT, and the first named workload is a background job that borrows CPU."""
    LOWEST_WEIGHT = "lowest_weight"
    """With NEIGHBOURS on a few processors: the first named workload has the lowest weight already."""
    IN_HEADROOM = "in_headroom"
    """With NODE_FULL: it could run in the headroom of services, as a background job."""
    PEAKS_DO_NOT_FIT = "peaks_do_not_fit"
    """With NODE_FULL, and only in a stored history: the peak needs of the services did not fit together."""
    MAY_HANG = "may_hang"
    """With CPU_LIMIT: it is no better for its raise, and there is no room for more. It is overloaded, or hung."""
    MAY_POLL = "may_poll"
    """With CPU_LIMIT: it uses all that it gets, and there is no room for more. But it is in time."""
    SHARED_CPUS = "shared_cpus"
    """With HARDWARE: the named workloads are pinned to the same CPUs."""
    IO_LIMIT = "io_limit"
    """With DISK: it has an I/O limit of its own."""
    UNIT = "unit"
    """With PARENT_LIMIT: the limit is that of its own systemd unit."""
    POD_OR_SLICE = "pod_or_slice"
    """With PARENT_LIMIT: it shares the limit with other containers."""


class Diagnosis(Frozen):
    """One bottleneck with its evidence."""

    bottleneck: Bottleneck = Field(description="what holds the workload back")
    evidence: Text = Field("", description="the measurements that show it, in words")
    limit: Name | None = Field(None, description="the limit that it is about, such as cpu_limit")
    workloads: Annotated[tuple[Name, ...], Field(max_length=NAMED_MAX)] = Field(
        (), description="the other workloads that it is about"
    )
    unseen: Text | None = Field(None, description="with NONE: what its kernel does not count, in words")
    detail: Name | None = Field(None, description=f"a special case of the bottleneck: {', '.join(Detail)}")
    overcommit: Annotated[float, Field(gt=0, allow_inf_nan=False)] | None = Field(
        None, description="only in a stored history, with peaks_do_not_fit: the CPU overcommit that was needed"
    )


Diagnoses = Annotated[tuple[Diagnosis, ...], Field(max_length=DIAGNOSES_MAX)]
