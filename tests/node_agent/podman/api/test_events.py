"""Events of the runtime only say when to look; after a broken stream everything is looked at afresh."""

import json
import queue
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from itertools import takewhile
from types import SimpleNamespace

import pytest

from components.cli.demo.private_podman import PrivatePodman
from components.node_agent.podman.adapter import PodmanRuntime
from components.node_agent.podman.api import events, rest
from components.node_agent.runtime import (
    ContainersChanged,
    CountedKills,
    Notice,
    RestoreFailed,
    RuntimeFound,
    RuntimeLost,
)
from schemas.messages.node import NodeSnapshot
from tests.fixtures.podman import MakeBox
from tests.node_agent.cgroup.test_cgroups import ID
from tests.node_agent.live import LiveAgent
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


def test_stopping_does_not_wait_for_the_back_off(tmp_path, monkeypatch):
    monkeypatch.setattr(events, "BACKOFF_FIRST_S", 60)
    watched = Watched(PodmanRuntime(f"unix://{tmp_path}/nobody", 1.0))
    watched.until(RuntimeLost)
    began = time.monotonic()
    watched.stop()
    assert time.monotonic() - began < 30


@pytest.mark.thorough
@pytest.mark.parametrize("headers_come", [True, False])
def test_a_stream_that_is_long_silent_is_opened_anew_and_nothing_is_called_lost(
    tmp_path, monkeypatch, headers_come
):
    """A quiet node is no lost one, also where Podman sends the headers only with the first event."""
    monkeypatch.setattr(rest, "EVENTS_IDLE_S", 0.2)
    podman = NewerPodman(tmp_path, "5.2.5")
    podman.events = podman.events if headers_come else []
    watched = Watched(PodmanRuntime(f"unix://{podman.socket}", 10.0, root=tmp_path))
    wait_for(lambda: len(podman.streams) >= 3, "it was opened anew twice")
    watched.stop()
    podman.close()
    told = [watched.next() for _ in range(watched.told.qsize())]
    assert told == [RuntimeFound(), *[ContainersChanged(urgent=True)] * headers_come], (
        "a repeated event counts once"
    )
    assert all("since=" in path for path in podman.streams), "what came between is not missed"


def test_podman_6_names_the_container_as_the_actor_and_tells_of_the_oom_kill(tmp_path):
    podman = NewerPodman(tmp_path, "6.0.0")
    attributes = {"name": "job", "containerExitCode": "137", "oomKilled": "true"}
    runtime = PodmanRuntime(f"unix://{podman.socket}", 10.0, root=tmp_path)
    podman.events = [
        {"Actor": {"ID": "j1", "Attributes": attributes}, "Action": "died", "timeNano": time.time_ns()}
    ]
    watched = Watched(runtime)
    watched.until(ContainersChanged)
    watched.stop()
    podman.close()
    assert [(one.name, one.id, one.oom_killed) for one in watched.runtime.ended()] == [("job", "j1", True)]
    assert [kills.number for kills in watched.runtime.oom_kills()] == [1]


@pytest.mark.parametrize(
    ("state", "started_ago_s", "likely"),
    [
        ({"OOMKilled": True}, 50, False),
        ({"OOMKilled": False}, 50, True),
        ({"OOMKilled": True, "StoppedByUser": True}, 50, True),
        ({"OOMKilled": True}, 10, True),
    ],
    ids=["flagged", "not flagged", "stopped after an earlier kill", "the flag is of a later run"],
)
def test_podmans_flag_proves_a_kill_that_no_agent_saw(tmp_path, state, started_ago_s, likely):
    """Before Podman 6, only `inspect` has that flag. A kill that is only likely raises no alert."""
    podman, now = NewerPodman(tmp_path, "5.4.2"), time.time()
    podman.tree.write("proc/vmstat", "nr_free_pages 9\noom_kill 1\n")
    died = {"ID": ID, "Attributes": {"name": "app", "containerExitCode": "137"}}
    podman.events = [{"Actor": died, "Action": "died", "timeNano": int((now - 30) * 1e9)}]
    started_at = datetime.fromtimestamp(now - started_ago_s, UTC).isoformat()
    podman.inspected = {"State": {"Status": "exited", "ExitCode": 137, "StartedAt": started_at, **state}}
    earlier = CountedKills(now - 60, now - 60, machine=0)
    watched = Watched(PodmanRuntime(f"unix://{podman.socket}", 10.0, root=tmp_path, counted_kills=earlier))
    watched.until(RuntimeFound)
    watched.stop()
    podman.close()
    watched.runtime.ended()
    assert [one.likely for one in watched.runtime.oom_kills()] == [likely]


@pytest.mark.parametrize(("action", "is_urgent"), [("checkpoint", False), ("restore", True)])
def test_a_checkpoint_and_a_failed_restore_are_noticed_although_nothing_has_died(tmp_path, action, is_urgent):
    podman = NewerPodman(tmp_path, "4.3.1")
    podman.inspected = {"State": {"Status": "exited", "ExitCode": 0, "Checkpointed": True}}
    podman.events = [{"Actor": {"ID": ID}, "Action": action, "timeNano": time.time_ns()}]
    watched = Watched(PodmanRuntime(f"unix://{podman.socket}", 10.0, root=tmp_path))
    assert watched.until(ContainersChanged) == ContainersChanged(urgent=is_urgent)
    assert [container.is_checkpointed for container in watched.runtime.cached()] == [True]
    watched.stop()
    podman.close()


def _iso(epoch_s):
    return datetime.fromtimestamp(epoch_s, UTC).isoformat()


