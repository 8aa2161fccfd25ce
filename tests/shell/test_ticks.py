"""When the shell ticks a component."""

import time

from components.common.shell import shell
from tests.shell.doubles import Probe
from tests.shell.stage import running, until


class Punctual(Probe):
    def __init__(self):
        super().__init__()
        self.early_by_s = []

    def tick(self, now):
        self.early_by_s.append((self.due_at or 0.0) - now.monotonic)
        self.due_at = time.monotonic() + 3 * shell.TICK_S
        return []


def test_a_component_that_knows_when_work_is_due_is_not_ticked_before():
    component = Punctual()
    with running(component):
        until(lambda: len(component.early_by_s) > 3, "ticked")
    assert max(component.early_by_s) < 0.01
