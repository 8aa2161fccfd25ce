"""The rule for how much idle CPU each background job borrows.

The jobs share by priority what the other containers leave idle on average, within each set of processors and on
the node. That only keeps the node's reserve free. The lowest weight protects the services, and where that is not
enough, `waiting_rule.py` lowers the jobs at once.
"""

from collections.abc import Iterable, Mapping
from itertools import groupby
from typing import Final, NamedTuple

from components.node_agent.scheduler.permit import WORTHWHILE_SHARE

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
    maximum: int
    used: float
    is_held_back: bool

    @property
    def wanted(self) -> int:
        """A job that its limit holds back asks for all that it may have, and any other for its usage."""
        if self.is_held_back:
            return self.maximum
        return min(self.maximum, round((1 + WORTHWHILE_SHARE) * self.used))


class Part(NamedTuple):
    """A set of processors, or the whole node."""

    usable: int
    """What its containers may use together."""
    used_by_others: float
    """The usage of those that do not borrow."""
    jobs: list[str]


def loans(jobs: Mapping[str, Job], parts: Iterable[Part]) -> dict[str, int]:
    """Return the new limits of the jobs whose loans should change. The smallest part must come first."""
    shares = {container_id: job.wanted for container_id, job in jobs.items()}
    deadbands: dict[str, float] = {}
    for part in parts:
        inside = {container_id: jobs[container_id] for container_id in part.jobs}
        shares |= _share_out(part.usable - round(part.used_by_others), inside, shares)
        for container_id in part.jobs:
            deadbands.setdefault(container_id, DEADBAND * part.usable / len(part.jobs))

    limits = {}
    for container_id, job in jobs.items():
        share = shares[container_id]
        should_rise = share >= min(job.maximum, job.limit + deadbands[container_id])
        should_fall = share <= min(job.limit, job.used) - deadbands[container_id]
        limit = max(job.floor, share)
        if (should_rise or should_fall) and limit != job.limit:
            limits[container_id] = limit
    return limits


def _share_out(idle: int, jobs: Mapping[str, Job], wanted: Mapping[str, int]) -> dict[str, int]:
    """Each job has its floor. The highest priority gets the rest first, and equals get the same."""
    shares = {container_id: min(job.floor, wanted[container_id]) for container_id, job in jobs.items()}
    idle = max(0, idle - sum(shares.values()))

    def turn(container_id: str) -> tuple[int, int, str]:
        # Among equals the most modest comes first, so that the others get what it leaves.
        return -jobs[container_id].priority, wanted[container_id] - shares[container_id], container_id

    for _priority, group in groupby(sorted(jobs, key=turn), lambda container_id: jobs[container_id].priority):
        equals = list(group)
        for served, container_id in enumerate(equals):
            even_share = idle // (len(equals) - served)
            more = min(wanted[container_id] - shares[container_id], even_share)
            shares[container_id] += more
            idle -= more
    return shares