@pytest.mark.parametrize("agent_was_away", [False, True])
@pytest.mark.parametrize(
    ("state", "finished_ago_s", "has_failed"),
    [
        pytest.param({"Status": "exited", "Checkpointed": True}, 20, True, id="failed"),
        pytest.param({"Status": "exited"}, 20, False, id="it had no checkpoint"),
        pytest.param({"Status": "running"}, 20, False, id="it was running"),
        pytest.param({"Status": "running", "Restored": True}, 20, False, id="restored"),
        pytest.param({"Status": "exited", "Restored": True}, 2, False, id="restored, and ended at once"),
        pytest.param({"Status": "exited", "Checkpointed": True}, 0, False, id="restored, and checkpointed again"),
    ],
)
def test_the_state_after_a_restore_shows_its_failure(tmp_path, state, finished_ago_s, has_failed, agent_was_away):
    """Podman 4.3.1 writes the same event for a restore that the kernel has killed."""
    podman, now = NewerPodman(tmp_path, "4.3.1"), int(time.time())
    podman.inspected = {"State": {"StartedAt": _iso(now - 60), "FinishedAt": _iso(now - finished_ago_s), **state}}
    podman.events = [{"Actor": {"ID": ID}, "Action": "restore", "timeNano": (now - 1) * 10**9}]
    runtime = PodmanRuntime(f"unix://{podman.socket}", 10.0, root=tmp_path)
    if agent_was_away:
        failed = runtime.ended_between(now - 10, now)
        runtime.close()
    else:
        watched = Watched(runtime)
        notices = takewhile(lambda notice: not isinstance(notice, ContainersChanged), iter(watched.next, None))
        failed = [notice.container for notice in notices if isinstance(notice, RestoreFailed)]
        watched.stop()
    podman.close()
    times = [(container.restore_failed_at, container.ended_at) for container in failed]
    assert times == [(1000 * (now - 1), 1000 * (now - 20))] * has_failed


@pytest.mark.parametrize(("state", "has_failed"), [({}, True), ({"Restored": True}, False)])
def test_a_restore_has_failed_if_the_checkpointed_container_was_started_instead(tmp_path, state, has_failed):
    podman, now = NewerPodman(tmp_path, "4.3.1"), int(time.time())
    podman.inspected = {"State": {"Status": "exited", "Checkpointed": True}}
    runtime = PodmanRuntime(f"unix://{podman.socket}", 10.0, root=tmp_path)
    runtime._catalog.inspect(ID)
    podman.inspected = {"State": {"Status": "running", "FinishedAt": _iso(now - 20), **state}}
    podman.events = [{"Actor": {"ID": ID}, "Action": "restore", "timeNano": (now - 1) * 10**9}]
    watched = Watched(runtime)
    watched.until(RuntimeFound)
    assert isinstance(watched.next(), RestoreFailed) is has_failed
    watched.stop()
    podman.close()


def test_a_podman_without_events_gets_its_remedy_and_new_containers_are_still_seen(own_podman, tmp_path):
    own_podman.stop_service()
    configuration = own_podman.directory / "containers.conf"
    configuration.write_text(configuration.read_text().replace('events_logger = "file"', 'events_logger = "none"'))
    own_podman.start_service()
    live = LiveAgent(own_podman.url, tmp_path, sync_interval_s=3600)
    try:
        live.wait(NodeSnapshot)
        wait_for(lambda: 'set events_logger = "file"' in (live.agent.problem or ""), "the remedy is told")
        own_podman.run("later")
        assert live.wait_for_report("later", lambda report: report.running).trigger == "CONTAINER"
    finally:
        live.stop()


def ends_of_a_job(podman: PrivatePodman, runtime: PodmanRuntime, name: str) -> list[str]:
    """Run a job that no listing can show. Returns all that ended up to its end."""
    podman.run(name, "false", options=["--rm"])
    ended = []

    def has_ended() -> bool:
        runtime.oom_kills()
        ended.extend(one.name for one in runtime.ended())
        return name in ended

    wait_for(has_ended, f"the end of {name} is seen")
    return ended


def test_the_events_of_a_boot_with_a_later_clock_never_count_and_hide_no_new_ones(own_podman, monkeypatch):
    monkeypatch.setattr(rest, "EVENTS_IDLE_S", 0.5)
    own_podman.command("wait", own_podman.run("last-boot", "false"))
    (log,) = own_podman.directory.rglob("events.log")
    died = next(one for one in map(json.loads, log.read_text().splitlines()) if one["Status"] == "died")
    soon = time.time() + 6
    dated = (died | {"Time": datetime.fromtimestamp(at, UTC).isoformat()} for at in (soon, soon + 86_400))
    log.write_text("".join(f"{json.dumps(one)}\n" for one in dated))
    watched = Watched(PodmanRuntime(own_podman.url, 30.0))
    try:
        wait_for(lambda: time.time() > soon + 1, "the clock has reached the first of them")
        assert ends_of_a_job(own_podman, watched.runtime, "new") == ["new"]
    finally:
        watched.stop()


def test_new_events_are_seen_after_the_clock_was_set_back(own_podman, monkeypatch):
    ahead = SimpleNamespace(time=lambda: time.time() + 86_400, monotonic=time.monotonic)
    monkeypatch.setattr(events, "time", ahead)
    watched = Watched(PodmanRuntime(own_podman.url, 30.0))
    try:
        wait_for(lambda: watched.runtime._watcher._asked_since > time.time(), "it asks for tomorrow's events")
        ahead.time = time.time
        assert ends_of_a_job(own_podman, watched.runtime, "new") == ["new"]
        assert not any(isinstance(watched.next(), RuntimeLost) for _ in range(watched.told.qsize()))
    finally:
        watched.stop()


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
