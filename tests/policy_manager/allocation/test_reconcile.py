"""Which differences between share and limit become actions."""

import pytest

from components.policy_manager.allocation.reconcile import reconcile
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import CPU_LIMIT, Account, Record, Search
from components.policy_manager.inputs.reported import Reported
from components.policy_manager.inputs.workload import Workload
from schemas.enums import CauseType, SyncState
from schemas.instant import InstantBounds
from schemas.limits import Amount, Limits
from schemas.resources import NodeCapacity, ResourceState
from schemas.scaling import ScalingAction

NOW = 100.0


def workload(name, limit, need, *, service=True, instant_at=None, **fields):
    limits = Limits(cpu_limit=limit)
    state = ResourceState(
        node="n", workload_id=name, desired=limits, actual=limits, sync_state=SyncState.SYNCHRONIZED, since=1
    )
    account = Account(baseline=200, given=limit, need=need, cause=CauseType.PERF, instant_at=instant_at)
    record = Record(accounts={CPU_LIMIT: account}, **fields)
    facts = Facts(name=name, now=NOW, serves=service, limits=limits.numbers, record=record)
    return Workload("n", name, record=record, reported=Reported(state, NOW)), facts


def moves(*workloads, **fields):
    capacity = NodeCapacity(
        node="n", total=Amount(cpu=2000), allocated=Amount(), reserved=Amount(), available=Amount()
    )
    node = Node("n", {one.name: one for one, _ in workloads}, capacity, **fields)
    plans = reconcile(node, dict(workloads), NOW)
    return {plan.facts.name: plan.moves[CPU_LIMIT].limit for plan in plans if plan.moves}


@pytest.mark.parametrize(("ago_s", "expected"), [(0.2, {"late": 800}), (30, {"late": 800, "calm": 700})])
def test_headroom_waits_while_a_search_moves(ago_s, expected):
    late = workload("late", 400, 800, search=Search(from_limit=200, peak_need=0), searched_at=NOW - ago_s)
    assert moves(late, workload("calm", 400, 700)) == expected


@pytest.mark.parametrize(("ago_s", "expected"), [(0.1, {}), (1, {"idle": 1000})])
def test_an_instant_raise_that_is_known_before_the_decrease_that_paid_for_it_lowers_nobody(ago_s, expected):
    raised = workload("raised", 1000, 1000, instant_at=NOW - ago_s)
    assert moves(raised, workload("idle", 1600, 1600)) == expected


@pytest.mark.parametrize(("donor_has", "is_lowered"), [(1000, False), (1600, True)])
def test_a_raise_stays_if_the_watcher_took_it_from_a_donor_whose_action_is_still_open(donor_has, is_lowered):
    donor, facts = workload("donor", 1600, 1600)
    donor.reported = Reported(donor.reported.state.model_copy(update={"actual": Limits(cpu_limit=donor_has)}), NOW)
    limits = {"current": Limits(cpu_limit=1600), "target": Limits(cpu_limit=1500)}
    donor.actions["a"] = ScalingAction(action_id="a", node="n", workload_id="donor", **limits)
    raised = workload("raised", 1000, 1000, instant_at=NOW - 2)
    permitted = {"raised": InstantBounds(workload_id="raised", runtime_id="r", most=Limits(cpu_limit=2000))}
    assert bool(moves(raised, (donor, facts), instant=permitted)) == is_lowered


@pytest.mark.parametrize("target", [800, 420], ids=["a large one", "one within the deadband"])
def test_a_raise_that_waits_is_paid_for_even_if_its_need_has_gone(target):
    app = workload("app", 400, 400)
    app[0].actions["a"] = ScalingAction(
        action_id="a",
        node="n",
        workload_id="app",
        current=Limits(cpu_limit=400),
        target=Limits(cpu_limit=target),
        keeps_room=True,
    )
    assert moves(app, workload("job", 1600, 1600, service=False))["job"] == 2000 - target


@pytest.mark.parametrize(("instant", "waits_for"), [(None, 800), (400, 800), (500, 0)])
def test_nobody_pays_for_a_waiting_raise_that_an_instant_one_has_overtaken(instant, waits_for):
    app, _ = workload("app", instant or 400, 400)
    app.reported = Reported(app.reported.state.model_copy(update={"instant": Limits(cpu_limit=instant)}), NOW)
    limits = {"current": Limits(cpu_limit=400), "target": Limits(cpu_limit=800)}
    app.actions["a"] = ScalingAction(action_id="a", node="n", workload_id="app", keeps_room=True, **limits)
    assert app.waits_for(CPU_LIMIT) == waits_for
