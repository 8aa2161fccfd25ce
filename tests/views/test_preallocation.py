"""Preallocated capacity is shown as reclaimable, and never looks like a full node."""

import pytest

from components.cli.commands.status import Selection
from components.cli.watch.texts import cells, facts, node_list
from components.config.labels import own_policy
from components.config.settings.http import FormUse
from components.dashboard.picture import sections_of
from components.views.findings.attention import attention
from components.views.tables.rows import node_rows, workload_row
from components.views.tables.sharing import cpu_stacks_of, stacks_of
from components.views.tables.timeline import Timelines
from components.views.words.events import Level
from schemas.enums import ActionOutcome, Phase, Reason
from schemas.limits import Amount
from tests.cli.commands.test_status import printed
from tests.cli.fleet import NOW_MS, capacity, picture, well
from tests.views.shared_node import NODE, demand, full_of_preallocation, holds, preallocating

GOT_NONE = "no CPU or memory is preallocated for cache; no CPU is preallocated for db"


def page_rows(messages):
    timelines = Timelines()
    for message in messages:
        timelines.update(message, NOW_MS)
    return list(sections_of(picture(messages), timelines, FormUse.SCALE, NOW_MS)["timelines"].values())


@pytest.mark.parametrize("wide", [False, True])
def test_status_shows_what_can_be_reclaimed_and_who_got_none_and_all_is_well(wide):
    lines = printed(picture(full_of_preallocation()), selection=Selection(wide=wide))
    text = "\n".join(lines)

    assert lines[0] == "✓ all is well"
    assert f"reclaimable (preallocated): 1.5 CPU, 3 GiB · {GOT_NONE}" in text
    assert "20 MiB of 2 GiB" in text, "a small use is not rounded to nothing beside a large limit"
    assert "preallocated 1.5 CPU, 1.5 GiB" in text and "preallocated 1.5 GiB, no CPU preallocated" in text
    assert ("the target is 2 CPU, 2 GiB; the node has no free CPU" in text) == wide


def test_watch_shows_the_same():
    seen = picture(full_of_preallocation())
    web, cache = (workload_row(seen, (NODE, name), NOW_MS) for name in ("web", "cache"))

    assert "hpc-1 0 + 1.5 reclaimable" in node_list(node_rows(seen), 80).plain
    assert "preallocated 1.5 CPU, 1.5 GiB" in cells(web, 80)[-1].plain
    assert "no CPU or memory preallocated" in cells(cache, 80)[-1].plain
    assert "it is paused" in facts(cache).plain


def test_the_bars_of_a_node_have_a_slice_for_it_and_still_add_up():
    seen = picture(full_of_preallocation())
    for slices, whole, preallocated in (
        (cpu_stacks_of(seen)[NODE]["allocated"], 8000, {"web": 1500}),
        (stacks_of(seen)[NODE]["memory_limit"], 16_384, {"web": 1536, "db": 1536}),
    ):
        assert {one.workload: one.amount for one in slices if one.kind == "preallocated"} == preallocated
        assert sum(one.amount for one in slices) == whole


@pytest.mark.parametrize(("allocated", "needs"), [(8700, 0), (8800, 1)])
def test_a_node_is_overcommitted_only_if_it_would_be_without_preallocation(allocated, needs):
    seen = picture([*full_of_preallocation(), capacity(NODE, Amount(cpu=allocated))])
    assert ["overcommitted" in need.text for need in attention(seen, NOW_MS)] == [True] * needs


def test_a_stopped_service_needs_no_attention_merely_because_it_was_preallocated():
    stopped = holds("web", 2000).model_copy(
        update={"actual": None, "reason": Reason.NOT_RUNNING, "exit_code": 143}
    )
    assert attention(picture([*full_of_preallocation(), stopped]), NOW_MS) == []
    assert attention(picture([*full_of_preallocation(), stopped, demand("web", 500, 1500, 2000)]), NOW_MS)


def test_its_actions_are_called_preallocation_in_the_log_and_on_the_page():
    messages = preallocating()
    requested, completed = (event.text for event in picture(messages).events)
    (row,) = page_rows(messages)

    assert requested == "action requested: 0.5 CPU → 2 CPU (preallocation); the node has free capacity"
    assert completed.startswith("completed (preallocation)")
    assert (row["text"], row["preallocation"], row["cause"]) == ("CPU 0.5 → 2 (preallocation)", True, "RESTORE")


def test_a_preallocation_that_waits_or_is_refused_is_no_warning():
    action, final = preallocating()
    waiting = final.model_copy(update={"phase": Phase.WAITING, "outcome": None})
    assert attention(picture([*full_of_preallocation(), action, waiting], NOW_MS - 60_000), NOW_MS) == []

    refused = final.model_copy(update={"outcome": ActionOutcome.REJECTED, "reason": Reason.INSUFFICIENT_CPU})
    assert picture([action, refused]).events[-1].level is Level.QUIET
    assert page_rows([action, refused])[0]["level"] is Level.QUIET


def test_an_unreadable_label_is_reported_with_its_remedy():
    labels = own_policy({"piriscale.preallocate": "all"})
    (need,) = attention(picture([*well(NODE), holds("web", 500).model_copy(update={"policy": labels})]))
    assert need.text.endswith(
        """piriscale.preallocate cannot be read: 'all' counts as off; write "true", "false", "cpu" or "memory\""""
    )
