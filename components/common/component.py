"""What a component is: logic without I/O. Messages and the time go in, messages and calls come out."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, NamedTuple

from broker.bus import Delivery, Subscription
from schemas.codec import BadRequest, Cleared, Frame
from schemas.enums import Reason
from schemas.message import Message
from schemas.topics import Role, topic_of

if TYPE_CHECKING:
    from prometheus_client import Metric

    from components.common.storage import Database


class Instant(NamedTuple):
    """The present moment, given to a component by whoever runs it."""

    monotonic: float
    """Seconds of a clock that never jumps; for deadlines."""
    epoch_ms: int
    """UTC, ms; for people, and for ids that must grow over restarts."""


Clock = Callable[[], Instant]


@dataclass(frozen=True)
class Refusal:
    """Why something is not done. A refusal is data; an exception means that something broke."""

    reason: Reason
    message: str


@dataclass(frozen=True)
class Call:
    """Blocking work to be done outside the loop; what `run` returns, unless None, comes back through `handle`.

    `run` catches what it can name; an exception that escapes comes back as `CallFailed`.
    """

    name: str
    run: Callable[[], Any]
    action_id: str | None = None
    """For the log."""


@dataclass(frozen=True)
class CallFailed:
    """A call that raised: a bug, or a runtime in a state nobody thought of."""

    call: Call
    error: Exception


Input = Message | Cleared | BadRequest | Delivery
"""What comes from the bus. `Delivery`, undecoded, only to a component that is `Raw`."""
Output = Message | Cleared | Call | Frame
"""What goes out. `Frame`, already encoded, only from one that speaks no messages of its own (debug_tap)."""


class Component:
    """One component of the chain. Its methods are never called at the same time.

    Each default suits a component that has nothing to say or to do there.
    """

    role: Role
    handlers: dict[type, Callable[[Any, Instant], list[Output]]]
    """What it does with each type of item. It subscribes to the messages among them, and ignores other types."""
    only: Mapping[str, str] = {}
    """Narrows its subscriptions by fields of their topics."""
    instance: str = "main"
    """The node's name for agents, the share of the nodes for one of several MonitoringServers."""
    persistent: bool = False
    """Whether requests sent while it is away shall wait for it at the broker."""
    raw: bool = False
    """Whether it takes deliveries as they came, not decoded."""
    onlooker: bool = False
    """Whether no scaling waits for it. Then it gets its messages a moment later, each with the time it came."""
    database: "Database | None" = None
    """Where it keeps what must outlive it."""
    calls_at_once: int = 4
    """How many of its calls may run at a time."""
    boot_id: int | None = None
    """The number of this start, if it counts them itself; else it is the start's epoch milliseconds."""
    machine: str | None = None
    """Which machine it is of, if one of the same name on another machine is not it, and may not be both."""
    renewal: str | None = None
    """Why it has to begin anew, as after a restart of its process; None: it need not."""

    @property
    def problem(self) -> str | None:
        """None when all is well, else what is wrong, in words."""
        return None

    def subscriptions(self) -> Sequence[Subscription]:
        """What it listens to. Metrics come with QoS 0: a flood of them with QoS 1 would wait before all else."""
        heard = [topic_of(kind) for kind in self.handlers if issubclass(kind, Message)]
        return [Subscription(topic.filter(**self.only), topic.qos) for topic in heard]

    def concerns(self, topic: str) -> bool:
        """Whether a delivery on this topic is for this instance; asked before anything is decoded."""
        return True

    def start(self, now: Instant) -> list[Output]:
        """Called once, before anything is handled; its output is published when connected."""
        return []

    def connected(self, now: Instant) -> list[Output]:
        """Called on every connection: retained state again, since the broker may have lost it."""
        return []

    def disconnected(self, now: Instant) -> None:
        """Called when the connection is lost: nobody hears it until `connected`."""

    def handle(self, item: Any, now: Instant) -> list[Output]:
        """React to one `Input`, or to the result of a `Call`.

        What it changes durably is committed when it returns. It may raise: then nothing was changed, and the
        shell tries again a bounded number of times before it asks `failed`.
        """
        handler = self.handlers.get(type(item))
        return handler(item, now) if handler else []

    def failed(self, item: Any, error: Exception, now: Instant) -> list[Output] | None:
        """Answer a message whose handling keeps failing; None: it goes to the dead letters."""
        return None

    def tick(self, now: Instant) -> list[Output]:
        """Do what is due. Called about every 50 ms while messages arrive, down to every 250 ms while none do."""
        return []

    def misread(self, now: Instant) -> str | None:
        """Which strangers say what makes no sense, in words; None: all makes sense."""
        return None

    def samples(self) -> "Iterable[Metric]":
        """Its own metric families as they are now, beside those that the shell counts."""
        return ()

    def sync(self) -> None:
        """Wait until all that was committed is on disk. Called before anything is said. Raises StorageError."""
        if self.database is not None:
            self.database.sync()

    def close(self) -> None:
        """Release files. Called once, last."""
        if self.database is not None:
            self.database.close()
