"""Says what the demo waits for, because a step of seconds can take minutes on a busy machine."""

import contextlib
import os
import threading
import time
from collections.abc import Iterator
from typing import Final

from rich.console import Console

from components.tools.cli.errors import CliError

SAY_EVERY_S: Final = 15.0
BUSY_LOAD: Final = 2.0
"""With more runnable processes than this for each processor, the load is the likely cause of a delay."""


@contextlib.contextmanager
def waiting_for(screen: Console, what: str) -> Iterator[None]:
    """Print a line now and then while the block runs. An error that ends it also names a high load."""
    began, ended = time.monotonic(), threading.Event()

    def report() -> None:
        while not ended.wait(SAY_EVERY_S):
            screen.print(f"  waiting for {what}, for {time.monotonic() - began:.0f} s now{_load()}", style="dim")

    thread = threading.Thread(target=report, name="waiting", daemon=True)
    thread.start()
    try:
        yield
    except CliError as error:
        raise CliError(f"{error}{_load()}") from error
    finally:
        ended.set()
        thread.join()


def _load() -> str:
    load, processors = os.getloadavg()[0], os.cpu_count() or 1
    busy = f"; the machine is very busy, with a load of {load:.0f} on {processors} processors"
    return busy if load > BUSY_LOAD * processors else ""
