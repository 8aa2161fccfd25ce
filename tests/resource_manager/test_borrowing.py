"""Only a background job's baseline is allocated, and only while its low weight counts against the others."""

import pytest

from schemas.codec import Cleared
from schemas.enums import Reason
from schemas.limits import Amount, Limits
from schemas.messages.allocation import WorkloadDemand
from schemas.messages.labels import OwnPolicy
from schemas.messages.node import CpuPlace
from schemas.messages.resources import ResourceState
from tests.resource_manager.bench import NODE, container

SLICE = CpuPlace(path="/machine.slice", shares=(1024,))
POD = CpuPlace(path="/machine.slice/pod", shares=(1024, 1024))
ELSEWHERE = CpuPlace(path="/machine.slice2", shares=(1024,))
BACKGROUND = OwnPolicy(workload_class="background")
JOB = {"node": NODE, "workload_id": "cam"}


def nav(cpu=6000, shares=1024, place=SLICE, name="nav", **other):
    limits = Limits(cpu_limit=cpu, memory_limit=64, cpu_shares=shares)
    return container(name, cpu_place=place, **other).model_copy(update={"actual": limits})


def job(cpu=5000, shares=2, place=SLICE, policy=BACKGROUND):
    return nav(cpu, shares, place, "cam", policy=policy)


def plan(baseline=200, given=200):
    own, has = Limits(cpu_limit=baseline), Limits(cpu_limit=given)
    return WorkloadDemand(
        **JOB, id="p", priority=0, baseline=own, demand=has, given=has, extra=Amount(), borrowed=0
    )


@pytest.fixture
def lent(kept):
    """Of 7000m nav has 6000m. The job has 200m of its own, and a limit of 5000m."""
    kept.snapshot(job(200), nav())
    kept.deliver(plan())
    kept.scaled("act-lend-1", cpu_limit=5000)
    return kept


def test_what_a_job_borrows_stays_available_also_after_a_restart_and_a_release(lent):
    assert (lent.capacity().allocated.cpu, lent.state().cpu_baseline) == (6200, 200)
    lent.reopen()
    lent.deliver(Cleared(ResourceState, JOB))
    assert lent.state().desired is None
    assert lent.validate("a-1", "nav", cpu=6801).reason is Reason.INSUFFICIENT_CPU
    assert lent.validate("a-2", "nav", cpu=6800).allowed


@pytest.mark.parametrize(("shares", "is_set_aside"), [(2, False), (1024, True)])
def test_nothing_stays_set_aside_for_a_job_without_a_limit_once_it_borrows(kept, shares, is_set_aside):
    high = OwnPolicy(workload_class="background", priority=90)
    unlimited = job(None, shares, policy=high).model_copy(update={"usage": Amount(cpu=2000)})
    kept.snapshot(unlimited, nav(1000))
    assert kept.capacity().ceiling.cpu < 5000
    kept.deliver(plan(baseline=None, given=None))
    assert (kept.capacity().ceiling.cpu < kept.capacity().allocatable.cpu) == is_set_aside


@pytest.mark.parametrize(
    ("containers", "why"),
    [
        ((job(shares=1024), nav()), "lowest weight is not in force"),
        ((job(policy=None), nav()), "not background"),
        ((job(place=None), nav(place=None)), "its place among the cgroups is not known"),
        ((job(place=POD), nav()), "only inside /machine.slice/pod, and nav runs outside"),
        ((job(), nav(place=ELSEWHERE)), "nav runs outside"),
        ((job(), nav(), nav(None, 1024, ELSEWHERE, "map", policy=OwnPolicy(latency_ms=9))), "map runs outside"),
        ((job(), nav(shares=20)), "only 20 shares"),
        ((job(), nav(place=CpuPlace(path=POD.path, shares=(1024, 2)))), "only 2 shares"),
        ((job(place=SLICE.model_copy(update={"quota": 7000})), nav()), "limit of 7000m CPU"),
    ],
)
def test_a_job_counts_whole_while_it_does_not_yield(lent, containers, why):
    lent.snapshot(*containers)
    assert why in lent.state().not_borrowing and lent.state().cpu_baseline is None
    assert lent.capacity().allocated.cpu >= 11_000
    assert lent.validate("act-lend-2", cpu=5100).reason is Reason.INSUFFICIENT_CPU
    lent.snapshot(job(), nav(), nav(name="map", running=False))
    assert (lent.capacity().allocated.cpu, lent.state().not_borrowing) == (6200, None)


@pytest.mark.parametrize(
    "other", [nav(shares=2, place=POD), nav(None, place=ELSEWHERE), nav(shares=2, policy=BACKGROUND)]
)
def test_another_pod_and_unwatched_unlimited_containers_do_not_prevent_borrowing(lent, other):
    lent.snapshot(job(), other)
    assert lent.state().cpu_baseline == 200


@pytest.mark.parametrize(
    ("place", "why"),
    [
        pytest.param(SLICE, None, id="no pod"),
        pytest.param(POD, None, id="another pod"),
        pytest.param(CpuPlace(path=POD.path, shares=(1024, 20)), "only 20 shares", id="a light pod"),
        pytest.param(ELSEWHERE, "nav runs outside", id="another slice"),
    ],
)
def test_a_job_in_a_pod_of_the_lowest_weight_yields_to_all_in_the_same_slice(lent, place, why):
    lent.snapshot(job(place=CpuPlace(path="/machine.slice/jobs", shares=(1024, 2))), nav(place=place))
    assert (why in lent.state().not_borrowing) if why else lent.state().cpu_baseline == 200


@pytest.mark.parametrize("end", [Cleared(WorkloadDemand, JOB), plan().model_copy(update={"borrowed": None})])
def test_nothing_is_borrowed_unless_policy_manager_plans_it(lent, end):
    lent.deliver(end)
    assert lent.capacity().allocated.cpu == 11_000


def test_a_manual_limit_is_allocated_despite_an_older_plan(lent):
    assert lent.validate("a-1", cpu=1001).reason is Reason.INSUFFICIENT_CPU
    lent.scaled("a-2", cpu_limit=900)
    lent.deliver(plan(200, 5000))
    assert lent.capacity().allocated.cpu == 6900
    lent.scaled("a-3", cpu_limit=300)
    lent.deliver(plan(300, 300))
    assert lent.state().cpu_baseline == 300


def test_more_weight_is_granted_only_with_a_limit_that_fits(lent):
    assert lent.validate("a-1").allowed
    refused = lent.record("a-1", cpu_shares=1024)
    assert refused.reason is Reason.INSUFFICIENT_CPU and "lower its CPU limit" in refused.message
    lent.scaled("a-2", cpu_limit=500, cpu_shares=1024)
    assert (lent.capacity().allocated.cpu, lent.state().cpu_baseline) == (6500, None)


def test_memory_is_never_borrowed(lent):
    assert lent.validate("act-lend-2", memory=15_360).reason is Reason.INSUFFICIENT_MEMORY


@pytest.mark.parametrize(("processors", "borrows"), [("0-3", True), ("0-7", False), (None, False)])
def test_a_container_in_another_slice_prevents_a_loan_only_on_shared_processors(lent, processors, borrows):
    isolated = CpuPlace(path="/rt-isolated", shares=(1024,), processors="4-7")
    lent.snapshot(job(place=SLICE.model_copy(update={"processors": processors})), nav(place=isolated))
    assert (lent.state().cpu_baseline == 200) == borrows
    assert borrows or lent.state().not_borrowing.endswith("and on other processors")
