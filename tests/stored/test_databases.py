"""The ledger, the journals, the history and the file behind `recommend` keep their content."""

import pytest

from components.history.recording.missed import ROLES
from schemas.codec import Cleared
from schemas.messages.performance import PerfDegraded, PerfOutcome
from schemas.messages.scaling import ScalingAction, ScalingStatus, VehicleMode
from tests.fixtures.driver import of_type
from tests.stored import story
from tests.stored.conftest import numbers, since
from tests.stored.record import QUESTIONS
from tests.stored.story import NODE
from tests.stored.whole import losses, plain, without

OF_THE_NODE = ("node/", "component/node_agent/")
STATES = f"resources/state/{NODE}/"
before_and_after_migration = pytest.mark.parametrize("migrated", [False, True], ids=["as stored", "migrated"])


def by_key(rows, key):
    return {one[key]: one for one in rows}


def policy_manager(stored):
    """It hears no pause, mode or demand, so it knows them only from its journal."""
    driver = stored.start("policy_manager", hearing=(*OF_THE_NODE, "resources/"))
    driver.advance(3, run=True)
    return driver


def miss_threshold(driver, workload, event_id):
    indicators = [{"metric": "latency_ms", "value": story.SLOW_MS, "threshold": 300}]
    event = {"event_id": event_id, "episode_id": event_id, "node": NODE, "workload_id": workload}
    driver.deliver(PerfDegraded(**event, indicators=indicators))
    return driver.only(PerfOutcome)


@since("0.0.0")
def test_the_ledger_keeps_desired_limits_generations_and_baselines(stored):
    driver = stored.start("resource_manager", hearing=OF_THE_NODE)
    now = {topic.removeprefix(STATES): plain(one) for topic, one in driver.retained.items()}
    for name, then in stored.bodies(STATES).items():
        kept = {key: then.get(key) for key in ("desired", "generation", "baselines")}
        assert losses(kept, now[name]) == [], name
    assert losses(story.BY_HAND, now["manual"]["desired"]) == []
    assert losses(story.INTERRUPTED, now["writing"]["desired"]) == []
    assert now["late"]["desired"]["cpu_limit"] > story.LATE_CPU


@since("0.0.0")
@pytest.mark.parametrize(("action_id", "target"), [("by-hand", story.BY_HAND), ("too-much", story.TOO_MUCH)])
def test_a_repeated_action_gets_the_final_status_that_it_had(stored, action_id, target):
    driver = stored.start("action_controller")
    driver.deliver_json("scaling/action", action_id=action_id, node=NODE, workload_id="manual", target=target)
    then = by_key(stored.answers["history"]["actions"], "action_id")[action_id]
    assert then["outcome"] == {"by-hand": "COMPLETED", "too-much": "REJECTED"}[action_id]
    stamp = ("id", "ts", "source")  # each sending gets a new one
    assert losses(without(then, "at_ms", "before", *stamp), plain(driver.only(ScalingStatus))) == []


@since("0.0.0")
def test_an_open_action_goes_on(stored):
    driver = stored.start("action_controller", hearing=OF_THE_NODE)
    driver.advance(1)
    (request, *_) = (one for one in driver.published if getattr(one, "action_id", None) == "interrupted")
    assert (request.workload_id, request.target.by_name) == ("writing", story.INTERRUPTED)


@since("0.0.0")
def test_a_raise_does_not_become_the_baseline(stored):
    demand = policy_manager(stored).retained[f"scaling/demand/{NODE}/late"]
    assert demand.baseline.cpu_limit == story.LATE_CPU


@since("0.0.0")
def test_a_pause_holds_for_its_workload_only(stored):
    driver = policy_manager(stored)
    assert miss_threshold(driver, "paused", "new").reason == "PAUSED"
    assert miss_threshold(driver, "killed", "other").reason != "PAUSED"


@since("0.0.0")
def test_a_repeated_event_gets_the_outcome_that_it_had(stored):
    driver = policy_manager(stored)
    then = next(one for one in stored.answers["history"]["decisions"] if one["outcome"] == "COMPLETED")
    outcome = miss_threshold(driver, then["workload_id"], then["event_id"])
    assert (outcome.outcome, outcome.action_id) == ("COMPLETED", then["action_id"])


@since("0.1.0")
def test_the_mode_holds_and_the_baseline_returns_at_its_end(stored):
    driver = policy_manager(stored)

    def targets():
        actions = of_type(driver.published, ScalingAction)
        return [one.target.cpu_limit for one in actions if one.workload_id == "media"]

    assert driver.retained[f"scaling/demand/{NODE}/media"].given.cpu_limit == story.PARKED_CPU
    assert targets() == []
    driver.deliver(Cleared(VehicleMode, {}))
    driver.advance(3, run=True)
    assert targets()[:1] == [story.CREATED["cpu_limit"]]


@since("0.0.0")
@before_and_after_migration
def test_history_lists_each_action_decision_and_kill(stored, migrated):
    if migrated:
        stored.migrate()
        for role in ROLES:  # the history has all of it now
            (stored.folder / f"{role}.sqlite3").unlink()
    then, now = stored.answers["history"], stored.ask(*QUESTIONS["history"])
    for part, key in (("actions", "action_id"), ("decisions", "event_id")):
        assert then[part]
        listed, found = by_key(then[part], key), by_key(now[part], key)
        if "too-much" in listed and numbers(stored.version) < numbers("0.10.0"):
            listed["too-much"].pop("before", None)  # it was not stored, but guessed from the action before it
        # Earlier releases printed the journal's copy of an entry: without the message's id, and a moment earlier.
        assert losses(without(listed, "id", "at_ms"), found) == []
        assert all(0 <= found[name]["at_ms"] - one["at_ms"] < 2000 for name, one in listed.items())
    assert losses(then.get("kills"), now.get("kills")) == []


@since("0.3.0")
@before_and_after_migration
def test_history_has_each_episode_and_memory_peak(stored, migrated):
    if migrated:
        stored.migrate()
    then, now = stored.answers["episodes"], stored.ask(*QUESTIONS["episodes"])
    assert {"late", "paused"} <= {one["workload_id"] for one in then["episodes"]}
    assert losses(by_key(then["episodes"], "episode_id"), by_key(now["episodes"], "episode_id")) == []
    assert losses(then.get("peaks"), now.get("peaks")) == []


@since("0.2.0")
@before_and_after_migration
def test_recommend_keeps_what_was_observed(stored, migrated):
    if migrated:
        stored.migrate()
    then = by_key(stored.answers["recommend"]["workloads"], "workload_id")
    knew_only_fixed_limits = numbers(stored.version) < numbers("0.13.0")
    options = ["--fixed"] if knew_only_fixed_limits else []
    now = by_key(stored.ask("recommend", *options)["workloads"], "workload_id")
    assert by_key(stored.ask("recommend")["workloads"], "workload_id").keys() == now.keys()
    if stored.version == "0.2.0":  # it advised more memory for the same usage
        assert all(now[name]["recommended"].keys() >= then[name]["recommended"].keys() for name in then)
        then = without(then, "recommended")
        del then["writing"]["current"]  # it answered from the broker, which lagged behind its file
    assert losses(without(then, "message"), now) == []
