"""What `why` says of a raised container that is checkpointed, where Podman has not stored the raise."""

from dataclasses import replace

import pytest

from components.cli.commands.why import answer
from components.node_agent.podman.api.containers import from_inspect
from components.node_agent.runtime import ContainerState
from components.signals.memory_peaks import MemoryPeak
from schemas.limits import Limits
from tests.history.test_rescues import seen
from tests.integration.test_instant import SmallNode
from tests.integration.vehicle import NODE

SAVED = "the raise saved it"


def why_after_its_end(*, is_checkpointed=True, stored_mib=64, peak_ended_before_s=1):
    car = SmallNode()
    car.serve("app")
    assert car.peak("app", 90)
    car.wait(1)
    ended_at = car.now.epoch_ms
    member = car.runtime._named("app")
    member.container = replace(
        member.container,
        state=ContainerState.STOPPED,
        ended_at=ended_at,
        is_checkpointed=is_checkpointed,
        starts_with=Limits(memory_limit=stored_mib),
    )
    del car.needs["app"]
    car.changed()
    car.wait(1)
    since = ended_at - 10_000 - 1000 * peak_ended_before_s
    peak = MemoryPeak(
        peak_id="peak", node=NODE, workload_id="app", since=since, baseline=64, highest=90, lasted_ms=10_000
    )
    return answer((NODE, "app"), seen(car), None, peak=peak).document()


def test_a_checkpoint_above_the_created_limit_is_named_as_the_cause_and_no_rescue_is_claimed():
    said = why_after_its_end()
    text = " ".join(said["text"])
    assert "it used up to 90 MiB, but Podman has not stored the raise, and restores it with 64 MiB" in text
    assert (said["cause"], said["remedy"]["paste"]) == ("MEMORY_LIMIT", "podman start app")
    assert "--memory=128m" in text
    assert SAVED not in text and "raised in time" not in text


def test_a_checkpoint_long_after_the_peak_gets_only_a_note():
    text = " ".join(why_after_its_end(peak_ended_before_s=60)["text"])
    assert SAVED in text and "Podman restores it with 64 MiB instead of 128 MiB" in text


@pytest.mark.parametrize("end", [{"is_checkpointed": False}, {"stored_mib": 128}], ids=["stopped", "raise stored"])
def test_an_end_that_loses_nothing_leaves_the_rescue_as_it_is(end):
    text = " ".join(why_after_its_end(**end)["text"])
    assert SAVED in text and "checkpoint" not in text


@pytest.mark.parametrize(("status", "expected"), [("exited", True), ("running", False)])
def test_only_a_container_that_has_ended_counts_as_checkpointed(status, expected):
    body = {"Id": "1" * 64, "Name": "app", "State": {"Status": status, "Checkpointed": True}}
    assert from_inspect(body).is_checkpointed is expected
