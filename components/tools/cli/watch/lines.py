"""Without a terminal: one line for each change, as text or as JSON."""

import json
from datetime import UTC, datetime
from typing import Final, NoReturn

from components.tools.cli.connection import now_ms
from components.tools.cli.screen import printable
from components.tools.cli.watch.watching import Watching
from components.tools.overview.attention import CONNECTION, Need, attention
from components.tools.overview.events import Event, Level

JUDGE_EVERY_S: Final = 1.0
"""Attention is judged so often, even if nothing happens."""


def follow_lines(watching: Watching, *, as_json: bool) -> NoReturn:
    """Print what needs attention, and then each change, until interrupted."""
    lines = Lines(as_json=as_json)
    lines.begin(attention(watching.seen, now_ms()), now_ms())
    while True:
        for event in watching.take(JUDGE_EVERY_S):
            lines.event(event)
        lines.needs(attention(watching.seen, now_ms()), now_ms())


class Lines:
    """Changes as lines; remembers what was said, so that each is said once."""

    def __init__(self, *, as_json: bool) -> None:
        self._json = as_json
        self._needs: dict[str, Need] = {}

    def begin(self, needs: list[Need], now_ms: int) -> None:
        """How things are at the start."""
        if not needs:
            self.event(Event(now_ms, Level.GOOD, "attention", "all is well"))
        self.needs(needs, now_ms)

    def needs(self, needs: list[Need], now_ms: int) -> None:
        """What needs attention now: says what is new, and what is over."""
        present = {need.key: need for need in needs if need.key != CONNECTION}  # that has an event of its own
        for key, need in present.items():
            if key not in self._needs:
                text = f"needs attention: {need.text}"
                self.event(Event(now_ms, need.level, "attention", text, need.node, need.workload))
        for key, need in self._needs.items():
            if key not in present:
                text = f"no longer: {need.text}"
                self.event(Event(now_ms, Level.GOOD, "attention", text, need.node, need.workload))
        self._needs = present

    def event(self, event: Event) -> None:
        """Print one line."""
        if self._json:
            line = json.dumps({name: value for name, value in vars(event).items() if value is not None})
        else:
            at = f"{datetime.fromtimestamp(event.at_ms / 1000, UTC):%Y-%m-%dT%H:%M:%S}.{event.at_ms % 1000:03}Z"
            named = event.workload and event.node and event.kind != "attention"
            about = f"{event.workload} on {event.node}: " if named else ""
            line = printable(f"{at} {event.level:<5} {about}{event.text}")
        print(line, flush=True)
