"""An OOM kill comes first in every view, and a full /dev/shm is named."""

import pytest

from components.cli.commands.status import Selection
from components.dashboard.episodes import _row as episode_row
from components.views.findings.attention import attention
from components.views.state.episode import Episode
from components.views.tables.rows import workload_row
from components.views.words.events import Level
from components.views.words.kills import Kill
from schemas.enums import SnapshotTrigger, SyncState
from schemas.limits import Amount, Limits
from schemas.messages.metrics import ContainerMetrics, ContainerUse, Strain
from schemas.messages.node import ContainerReport, NodeSnapshot
from schemas.messages.performance import PerfDegraded, PerfState, Watched, WorkloadHealth
from schemas.messages.resources import ResourceState
from tests.cli.commands.test_status import printed
from tests.cli.fleet import NOW_MS, picture, well
from tests.views.shared_node import NODE, SLOW, about, holds, oom_killed, shared

REDIS = (NODE, "redis")


def late(name):
    return PerfState(episode_id=name, since=1, indicators=SLOW, **about(name))


def snapshot(**report):
    container = ContainerReport(workload_id="redis", **report)
    return NodeSnapshot(node=NODE, boot_id=1, seq=1, trigger=SnapshotTrigger.CONTAINER, containers=(container,))


@pytest.mark.parametrize("desired", [None, Limits(memory_limit=64)])
def test_a_container_that_ended_by_a_kill_is_not_only_stopped(desired):
    seen = picture([*shared(), late("camera"), *oom_killed("redis", desired=desired)])
    row, lines = workload_row(seen, REDIS, NOW_MS), printed(seen, selection=Selection())

    assert (row.plain_state, row.chart) == ("OOM-killed", "memory_limit")
    assert row.trouble.startswith("1 process was killed")
    assert lines[1].startswith("  redis · hpc-1 · 1 process was killed")
    assert workload_row(seen, (NODE, "camera"), NOW_MS).chart == "cpu_limit"


def test_the_agents_report_is_enough_when_the_kill_no_longer_needs_attention():
    seen = picture([*well(NODE), holds("redis", 500).model_copy(update={"desired": None})])
    seen.update(snapshot(running=False, exit_code=137, oom_killed=True), NOW_MS)
    row = workload_row(seen, REDIS, NOW_MS)

    assert (row.plain_state, row.note) == ("OOM-killed", "it was OOM-killed: stopped with exit code 137")
    assert attention(seen, NOW_MS) == []


def test_a_kill_comes_before_the_lateness_of_a_container_that_still_runs():
    event = PerfDegraded(
        event_id="e", episode_id="p", indicators=SLOW, strain=Strain(oom_kills=1), **about("redis")
    )
    seen = picture([*well(NODE), holds("redis", 500), late("redis"), oom_killed("redis")[1], event])
    row = workload_row(seen, REDIS, NOW_MS)

    assert row.plain_state == "OOM kills" and row.trouble.startswith("1 process was killed")
    assert "killed" in attention(seen, NOW_MS)[0].text
    assert seen.events[-1].text == "degraded: 1 OOM kill; its latency is 450 ms (threshold 300)"


@pytest.mark.parametrize(("shared_mib", "noted"), [(62, True), (10, False), (200, False), (None, False)])
def test_a_full_dev_shm_is_a_note_that_names_the_option(shared_mib, noted):
    sample = ContainerUse(workload_id="redis", usage=Amount(memory=250), memory_shared=shared_mib)
    seen = picture([*well(NODE), holds("redis", 500), ContainerMetrics(node=NODE, containers=(sample,))])
    verdict, note, *_ = printed(seen)

    assert (verdict != "✓ all is well", "--shm-size" in note) == (noted, noted)
    assert attention(seen, NOW_MS) == []


@pytest.mark.parametrize("running", [False, True])
@pytest.mark.parametrize(("code", "named"), [(135, True), (134, False)])
def test_a_death_by_sigbus_names_the_option_too(running, code, named):
    (need,) = attention(picture([*well(NODE), holds("redis", 500), snapshot(running=running, exit_code=code)]))
    assert ("--shm-size" in need.text) == named


@pytest.mark.parametrize("running", [False, True])
@pytest.mark.parametrize(("full", "named"), [("redis", True), ("other", False)])
def test_a_program_that_handles_sigbus_gets_the_option_if_it_left_its_shm_full(running, full, named):
    seen = snapshot(running=running, exit_code=1).model_copy(update={"ended_with_full_shm": (full,)})
    watched = WorkloadHealth(**about("redis"), watched=[Watched(metric="latency_ms", threshold=1, fresh=True)])
    needs = attention(picture([*well(NODE), holds("redis", 500), watched, seen]))
    assert any("--shm-size" in need.text for need in needs) == named


@pytest.mark.parametrize(
    ("limits", "watched_by", "noted"),
    [
        (Limits(cpu_shares=1024), "kernel", True),
        (Limits(cpu_limit=500), "kernel", False),
        (Limits(memory_limit=64), "kernel", False),
        (Limits(), "use", False),
    ],
)
def test_a_service_without_a_limit_to_raise_gets_a_note(limits, watched_by, noted):
    state = ResourceState(sync_state=SyncState.UNKNOWN, actual=limits, **about("redis"))
    seen = picture([*well(NODE), state, WorkloadHealth(watched_by=watched_by, **about("redis"))])

    assert ("there is no limit to raise" in printed(seen)[1]) == noted
    assert attention(seen, NOW_MS) == []


def test_on_the_page_an_episode_with_a_kill_is_an_error_and_begins_with_the_kill():
    row = episode_row(Episode.of_kill(Kill(WorkloadHealth(oom_kills=1, killed_at=NOW_MS, **about("redis")))))
    assert (row["level"], row["lines"][0][0]) == (Level.BAD, "killed") and row["text"].startswith("OOM-killed")
