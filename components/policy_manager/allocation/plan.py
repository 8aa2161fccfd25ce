"""What one workload should have, and why it gets less."""

from dataclasses import dataclass, field
from typing import NamedTuple

from components.policy_manager.allocation.shares import Claim
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.rules.demand import Demand
from schemas.enums import EventOutcome, Reason
from schemas.scaling import Cause


class Move(NamedTuple):
    """A change of one limit."""

    limit: int
    cause: Cause
    waits: bool = False
    """True if this increase must wait until the limits of other containers have been lowered."""


class Declined(NamedTuple):
    """Why a raise is not made now. An event that has asked for it gets this as its outcome."""

    text: str
    reason: Reason = Reason.COOLDOWN
    outcome: EventOutcome = EventOutcome.NOT_REQUIRED
    shortage: Reason | None = None


@dataclass(eq=False)
class Plan:
    """What one workload should have."""

    workload: Workload
    facts: Facts
    demands: dict[str, Demand]
    claims: dict[str, Claim] = field(default_factory=dict)
    moves: dict[str, Move] = field(default_factory=dict)
    lacks: dict[str, str] = field(default_factory=dict)
    """For each limit that stays below the workload's present need: why."""
    holders: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """For each of those limits: the workloads that hold the missing capacity."""
    unmet: dict[str, int] = field(default_factory=dict)
    """The limits that the workload would get if its node had more capacity, with headroom and preallocation."""
    pod_is_full: bool = False
    """Whether it lacks memory that the other members of its pod or slice hold."""
    pinned_with: tuple[str, ...] = ()
    """If its cpuset is too small for all that is claimed on it: the other workloads there."""
    not_preallocated: dict[str, str] = field(default_factory=dict)
    """Why a limit stays below the target of its preallocation, if it does."""
    dry_run: bool = False
    """Whether the moves are only proposed."""
    overbooked: str = ""
    """Why a service cannot always have its peak need; empty if it can."""
    overcommit: float | None = None
    """If it is overbooked: the CPU overcommit at which the peak needs would fit."""
    fits_in_headroom: bool = False
    """Whether it lacks CPU that services hold as headroom, and that it could borrow as a background job."""
    declined: dict[str, Declined] = field(default_factory=dict)
    """For each limit that may not rise now, however much capacity is free: why."""
    is_published: bool = False
    """Whether its retained message was made. A plan can outlast a pass; see `standing.py`."""
    inputs: tuple[object, ...] = ()
    """What it was made from, if it asks for nothing and may therefore stand."""
