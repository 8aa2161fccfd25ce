"""Takes the orders on `control/mode` and `control/scaling`, and keeps the broker's retained copies true.

A broker that was killed comes back with an old store, and then delivers old orders again. An order need not have
an id or a time, so its content cannot tell an old one from a new one. Therefore PolicyManager replaces each order
that it has taken by a *copy* under its own name. An old copy is ignored, and whatever is not a copy is new.

One case remains: an order that waited for PolicyManager, and that the broker saved before the copy replaced it.
PolicyManager recognises such an order by the `Receipt` that it has kept.
"""

import hashlib
from collections import deque
from dataclasses import replace
from typing import Final

from components.config.settings.modes import describe_unknown_mode, similar_mode
from components.policy_manager.state import PolicyState, Work
from components.policy_manager.storage.control import Control, Receipt
from components.runtime.messaging.control import is_copy, pauses_of
from components.runtime.messaging.pauses import Pause, after
from schemas.codec import Cleared
from schemas.message import LARGEST_INTEGER, Message, Wire
from schemas.messages.node import NodeSnapshot
from schemas.messages.scaling import DECIDER, ControlState, PauseInForce, ScalingControl, VehicleMode

RECEIPTS_MAX: Final = 100
UNECHOED_MAX: Final = 10_000
"""At most this many own messages are awaited. Access rules may keep them from ever coming back."""

type Order = VehicleMode | ScalingControl | Cleared


