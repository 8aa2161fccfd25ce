"""The log of a component as a story: one line for each event that its messages report."""

import logging
from collections import OrderedDict
from typing import Final

from components.tools.overview.events import Event, Level
from components.tools.overview.steps import event_of
from schemas.message import Message
from schemas.operations import DeadLetter
from schemas.resources import ResourceState

_log = logging.getLogger(__name__)

SUBJECTS_MAX: Final = 1000
"""The newest line is remembered for this many workloads, nodes and components, to detect repeats."""
_GIST: Final = ("action_id", "event_id", "node", "workload_id", "phase", "outcome", "verdict", "reason")
"""Fields that tell a reader of the log what a message is about, and how it went."""
_TROUBLE: Final = (Level.WARN, Level.BAD)


class Happened:
    """Logs each event in a component's messages once, even if repeated. The rest is logged at debug level."""

    def __init__(self) -> None:
        self._newest: OrderedDict[tuple[str, str | None, str | None], tuple[str, str | None]] = OrderedDict()

    def __call__(self, message: Message, topic: str) -> None:
        """Log a message that was sent."""
        fields = vars(message)
        event = self._news(message, fields.get("action_id") or fields.get("event_id"))
        level = logging.DEBUG
        if event is not None:
            level = logging.WARNING if event.level in _TROUBLE else logging.INFO
        if _log.isEnabledFor(level):
            gist = {name: fields[name] for name in _GIST if fields.get(name) is not None}
            _log.log(level, "%s", event.text if event else "sent", extra={"topic": topic, **gist})

    def _news(self, message: Message, cause: str | None) -> Event | None:
        event = None if isinstance(message, DeadLetter) else event_of(message, 0)
        if event is None:
            return None  # the dispatcher logs dead letters itself
        subject = (event.kind, event.node, event.workload)
        told = (event.text, cause)
        repeated = self._newest.pop(subject, None) == told
        self._newest[subject] = told
        if len(self._newest) > SUBJECTS_MAX:
            self._newest.popitem(last=False)
        on_its_way = isinstance(message, ResourceState) and event.level not in _TROUBLE
        return None if repeated or on_its_way else event
