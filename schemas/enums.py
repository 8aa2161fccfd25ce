"""The closed vocabularies of the wire. Names and values are part of the contract."""

from enum import StrEnum
from typing import Self


class Reason(StrEnum):
    """Why something was refused, failed or not done. The message beside it carries the numbers."""

    short: str
    """What it means; what to do is in `reasons.md`."""

    def __new__(cls, value: str, short: str) -> Self:
        """Create a member with its short description."""
        member = str.__new__(cls, value)
        member._value_, member.short = value, short
        return member

    INSUFFICIENT_CPU = "INSUFFICIENT_CPU", "no CPU left on its node"
    INSUFFICIENT_MEMORY = "INSUFFICIENT_MEMORY", "no memory left on its node"
    INFEASIBLE = "INFEASIBLE", "more than this node or its maximum can ever give"
    INVALID_TARGET = "INVALID_TARGET", "the limits asked for make no sense"
    UNSUPPORTED = "UNSUPPORTED", "this limit cannot be changed here while it runs"
    UNKNOWN_NODE = "UNKNOWN_NODE", "no node of this name"
    UNKNOWN_WORKLOAD = "UNKNOWN_WORKLOAD", "no container of this name"
    NOT_RUNNING = "NOT_RUNNING", "it does not run"
    BELOW_USAGE = "BELOW_USAGE", "it uses more memory than it would be left with"
    PARENT_LIMIT = "PARENT_LIMIT", "its pod or slice has a lower limit"
    RUNTIME_ERROR = "RUNTIME_ERROR", "Podman could not do it"
    RUNTIME_TIMEOUT = "RUNTIME_TIMEOUT", "Podman did not answer in time"
    VERIFY_FAILED = "VERIFY_FAILED", "the kernel enforces something else"
    PARTIAL = "PARTIAL", "only some of its limits were changed"
    NODE_UNAVAILABLE = "NODE_UNAVAILABLE", "the node's agent cannot be reached"
    QUERY_FAILED = "QUERY_FAILED", "the node's agent could not read what is in force"
    STORAGE_ERROR = "STORAGE_ERROR", "a component cannot write to its disk"
    SUPERSEDED = "SUPERSEDED", "a newer action took its place"
    EXPIRED = "EXPIRED", "it came too late"
    OVERLOADED = "OVERLOADED", "another action is under way on it"
    COOLDOWN = "COOLDOWN", "it was scaled a moment ago"
    AT_MAXIMUM = "AT_MAXIMUM", "at its maximum"
    NO_BOTTLENECK = "NO_BOTTLENECK", "neither CPU nor memory is short"
    NO_EFFECT = "NO_EFFECT", "more did not help before"
    UNLIMITED = "UNLIMITED", "it has no limit to raise"
    NO_DATA = "NO_DATA", "its use or limits are not known"
    CONTESTED = "CONTESTED", "somebody else keeps changing this limit"
    PAUSED = "PAUSED", "automatic scaling is paused"


class SyncState(StrEnum):
    """How the desired and the actual limits of a workload relate (ResourceSyncState)."""

    UNKNOWN = "UNKNOWN"
    PENDING = "PENDING"
    APPLYING = "APPLYING"
    SYNCHRONIZED = "SYNCHRONIZED"
    DRIFT_DETECTED = "DRIFT_DETECTED"
    FAILED = "FAILED"


class UpdateState(StrEnum):
    """How one update of a container went, as its NodeAgent tells it (ResourceUpdateState)."""

    UNKNOWN = "UNKNOWN"
    PENDING = "PENDING"
    RUNNING = "RUNNING"
    SUCCESS = "SUCCESS"
    FAILED = "FAILED"


class TaskState(StrEnum):
    """State of a scaling action, owned by ActionController."""

    PENDING = "PENDING"
    RUNNING = "RUNNING"
    SUCCEEDED = "SUCCEEDED"
    FAILED = "FAILED"


class Phase(StrEnum):
    """Step of a scaling action."""

    ACCEPTED = "accepted"
    WAITING = "waiting"
    VALIDATING = "validating"
    RECORDING = "recording"
    UPDATING = "updating"
    CONFIRMING = "confirming"
    DONE = "done"


class ActionOutcome(StrEnum):
    """How a scaling action ended."""

    COMPLETED = "COMPLETED"
    REJECTED = "REJECTED"
    FAILED = "FAILED"
    INCONSISTENT = "INCONSISTENT"


class EventOutcome(StrEnum):
    """What came of a performance event."""

    NOT_REQUIRED = "NOT_REQUIRED"
    COMPLETED = "COMPLETED"
    REJECTED = "REJECTED"
    FAILED = "FAILED"
    INCONSISTENT = "INCONSISTENT"


class PerfStatus(StrEnum):
    """What a performance event says of a workload."""

    DEGRADED = "DEGRADED"
    RECOVERED = "RECOVERED"


class CauseType(StrEnum):
    """Who or what asked for a scaling action."""

    PERF = "PERF"
    CLI = "CLI"
    EXTERNAL = "EXTERNAL"
    RECONCILE = "RECONCILE"
    RESTORE = "RESTORE"
    LEND = "LEND"
    RETURN = "RETURN"
    MODE = "MODE"
    STARTUP_BOOST = "STARTUP_BOOST"


class ReconcileCause(StrEnum):
    """What made ResourceManager restore a desired state."""

    UPDATE = "UPDATE"
    PERIODIC = "PERIODIC"
    AGENT_START = "AGENT_START"
    CONTAINER_START = "CONTAINER_START"
    ROLLBACK = "ROLLBACK"
    STARTUP = "STARTUP"


class SnapshotTrigger(StrEnum):
    """Why a NodeAgent published its snapshot."""

    START = "START"
    PERIODIC = "PERIODIC"
    UPDATE = "UPDATE"
    CONTAINER = "CONTAINER"


class DesiredOperation(StrEnum):
    """What ActionController asks of the desired state."""

    RECORD = "RECORD"
    ABANDON = "ABANDON"


class UpdateResult(StrEnum):
    """What ActionController reports of an update to ResourceManager."""

    SUCCESS = "SUCCESS"
    PARTIAL = "PARTIAL"
    FAILED = "FAILED"


class Verdict(StrEnum):
    """ResourceManager's judgement of a report; SYNCHRONIZED and FAILED are final."""

    SYNCHRONIZED = "SYNCHRONIZED"
    RETRY = "RETRY"
    FAILED = "FAILED"


class OnShortage(StrEnum):
    """What becomes of an action for which there is no room now."""

    REJECT = "reject"
    WAIT = "wait"


class ConnectionState(StrEnum):
    """State of a component as its retained status topic tells it; `lost` is said by the broker (the will)."""

    INIT = "init"
    READY = "ready"
    DISCONNECTED = "disconnected"
    LOST = "lost"
