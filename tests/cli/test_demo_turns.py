"""The demo's memory peaks, told from the states that ResourceManager publishes."""

import io
from types import SimpleNamespace

from rich.console import Console

from components.tools.cli.demo import memory_peaks
from components.tools.cli.demo.twins import Twins
from schemas.enums import SyncState
from schemas.examples import EXAMPLES
from schemas.instant import PermitStatus
from schemas.limits import Limits
from schemas.resources import ResourceState


class Replay:
    """A session that delivers one message at each call."""

    def __init__(self, *messages):
        self.messages = list(messages)

    def until(self, deadline):
        if self.messages:
            yield SimpleNamespace(decoded=self.messages.pop(0))


def test_a_raise_counts_although_its_return_begins_before_it_is_synchronized(monkeypatch):
    monkeypatch.setattr(memory_peaks, "WITHIN_S", 1)
    permit = EXAMPLES[PermitStatus]
    name = next(one.workload_id for one in permit.workloads if one.most.memory_limit)

    def state(sync_state, desired, actual):
        limits = {"desired": Limits(memory_limit=desired), "actual": Limits(memory_limit=actual)}
        return EXAMPLES[ResourceState].model_copy(update={"workload_id": name, "sync_state": sync_state, **limits})

    session = Replay(
        permit,
        state(SyncState.PENDING, 256, 256),
        state(SyncState.APPLYING, 64, 256),
        state(SyncState.SYNCHRONIZED, 64, 64),
    )
    twins = Twins((name,), "twin", 64, lambda one: one == name)
    result, problems = memory_peaks.MemoryPeaks(Console(file=io.StringIO()), twins, session).run()
    assert (result["turns"], problems) == ([{"workload": name, "memory_limit": 256, "survived": True}], [])
    assert session.messages == [], "the next turn waits for the return"
