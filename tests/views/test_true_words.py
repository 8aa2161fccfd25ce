"""Cases in which the obvious words would be wrong: a full heap, a busy job, a silent source, a replaced action."""

import pytest

from components.cli.commands.why import answer
from components.dashboard.picture import timeline_row
from components.history.outcomes import Outcome
from components.views.findings.attention import attention, notes
from components.views.tables.rows import workload_row
from components.views.tables.timeline import Timelines
from schemas.limits import Amount, Limits
from schemas.messages.node import ContainerReport, Heap, NodeSnapshot
from schemas.messages.performance import PerfState, WorkloadHealth
from schemas.messages.resources import ResourceState
from schemas.messages.scaling import ScalingStatus
from schemas.messages.sources import NodeSources, SourceStatus
from tests.cli.fleet import NOW_MS, picture, well
from tests.history.drive import LATE, NODE, about, demand, health

WEB = (NODE, "web")
RAISED = Limits(cpu_limit=200, memory_limit=128)


def seen(*messages):
    state = ResourceState(**about(), sync_state="SYNCHRONIZED", desired=RAISED, actual=RAISED, generation=1)
    return picture([*well(NODE), state, *messages])


def crashed(code, *messages, running=True, **heap):
    report = ContainerReport(workload_id="web", running=running, exit_code=code, heap=Heap(**heap))
    snapshot = NodeSnapshot(node=NODE, boot_id=1, seq=1, trigger="CONTAINER", containers=(report,))
    return seen(snapshot, health(), *messages)


@pytest.mark.parametrize("running", [True, False])
def test_node_that_dies_at_its_heap_bound_is_not_explained_by_cpu(running):
    late = PerfState(**about(), episode_id="p", since=NOW_MS, indicators=LATE)
    overview = crashed(139, late, demand("CPU_LIMIT"), running=running, runtime="node")
    found = answer(WEB, overview, None)
    assert (found.headline, found.cause) == ("web on hpc-1 crashed with exit code 139", "HEAP")
    assert "heap of Node" in dict(found.lines)["cause"]
    assert found.remedy.paste == "--memory=128m --env NODE_OPTIONS=--max-old-space-size=96"
    assert any("heap of Node" in need.text for need in attention(overview, NOW_MS))


def test_a_heap_that_an_option_sets_is_doubled_within_a_limit_that_holds_it():
    found = answer(WEB, crashed(3, runtime="jvm", option="-Xmx96m", size=96), None)
    assert found.remedy.text.endswith("in place of -Xmx96m")
    assert found.remedy.paste == "--memory=256m --env JAVA_TOOL_OPTIONS=-Xmx192m"


@pytest.mark.parametrize(
    ("runtime", "code", "more", "is_heap"),
    [
        ("node", 1, [], False),
        ("newer", 139, [], False),
        ("jvm", 1, [], False),
        ("jvm", 1, [demand(extra=Amount(memory=64))], True),
        ("node", 139, [WorkloadHealth(**about(), oom_kills=1, killed_at=NOW_MS)], False),
    ],
)
def test_the_heap_is_named_only_if_something_points_to_it(runtime, code, more, is_heap):
    assert (answer(WEB, crashed(code, *more, runtime=runtime), None).cause == "HEAP") is is_heap


def test_a_background_job_that_is_throttled_at_what_it_borrows_is_as_it_should_be():
    overview = seen(WorkloadHealth(**about(), starving=True), demand(borrowed=900))
    assert (notes(overview), workload_row(overview, WEB, NOW_MS).plain_state) == ([], "background")
    found = answer(WEB, overview, None)
    assert (found.headline, found.remedy) == ("web on hpc-1 is a background job", None)


def test_a_throttled_background_job_that_cannot_borrow_has_a_note_with_the_reason():
    overview = seen(WorkloadHealth(**about(), starving=True), demand(not_borrowing="xz left it almost no CPU"))
    (note,) = notes(overview)
    assert note.text.endswith("background job that is throttled, and borrows no CPU: xz left it almost no CPU")


@pytest.mark.parametrize(
    ("not_borrowing", "word"), [("xz left it almost no CPU", "background"), (None, "watched")]
)
def test_a_background_job_is_called_so_also_while_it_cannot_borrow(not_borrowing, word):
    overview = seen(WorkloadHealth(**about(), watched_by="use"), demand(not_borrowing=not_borrowing))
    assert workload_row(overview, WEB, NOW_MS).plain_state == word


@pytest.mark.parametrize(("at", "age"), [(NOW_MS - 42_000, "for 42 s"), (None, "yet")])
def test_a_source_without_new_values_is_named_with_the_age_of_its_last(at, age):
    source = SourceStatus(workload_id="web", kind="prometheus", address=":9113", metric="latency_ms", at=at)
    silent = health(fresh=False).model_copy(update={"attention": "publish them, or add a source"})
    overview = seen(silent, NodeSources(node=NODE, sources=(source,)))
    (text,) = (need.text for need in attention(overview, NOW_MS) if need.workload)
    assert f"its prometheus source :9113 has given no new latency_ms {age}" in text
    explained = " ".join(answer(WEB, overview, None).document()["text"])
    assert "source :9113" in explained and "add a source" not in text + explained


@pytest.mark.parametrize("outcome", ["FAILED", "REJECTED"])
def test_a_superseded_action_has_not_failed(outcome):
    end = {"state": "FAILED", "phase": "done", "outcome": outcome, "reason": "SUPERSEDED"}
    final = ScalingStatus(action_id="a", **about(), **end)
    line = Timelines().update(final, NOW_MS)
    row, entry = timeline_row(line), Outcome(NOW_MS, final, None)
    assert (row["ended"], row["level"], row["outcome"]) == ("superseded", "quiet", outcome)
    assert (line.steps[-1].title, line.steps[-1].level) == ("superseded", "quiet")
    assert (entry.words[0], entry.level, entry.needs) == ("superseded", "quiet", False)
