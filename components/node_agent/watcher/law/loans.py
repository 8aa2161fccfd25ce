"""How much idle CPU each background job borrows. Pure. Amounts are in millicores.

The jobs share by priority what the other containers leave idle on average, within each set of processors and on
the node. That only keeps the node's reserve free. The lowest weight protects the services, and where that is not
enough, rule 5 of `cpu_rule.py` lowers the jobs at once.
"""

from collections.abc import Iterable, Mapping
from itertools import groupby
from typing import Final, NamedTuple

from components.node_agent.watcher.plan import WORTH

PERIOD_S: Final = 10.0
"""A loan changes at most this often. Nobody waits for that, and each action costs CPU."""
BUSY_PERIOD_S: Final = 60.0
"""The same while services are short of CPU. An action at that moment would make them wait for a processor."""
DEADBAND: Final = 0.05
"""All jobs together deviate by at most this share of the node, which is half of the default `reserved`."""


class Job(NamedTuple):
    """A background job that borrows."""

    priority: int
    limit: int
    floor: int
    most: int
    used: float
    is_held_back: bool

    @property
    def wanted(self) -> int:
        """A job that its limit holds back asks for all that it may have, and any other for its usage."""
        return self.most if self.is_held_back else min(self.most, round((1 + WORTH) * self.used))


class Part(NamedTuple):
    """A set of processors or the node: what its containers may use, and what those that do not borrow use."""

    usable: int
    of_others: float
    jobs: list[str]


def loans(jobs: Mapping[str, Job], parts: Iterable[Part]) -> dict[str, int]:
    """The new limits of the jobs whose loans should change. The smallest part comes first."""
    shares, steps = {key: job.wanted for key, job in jobs.items()}, dict[str, float]()
    for part in parts:
        shares |= _shared(part.usable - round(part.of_others), {key: jobs[key] for key in part.jobs}, shares)
        for key in part.jobs:
            steps.setdefault(key, DEADBAND * part.usable / len(part.jobs))
    matter = (
        (key, max(job.floor, shares[key]))
        for key, job in jobs.items()
        if shares[key] >= min(job.most, job.limit + steps[key])
        or shares[key] <= min(job.limit, job.used) - steps[key]
    )
    return {key: limit for key, limit in matter if limit != jobs[key].limit}


def _shared(idle: int, jobs: Mapping[str, Job], wanted: Mapping[str, int]) -> dict[str, int]:
    """Each job has its floor. The highest priority gets the rest first, and equals get the same."""
    shares = {key: min(job.floor, wanted[key]) for key, job in jobs.items()}
    idle = max(0, idle - sum(shares.values()))
    in_order = sorted(jobs, key=lambda key: (-jobs[key].priority, wanted[key] - shares[key], key))
    for _, found in groupby(in_order, lambda key: jobs[key].priority):
        equals = list(found)
        for served, key in enumerate(equals):
            more = min(wanted[key] - shares[key], idle // (len(equals) - served))
            shares[key], idle = shares[key] + more, idle - more
    return shares