class Orders:
    """Carries out the orders of the present connection, and tells new orders from old ones.

    A connection begins with a *backlog*: what the broker has queued and retained. It ends when PolicyManager
    receives its own `ControlState` back. But MQTT keeps the order only within a topic, and may deliver a message
    twice. So a copy is also old if it arrives ahead of the newest one that PolicyManager has published there.
    """

    def __init__(self, state: PolicyState) -> None:
        self._state = state
        self._unechoed: deque[str] = deque(maxlen=UNECHOED_MAX)
        self._own_deletions = 0
        self._in_backlog = True
        self._backlog: list[Order] = []
        """The orders that were taken from the backlog."""
        self._retained: set[type[Message]] = set()
        """The kinds of order for which the backlog had any message."""
        self._newest_copies: dict[type[Message], str] = {}
        """By kind of order, the id of the last copy that was published."""
        self._known_revision = 0
        """The revision in force when the backlog began."""
        self._stored_revision = 0
        """The revision that the broker had stored. Its store holds no order that was taken before that."""

    def expect_backlog(self) -> None:
        """Begin a new backlog. Call this at the start, and when the connection is lost."""
        self._unechoed.clear()
        self._in_backlog = True
        self._backlog = []
        self._retained = set()
        self._own_deletions = self._stored_revision = 0
        self._known_revision = self._state.control.revision

    def publish_state(self, work: Work) -> None:
        """Publish the mode and the pauses in force."""
        control = self._state.control
        pauses = tuple(PauseInForce(**vars(pause)) for pause in control.pauses)
        state = ControlState(revision=control.revision, mode=control.mode, pauses=pauses)
        settings = self._state.settings
        if settings.mode is not None and settings.mode not in settings.known_modes:
            similar = similar_mode(settings.mode, settings.known_modes)
            note = describe_unknown_mode(settings.mode, similar)
            state = state.model_copy(update={"unknown_mode": note, "similar_mode": similar})
        work.out.append(self._own(state, work))

    def on_order(self, order: VehicleMode | ScalingControl, work: Work) -> None:
        """Carry out an order, unless it is an old one. Raises TooManyPausesError."""
        if self._is_echo(order):
            return
        self._retained.add(type(order))
        if self._in_backlog and (is_copy(order) or self._was_taken(order)):
            return
        if is_copy(order) and self._newest_copies.get(type(order)) in self._unechoed:
            return
        self._take(order, work)
        self._publish_copy(order, work)

    def on_deletion(self, deletion: Cleared, work: Work) -> None:
        """End the mode or all pauses, if somebody has deleted their topic."""
        if deletion.message is ControlState:
            self.publish_state(work)
        elif deletion.message is VehicleMode and self._own_deletions:
            self._own_deletions -= 1
        elif not (self._in_backlog and self._was_taken(deletion)):
            before = self._state.control
            self._take(deletion, work)
            if deletion.message is VehicleMode and before.mode is not None:
                work.change.notices.append(f"mode {before.mode} ended: control/mode was deleted")
            elif deletion.message is ScalingControl and before.pauses:
                work.change.notices.append("automatic scaling resumed: control/scaling was deleted")

    def on_state(self, received: ControlState, work: Work) -> None:
        """Handle the echo of the own state, the broker's stored one, or one that somebody else has published."""
        if self._is_echo(received):
            if self._in_backlog:
                self._in_backlog = False
                self._backlog = []
                self._follow_names(work)
                self._restore_copies(work)
        elif not self._in_backlog:
            self._put_in_force(self._state.control, work, above=received.revision)
        else:
            self._stored_revision = max(self._stored_revision, received.revision)
            if received.revision > self._known_revision:
                self._adopt(received, work)

    def on_rename(self, _snapshot: NodeSnapshot, work: Work) -> None:
        """Handle the snapshot of a node that has former names."""
        self._follow_names(work)

    def _follow_names(self, work: Work) -> None:
        """Let the pauses of a renamed node go on under its new name.

        That waits for the end of the backlog, which may yet show that another machine has the old name now.
        """
        control = self._state.control
        pauses = tuple(replace(pause, node=self._present(pause.node)) for pause in control.pauses)
        if pauses != control.pauses and not self._in_backlog:
            self._put_in_force(replace(control, pauses=pauses), work, above=control.revision)

    def _present(self, node: str | None) -> str | None:
        return node and self._state.names.present(node)

    def _adopt(self, stored: ControlState, work: Work) -> None:
        """Continue from the broker's state, which is newer than a journal that was lost or put back."""
        control = replace(self._state.control, mode=stored.mode, pauses=pauses_of(stored))
        for order in self._backlog:
            control = self._after(control, order)
        self._put_in_force(control, work, above=stored.revision)

    def _take(self, order: Order, work: Work) -> None:
        before = self._state.control
        control = self._after(before, order)
        if control == before and not self._in_backlog:
            return  # a program may repeat the mode each second, and that must not wear the disk
        is_unique = isinstance(order, Message) and bool(order.id or order.ts)
        if is_unique or self._in_backlog:
            receipt = Receipt(_digest(order), _next_revision(before.revision, work), is_unique)
            control = replace(control, receipts=(*control.receipts, receipt)[-RECEIPTS_MAX:])
        if self._in_backlog:
            self._backlog.append(order)
        self._put_in_force(control, work, above=before.revision)

    def _after(self, control: Control, order: Order) -> Control:
        if isinstance(order, VehicleMode):
            return replace(control, mode=order.mode)
        if isinstance(order, ScalingControl):
            named = order.model_copy(update={"node": self._present(order.node)})
            return replace(control, pauses=after(control.pauses, named))
        if order.message is VehicleMode:
            return replace(control, mode=None)
        return replace(control, pauses=())

    def _was_taken(self, order: Order) -> bool:
        """Return whether an earlier connection brought this order, and the broker's store is older than that."""
        digest = _digest(order)
        return any(
            receipt.digest == digest and self._stored_revision < receipt.revision <= self._known_revision
            for receipt in self._state.control.receipts
        )

    def _put_in_force(self, control: Control, work: Work, *, above: int) -> None:
        revision = _next_revision(max(control.revision, above), work)
        self._state.set_control(replace(control, revision=revision))
        self.publish_state(work)

    def _restore_copies(self, work: Work) -> None:
        """Make both topics say what is in force. The broker may have lost them, or gone back to old ones."""
        control = self._state.control
        if control.mode is not None:
            self._publish_copy(VehicleMode(mode=control.mode, wire=Wire.JSON), work)
        elif VehicleMode in self._retained:
            self._own_deletions += 1
            work.out.append(Cleared(VehicleMode, {}))
        if control.pauses or ScalingControl in self._retained:
            last = control.pauses[-1] if control.pauses else Pause(paused=False)
            self._publish_copy(ScalingControl(**vars(last), wire=Wire.JSON), work)

    def _publish_copy(self, order: VehicleMode | ScalingControl, work: Work) -> None:
        copy = self._own(order, work)
        self._newest_copies[type(order)] = copy.id
        work.out.append(copy)

    def _own[Own: Message](self, message: Own, work: Work) -> Own:
        """Sign a message as PolicyManager's own, and expect it to come back from the broker."""
        own = message.model_copy(update={**work.stamp(), "source": DECIDER})
        self._unechoed.append(own.id)
        return own

    def _is_echo(self, message: Message) -> bool:
        """Return whether this is an own message that comes back for the first time.

        If it comes a second time, somebody has published it anew, and may have edited it.
        """
        if message.id not in self._unechoed:
            return False
        self._unechoed.remove(message.id)
        return True


def _next_revision(revision: int, work: Work) -> int:
    """Return the next revision. The clock keeps it growing even if the journal and the broker's store are lost."""
    return min(max(revision + 1, work.now.epoch_ms), LARGEST_INTEGER)


def _digest(order: Order) -> str:
    text = order.address if isinstance(order, Cleared) else order.model_dump_json()
    return hashlib.sha256(text.encode()).hexdigest()[:32]
