"""Events of the runtime only say when to look; after a broken stream everything is looked at afresh."""

import queue
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from components.node_agent.podman import rest
from components.node_agent.podman.adapter import PodmanRuntime
from components.node_agent.podman.private import PrivatePodman
from components.node_agent.runtime import ContainersChanged, Notice, RuntimeFound, RuntimeLost
from tests.fixtures.podman import MakeBox
from tests.node_agent.newer import NewerPodman
from tests.node_agent.updater import Updater, wait_for


class Watched:
    """A runtime that is watched, and what it told."""

    def __init__(self, runtime: PodmanRuntime) -> None:
        self.told: queue.SimpleQueue[Notice] = queue.SimpleQueue()
        self.runtime = runtime
        runtime.watch(self.told.put)

    def next(self) -> Notice:
        return self.told.get(timeout=10)

    def until(self, kind: type[Notice]) -> Notice:
        while not isinstance(notice := self.next(), kind):
            pass
        return notice

    def stop(self) -> None:
        self.runtime.close()
        assert self.runtime._watcher is not None
        assert not self.runtime._watcher._thread.is_alive()


def test_stopping_does_not_wait_for_the_back_off(tmp_path: Path) -> None:
    watched = Watched(PodmanRuntime(f"unix://{tmp_path}/nobody", 1.0))
    watched.until(RuntimeLost)
    began = time.monotonic()
    watched.stop()
    assert time.monotonic() - began < 1


def test_a_stream_that_is_long_silent_is_opened_anew_and_nothing_is_called_lost(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A quiet node is no lost one; yet a stream that broke unseen would blind the agent for good."""
    monkeypatch.setattr(rest, "EVENTS_IDLE_S", 0.2)
    podman = NewerPodman(tmp_path, "5.4.2")
    watched = Watched(PodmanRuntime(f"unix://{podman.socket}", 10.0, root=tmp_path))
    told = [watched.next() for _ in range(3)]
    watched.stop()
    podman.close()
    assert told == [RuntimeFound(), ContainersChanged(), RuntimeFound()]
    assert [("since=" in path) for path in podman.streams[:2]] == [False, True], "what came between is not missed"


class TestPodman:
    """Events of a real Podman."""

    @pytest.fixture
    def watched(self, update: Updater) -> Iterator[Watched]:
        watched = Watched(update.runtime)
        assert watched.next() == RuntimeFound()
        yield watched
        watched.stop()

    def test_start_restart_and_removal_are_told(
        self, watched: Watched, box: MakeBox, private_podman: PrivatePodman
    ) -> None:
        container = box()
        watched.until(ContainersChanged)
        private_podman.command("restart", "--time", "0", container.name)
        watched.until(ContainersChanged)
        private_podman.command("rm", "--force", "--time", "0", container.name)
        watched.until(ContainersChanged)

    def test_the_list_is_kept_until_an_event_says_that_it_is_old(
        self, watched: Watched, update: Updater, box: MakeBox
    ) -> None:
        """So that snapshots after updates, and metrics, cost no call."""
        first = box()
        wait_for(lambda: first.name in names(update, fresh=True), "it is listed")
        wait_for(
            lambda: update.runtime._catalog.complete or not names(update, fresh=False), "the list is complete"
        )
        second = box()
        wait_for(lambda: second.name in names(update, fresh=False), "the event made the list old")

    def test_a_service_that_dies_and_returns_is_lost_and_found(self, own_podman: PrivatePodman) -> None:
        update = Updater(own_podman.url)
        watched = Watched(update.runtime)
        watched.until(RuntimeFound)
        own_podman.stop_service()
        lost = watched.until(RuntimeLost)
        assert isinstance(lost, RuntimeLost)
        own_podman.run("meanwhile")
        own_podman.start_service()
        watched.until(RuntimeFound)
        assert "meanwhile" in names(update, fresh=False), "what was missed is seen"
        watched.stop()


def names(update: Updater, *, fresh: bool) -> list[str]:
    return [container.name for container in update.runtime.containers(fresh=fresh)]


def test_a_death_that_a_new_stream_tells_again_counts_once(
    own_podman: PrivatePodman, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Else the container would be blamed for each later OOM kill on the machine."""
    monkeypatch.setattr(rest, "EVENTS_IDLE_S", 0.5)
    runtime, deaths = PodmanRuntime(own_podman.url, 10.0), list[int | None]()
    monkeypatch.setattr(runtime._deaths, "died", lambda _id, code: deaths.append(code))
    watched = Watched(runtime)
    watched.until(RuntimeFound)
    own_podman.run("killed")
    own_podman.command("kill", "killed")
    wait_for(lambda: bool(deaths), "its death is told")
    while not watched.told.empty():
        watched.next()
    watched.until(RuntimeFound)
    watched.until(RuntimeFound)
    watched.stop()
    assert deaths == [137]
