"""What one workload should have, and why it gets less."""

from dataclasses import dataclass, field
from typing import NamedTuple

from components.policy_manager.allocation.allocate import Claim
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.fleet import Workload
from components.policy_manager.rules.demand import Demand
from schemas.scaling import Cause


class Move(NamedTuple):
    """A change of one limit."""

    limit: int
    cause: Cause
    waits: bool = False
    """Whether the move is a raise that falls have yet to pay for."""


@dataclass(eq=False)
class Plan:
    """What one workload should have."""

    workload: Workload
    facts: Facts
    demands: dict[str, Demand]
    claims: dict[str, Claim] = field(default_factory=dict)
    moves: dict[str, Move] = field(default_factory=dict)
    lacks: dict[str, str] = field(default_factory=dict)
    """Why a limit stays below what it needs now."""
    holders: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """Who holds the capacity that it lacks."""
    not_preallocated: dict[str, str] = field(default_factory=dict)
    """Why a limit stays below the target of its preallocation, if it does."""
    dry_run: bool = False
    """Whether the moves are only proposed."""
    overbooked: str = ""
    """Why a service cannot always have its peak need; empty: it can."""
