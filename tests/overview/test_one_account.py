"""All screens name the same cause, and put the same workload first."""

import pytest

from components.tools.cli.commands.why import answer
from components.tools.overview.attention import attention
from components.tools.overview.rows import workload_row
from components.tools.overview.silence import MAY_HANG
from schemas.performance import PerfState, WorkloadHealth
from tests.cli.fleet import NOW_MS, picture, well, workload
from tests.episodes.drive import LATE, NODE, about, demand, health
from tests.episodes.test_silence import BUSY, silent, uses

WEB = (NODE, "web")
STARVED = demand("NEIGHBOURS", others=("xz",), detail="starved_job")


def degraded(indicators=LATE):
    return PerfState(**about(), episode_id="p", since=NOW_MS, indicators=indicators)


@pytest.mark.parametrize(
    ("messages", "cause"),
    [
        ([health(), degraded(), demand("NONE")], "nothing of its own is short"),
        ([health(), degraded(), STARVED, demand("NONE")], "the background job xz was starved"),
        ([health(), degraded(), STARVED, demand("MAXIMUM", limit="cpu_limit")], "its CPU limit is at its maximum"),
        ([health(), degraded(), demand("THREADS"), demand()], "all of its threads are busy"),
        ([silent(None), degraded(BUSY), demand("MAXIMUM", limit="cpu_limit"), uses(990)], MAY_HANG),
    ],
)
def test_status_the_table_and_why_name_one_cause(messages, cause):
    seen = picture([*well(NODE), workload("web"), *messages])

    assert cause in attention(seen, NOW_MS)[0].text
    assert cause in workload_row(seen, WEB, NOW_MS).trouble
    assert ("cause", cause) in answer(WEB, seen, seen.record.episode_of(WEB)).lines


def old_kill(name):
    return WorkloadHealth(**about(name), oom_kills=1, killed_at=NOW_MS - 300_000)


@pytest.mark.parametrize(("indicators", "first"), [(LATE, "web"), (BUSY, "app")], ids=["late", "only busy"])
def test_a_service_that_is_late_now_comes_before_old_kills(indicators, first):
    seen = picture([*well(NODE), workload("app"), workload("web"), old_kill("app"), degraded(indicators)])

    rows = sorted((workload_row(seen, key, NOW_MS) for key in seen.workloads), key=lambda row: row.rank)

    assert (attention(seen, NOW_MS)[0].workload, rows[0].workload) == (first, first)


def test_its_own_old_kill_does_not_hide_that_a_service_is_late():
    seen = picture([*well(NODE), workload("web"), old_kill("web"), degraded()])
    assert workload_row(seen, WEB, NOW_MS).plain_state == "late"
