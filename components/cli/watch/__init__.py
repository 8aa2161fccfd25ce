"""`watch` shows the whole system live in a terminal. Without a terminal it prints one line for each change.

`live` keeps the overview up to date through lost connections. `app` has the screens and keys, and `texts` has
their texts.
It draws twice a second and after each key, a large fleet less often. It gives the terminal back after `q`, Ctrl-C,
Ctrl-Z, an error and SIGTERM.
"""

import contextlib
import json
import os
import sys
from datetime import UTC, datetime
from typing import Final, NoReturn

from components.cli.bus.connection import Session, now_ms, subscriptions_to
from components.cli.errors import EXIT_OK
from components.cli.options import Configured, Json, OneWorkload, Scope, one_workload
from components.cli.screen import broken_lines, printable, remark
from components.cli.watch.live import LiveOverview
from components.views.findings.attention import CONNECTION, AttentionItem, all_clear, attention, notes
from components.views.state.overview import SUBSCRIBED
from components.views.words.events import Event, Level
lazy from components.cli.watch.app import WatchApp

JUDGE_EVERY_S: Final = 1.0
"""How often it checks what needs attention, even if no message comes."""


def watch(settings: Configured, name: OneWorkload = None, workload: Scope = None, as_json: Json = False) -> int:
    """Watch the whole system live.

    Workloads in need come first. The last line shows the keys. Without a terminal, or with --json, it prints one
    line for each change.
    """
    workload = one_workload(name, workload)
    with (
        Session(settings.broker, subscriptions_to(*SUBSCRIBED)) as session,
        contextlib.suppress(KeyboardInterrupt),
    ):
        live = LiveOverview(session, settings)
        workload = workload and live.overview.name_of(workload)
        if workload and all(name != workload for _, name in live.overview.workloads):
            remark(f"no workload is called {workload} yet; waiting for it")
        if as_json or not (sys.stdin.isatty() and sys.stdout.isatty()):
            follow_lines(live, workload, as_json=as_json)
        for variable in ("COLUMNS", "LINES"):  # some shells export them, which hides the real size
            os.environ.pop(variable, None)
        app = WatchApp(live, workload)
        if failure := app.run():
            raise failure
        return app.return_code or EXIT_OK
    return EXIT_OK


def follow_lines(live: LiveOverview, workload: str | None = None, *, as_json: bool) -> NoReturn:
    """Print what needs attention, and then each change, until interrupted."""
    lines = Lines(as_json=as_json, workload=workload)
    lines.begin(attention(live.overview, now_ms()), now_ms(), notes(live.overview))
    while True:
        for event in live.take(JUDGE_EVERY_S):
            lines.event(event)
        lines.needs(attention(live.overview, now_ms()), now_ms())


class Lines:
    """Prints each change as one line, and only once."""

    def __init__(self, *, as_json: bool, workload: str | None = None) -> None:
        """With a `workload`, the lines about other workloads are left out. Those about the system stay."""
        self._json = as_json
        self._shown = (None, workload) if workload else None
        self._needs: dict[str, AttentionItem] = {}

    def begin(self, needs: list[AttentionItem], now_ms: int, noted: list[AttentionItem] | None = None) -> None:
        """Print how things are at the start."""
        if not any(map(self._shows, needs)):
            self.event(Event(now_ms, Level.GOOD, "attention", all_clear([*filter(self._shows, noted or ())])))
        self.needs(needs, now_ms)

    def needs(self, needs: list[AttentionItem], now_ms: int) -> None:
        """Given what needs attention now, print what is new and what is over."""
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
        if not self._shows(event):
            return
        if self._json:
            line = json.dumps({name: value for name, value in vars(event).items() if value is not None})
        else:
            at = f"{datetime.fromtimestamp(event.at_ms / 1000, UTC):%Y-%m-%dT%H:%M:%S}.{event.at_ms % 1000:03}Z"
            named = event.workload and event.node and event.kind != "attention"
            about = f"{event.workload} on {event.node}: " if named else ""
            line = printable(f"{at} {event.level:<5} {about}{event.text}")
            if sys.stdout.isatty():  # without a terminal, scripts rely on one line for each change
                line = "\n".join(broken_lines(line))
        print(line, flush=True)

    def _shows(self, item: AttentionItem | Event) -> bool:
        return self._shown is None or item.workload in self._shown
