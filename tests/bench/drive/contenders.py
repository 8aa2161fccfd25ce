"""The ways of limiting CPU that are compared, and how each creates its containers."""

import os
from enum import StrEnum
from typing import Any

CPUS = os.cpu_count() or 1
THRESHOLD_MS = 100
CREATED_CPUS = 0.2
PRIORITIES = {"first": 100, "second": 50, "third": 25}
WEIGHTS = {100: 8192, 50: 1024, 25: 512, 0: 128}
LOWEST_WEIGHT = 2


class Contender(StrEnum):
    """All have the same memory limits."""

    PIRISCALE = "piriscale"
    """This tree, with xz as background."""
    JOB = "job"
    """This tree, with xz as an ordinary job."""
    OVERCOMMIT = "overcommit"
    """As the first, and limits may add up to twice the node."""
    RELEASE = "release"
    """The last release, with xz as an ordinary job."""
    WEIGHTS = "weights"
    """Weights by priority, and no CPU limits."""
    PEAK = "peak"
    """Fixed limits sized for the peak. xz has the lowest weight, and no limit."""
    PARTITION = "partition"
    """Fixed limits sized for the peak. xz is limited to the rest."""
    FIXED = "fixed"
    """The limits with which piriscale starts."""
    CAPTAIN = "captain"
    """A controller for each container, after the Autothrottle paper."""

    @property
    def runs_up(self) -> bool:
        return self in (Contender.PIRISCALE, Contender.JOB, Contender.OVERCOMMIT, Contender.RELEASE)

    def container(
        self, priority: int, mib: int, peak_cpus: float = CREATED_CPUS, **labels: object
    ) -> dict[str, Any]:
        """The arguments of `programs.program`."""
        if self is Contender.WEIGHTS:
            return {"memory_mib": mib, "options": [f"--cpu-shares={WEIGHTS[priority]}"]}
        labels = {f"piriscale.{name.replace('_', '-')}": value for name, value in labels.items()}
        cpus = round(peak_cpus, 2) if self in (Contender.PEAK, Contender.PARTITION) else CREATED_CPUS
        return {"cpus": cpus, "memory_mib": mib, "labels": {"piriscale.priority": priority, **labels}}

    def job(self, mib: int, rest_cpus: float) -> dict[str, Any]:
        """The same for xz. `rest_cpus` is what limits that are sized for the peak leave."""
        if self is Contender.PEAK:
            return {"memory_mib": mib, "options": [f"--cpu-shares={LOWEST_WEIGHT}"]}
        if self in (Contender.PIRISCALE, Contender.OVERCOMMIT):
            return self.container(0, mib) | {"labels": {"piriscale.class": "background"}}
        return self.container(0, mib, rest_cpus)
