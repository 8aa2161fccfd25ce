"""The ways of limiting containers that are compared, and how each creates its containers."""

import os
from enum import StrEnum
from typing import Any

CPUS = os.cpu_count() or 1
CAPACITY_CPUS = 0.9 * CPUS
"""What piriscale shares out by default. Limits that are sized for the peak add up to the same."""
THRESHOLD_MS = 100
CREATED_CPUS = 0.2
PRIORITIES = {
    "first": 100,
    "second": 50,
    "third": 25,
    "fourth": 20,
    "fifth": 15,
    "sixth": 10,
    "seventh": 5,
    "eighth": 1,
}
WEIGHTS = {100: 8192, 50: 1024, 25: 512, 20: 448, 15: 384, 10: 320, 5: 256, 1: 192, 0: 128}
DEFAULT_PRIORITY = 50
ONE_LABEL = {"piriscale.class": "service"}
LOWEST_WEIGHT = 2
AMPLE_FACTOR = 4
"""Ample limits are this many times the created ones, which is also the default target of preallocation."""


class Contender(StrEnum):
    """In `drive`, all have the same memory limits at the start."""

    PIRISCALE = "piriscale"
    """piriscale, with xz as background."""
    THRESHOLD = "threshold"
    """As the first, and each service has a threshold instead of the one label."""
    THROTTLING = "throttling"
    """As `threshold`, with the label `piriscale.raise-on=throttling`."""
    FLOOR = "floor"
    """An oracle gives a pipeline the best limit and weight at its first late sample. xz is as under `fit`."""
    NO_INSTANT = "no-instant"
    """As the first, with `instant = false`."""
    JOB = "job"
    """piriscale, with xz as an ordinary job."""
    OVERCOMMIT = "overcommit"
    """As the first, and limits may add up to twice the node."""
    PREALLOCATE = "preallocate"
    """As the first, with preallocation."""
    PREALLOCATE_OVERCOMMIT = "preallocate-overcommit"
    """With preallocation, and CPU limits may add up to twice the node."""
    OBSERVE = "observe"
    """piriscale with `observe`, so it changes nothing. The containers have the limits of `sized`."""
    SIZED = "sized"
    """The best fixed limits: each service has its peak, and an equal share of the rest. xz is as under `fit`."""
    FIT = "fit"
    """Fixed limits with equal shares of the node's free capacity. xz has the lowest weight, and no limit."""
    WEIGHTS = "weights"
    """Weights, and no CPU limits. In the memory scenes, each container has four times its memory."""
    PARTITION = "partition"
    """Fixed limits sized for the peak. xz is limited to the rest."""
    FIXED = "fixed"
    """The limits with which piriscale starts."""
    AMPLE = "ample"
    """Fixed limits of four times those. xz has the lowest weight, and no limit."""

    @property
    def runs_up(self) -> bool:
        return self.has_background or self in (Contender.JOB, Contender.OBSERVE)

    @property
    def has_background(self) -> bool:
        """Whether piriscale runs, and xz has the class background."""
        others = (Contender.PIRISCALE, Contender.NO_INSTANT, Contender.OVERCOMMIT)
        return self.preallocates or self.has_threshold or self in others

    @property
    def has_threshold(self) -> bool:
        return self in (Contender.THRESHOLD, Contender.THROTTLING)

    @property
    def knows_peaks(self) -> bool:
        return self in (Contender.SIZED, Contender.OBSERVE)

    @property
    def preallocates(self) -> bool:
        return self in (Contender.PREALLOCATE, Contender.PREALLOCATE_OVERCOMMIT)

    @property
    def overcommit(self) -> float:
        """CPU limits may add up to the node times this."""
        return 2.0 if self in (Contender.OVERCOMMIT, Contender.PREALLOCATE_OVERCOMMIT) else 1.0

    @property
    def factor(self) -> int:
        """Its containers are created with the usual limits times this."""
        return AMPLE_FACTOR if self is Contender.AMPLE else 1

    def memory_mib(self, created_mib: int, share_mib: int) -> int:
        """The limit of a container on a small node. `share_mib` is its equal share of the node's free memory."""
        static = {Contender.FIT: created_mib + share_mib, Contender.WEIGHTS: created_mib * AMPLE_FACTOR}
        return static.get(self, created_mib)

    def container(
        self,
        priority: int,
        mib: int,
        peak_cpus: float = CREATED_CPUS,
        created_cpus: float = CREATED_CPUS,
        **labels: object,
    ) -> dict[str, Any]:
        """The arguments of `programs.program`."""
        if self is Contender.WEIGHTS:
            nearest = min(WEIGHTS, key=lambda listed: abs(listed - priority))
            return {"memory_mib": mib, "options": [f"--cpu-shares={WEIGHTS[nearest]}"]}
        if self is Contender.THROTTLING and "latency_ms" in labels:
            labels["raise_on"] = "throttling"
        labels = {f"piriscale.{name.replace('_', '-')}": value for name, value in labels.items()}
        is_sized = self.knows_peaks or self in (Contender.FIT, Contender.PARTITION)
        cpus = round(peak_cpus, 2) if is_sized else created_cpus * self.factor
        return {"cpus": cpus, "memory_mib": mib, "labels": {"piriscale.priority": priority, **labels}}

    def job(self, mib: int, rest_cpus: float, *, probed: bool) -> dict[str, Any]:
        """The same for xz. `rest_cpus` is what limits that are sized for the peak leave."""
        is_static = self.knows_peaks or self in (Contender.FIT, Contender.AMPLE, Contender.FLOOR)
        if is_static or (self is Contender.WEIGHTS and not probed):
            return {"memory_mib": mib, "options": [f"--cpu-shares={LOWEST_WEIGHT}"]}
        if self.has_background:
            return self.container(0, mib) | {"labels": {"piriscale.class": "background"}}
        return self.container(0, mib, rest_cpus)
