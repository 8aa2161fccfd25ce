"""A Podman that is slow is served, and is not made slower."""

from contextlib import closing

import pytest

from components.node_agent.errors import RuntimeTimeoutError
from components.node_agent.podman.adapter import PodmanRuntime
from components.node_agent.podman.api import events
from components.node_agent.runtime import RuntimeFound
from tests.node_agent.newer import NewerPodman
from tests.node_agent.podman.api.test_events import Watched
from tests.node_agent.updater import wait_for

pytestmark = pytest.mark.thorough  # they wait for real time-outs


@pytest.fixture
def podman(tmp_path):
    with closing(NewerPodman(tmp_path, "5.4.2")) as service:
        yield service


def runtime_of(podman, timeout_s):
    return closing(PodmanRuntime(f"unix://{podman.socket}", timeout_s, root=podman.socket.parent))


def test_info_may_take_longer_than_a_call_and_is_asked_for_once(podman):
    podman.delays = {"/info": 1.2}
    with runtime_of(podman, 1.0) as runtime:
        watched = Watched(runtime)
        assert runtime.info().version == "5.4.2"
        assert watched.next() == RuntimeFound()
        runtime.info()
    assert len(podman.delayed) == 1


def test_a_time_out_is_no_steady_connection_so_the_pauses_grow(podman, monkeypatch):
    monkeypatch.setattr(events, "STEADY_S", 0.01)
    podman.delays = {"/_ping": 1.0}
    with runtime_of(podman, 0.05) as runtime:
        Watched(runtime)
        wait_for(lambda: len(podman.delayed) >= 4, "it has tried four times")
    assert podman.delayed[3] - podman.delayed[0] > 5 * events.BACKOFF_FIRST_S


def test_a_listing_that_timed_out_gets_more_time(podman):
    with runtime_of(podman, 0.3) as runtime:
        podman.delays = {"/containers/json": 5.0}
        for waited in ("0.3", "0.6"):
            with pytest.raises(RuntimeTimeoutError, match=f"within {waited} s"):
                runtime.containers(fresh=True)
        podman.delays = {"/containers/json": 0.4}
        assert [one.name for one in runtime.containers(fresh=True)] == ["app"]
