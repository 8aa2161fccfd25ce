"""`watch`: the whole system live in a terminal. Without a terminal it prints one line for each change."""

import contextlib
import os
import sys

from components.common.settings import Settings
from components.tools.cli.connection import Session, subscriptions_to
from components.tools.cli.errors import EXIT_OK
from components.tools.cli.watch.lines import follow_lines
from components.tools.cli.watch.watching import Watching
from components.tools.overview.overview import HEARD


def watch(settings: Settings, *, as_json: bool) -> int:
    """Show the system until `q` or Ctrl-C. Returns the exit code."""
    with Session(settings.broker, subscriptions_to(*HEARD)) as session, contextlib.suppress(KeyboardInterrupt):
        watching = Watching(session, settings)
        if as_json or not (sys.stdin.isatty() and sys.stdout.isatty()):
            follow_lines(watching, as_json=as_json)
        from components.tools.cli.watch.app import WatchApp  # takes half a second

        for name in ("COLUMNS", "LINES"):  # exported by some shells; they would hide the window's real size
            os.environ.pop(name, None)
        app = WatchApp(watching)
        if failure := app.run():
            raise failure
        return app.return_code or EXIT_OK
    return EXIT_OK
