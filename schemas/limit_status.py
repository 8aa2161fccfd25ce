"""The words in which a node's scheduler describes a limit. This module imports only the standard library."""

from enum import StrEnum


class Rule(StrEnum):
    """The reasons for which the scheduler changes a limit, or does not. Its README lists the step of each."""

    MEMORY_PEAK = "MEMORY_PEAK"
    """A container's memory grows close to its limit."""
    START_LIMIT = "START_LIMIT"
    """A new run gets the memory limit that an earlier run has needed."""
    MEMORY_RETURN = "MEMORY_RETURN"
    """A memory raise has been unused for long enough."""
    EARLY_RETURN = "EARLY_RETURN"
    """An unused memory raise holds what another container's target lacks, or what its peak could not wait for."""
    STARTUP_WORK = "STARTUP_WORK"
    """Throttling in the first moments of a run is no shortage."""
    CPU_SHORTAGE = "CPU_SHORTAGE"
    """A container's CPU limit holds it back."""
    CPU_WAITING = "CPU_WAITING"
    """A service waits for processors that lower ranks fill."""
    CPU_RETURN = "CPU_RETURN"
    """A CPU raise has been unused for long enough."""
    NEED = "NEED"
    """The permit asks for a limit, because of an event, a boost or a floor."""
    NODE_OVERDRAWN = "NODE_OVERDRAWN"
    """The limits, with those that are pending, exceed the node."""
    PARENT_OVERDRAWN = "PARENT_OVERDRAWN"
    """A raise no longer fits its pod, its slice or its set of processors."""
    TARGET = "TARGET"
    """A limit is below its target, and the node is calm."""
    LOAN = "LOAN"
    """A background job follows the idle CPU."""
    LOAN_RETURN = "LOAN_RETURN"
    """A background job gets back what it gave to a service."""


class Condition(StrEnum):
    """What is happening to a limit."""

    IGNORED = "IGNORED"
    """The permit does not let the scheduler change it, or a rule leaves it alone for now."""
    STEADY = "STEADY"
    """No rule has wanted to change it lately."""
    RAISED = "RAISED"
    LOWERED = "LOWERED"
    PROPOSED = "PROPOSED"
    """An action is to change it."""
    BLOCKED = "BLOCKED"
    """It should be higher, but there is no room."""
