"""The demo's memory peaks, told from the states that ResourceManager publishes."""

import io
from types import SimpleNamespace

import pytest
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


@pytest.mark.parametrize("lives", [True, False])
def test_a_service_has_survived_only_if_it_still_holds_its_peak_at_the_end(monkeypatch, lives):
    monkeypatch.setattr(memory_peaks, "WITHIN_S", 1)
    permit = EXAMPLES[PermitStatus]
    name = next(one.workload_id for one in permit.workloads if one.most.memory_limit)

    def state(sync_state, desired, actual):
        limits = {"desired": Limits(memory_limit=desired), "actual": Limits(memory_limit=actual)}
        return EXAMPLES[ResourceState].model_copy(update={"workload_id": name, "sync_state": sync_state, **limits})

    session = Replay(permit, state(SyncState.SYNCHRONIZED, 96, 96), state(SyncState.SYNCHRONIZED, 256, 256))
    twins = Twins((name,), "twin", 64, lambda one: one == name, lambda _: lives)
    result, problems = memory_peaks.MemoryPeaks(Console(file=io.StringIO()), twins, session).run()
    assert (result["turns"], not problems) == ([{"workload": name, "memory_limit": 256, "survived": lives}], lives)
