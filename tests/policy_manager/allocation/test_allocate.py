"""Properties of the allocator, for any node."""

from dataclasses import replace
from itertools import pairwise

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from components.policy_manager.allocation.allocate import Claim, allocate

LEVEL = st.integers(0, 3000)
CLAIM = st.builds(
    Claim,
    name=st.sampled_from("abcdef"),
    priority=st.sampled_from([0, 50, 100]),
    floor=st.integers(1, 500),
    baseline=st.integers(0, 700),
    kept=st.just(0) | LEVEL,
    need=LEVEL,
    busy=LEVEL,
    use=LEVEL,
    search=st.just(0) | LEVEL,
    peak=LEVEL,
    service=st.booleans(),
    idle=st.integers(0, 700),
    spare=LEVEL,
)
NODE = {
    "capacity": st.integers(0, 8000),
    "claims": st.lists(CLAIM, min_size=1, unique_by=lambda one: one.name),
    "waiting": st.lists(st.integers(1, 2000), max_size=2),
}
seeded = settings(derandomize=True, max_examples=300)


def most(claim):
    return max(
        claim.floor,
        claim.baseline,
        claim.kept,
        claim.use,
        claim.search,
        claim.need,
        claim.peak,
        claim.idle,
        claim.spare,
    )


@seeded
@given(**NODE)
def test_never_above_capacity_never_below_a_floor_never_more_than_asked(capacity, claims, waiting):
    shares = allocate(capacity, claims, waiting)
    assert sum(shares.values()) <= max(capacity, sum(one.floor for one in claims))
    assert all(one.floor <= shares[one.name] <= most(one) for one in claims)


@pytest.mark.thorough
@seeded
@given(capacity=NODE["capacity"], claims=NODE["claims"])
def test_no_capacity_stays_free_while_somebody_lacks_it(capacity, claims):
    assert sum(allocate(capacity, claims).values()) >= min(capacity, sum(map(most, claims)))


@pytest.mark.thorough
@seeded
@given(**NODE, order=st.randoms())
def test_the_order_of_workloads_does_not_matter(capacity, claims, waiting, order):
    assert allocate(capacity, order.sample(claims, len(claims)), waiting) == allocate(capacity, claims, waiting)


@pytest.mark.thorough
@seeded
@given(**NODE, more=st.integers(1, 100))
def test_a_higher_priority_never_gets_less_for_it(capacity, claims, waiting, more):
    """Only the search of an equal makes a service ask for `busy`, so that level does depend on its priority."""
    first, *others = claims
    first = replace(first, busy=0)
    raised = replace(first, priority=first.priority + more)
    before, after = (allocate(capacity, [one, *others], waiting)[first.name] for one in (first, raised))
    assert after >= before


def test_equals_share_max_min_fairly():
    claims = [
        Claim(name=name, priority=50, floor=100, need=need)
        for name, need in {"a": 200, "b": 900, "c": 2000}.items()
    ]
    assert allocate(1400, claims) == {"a": 200, "b": 600, "c": 600}


def service(name, priority, **levels):
    return Claim(name=name, priority=priority, floor=0, service=True, **levels)


def test_headroom_yields_to_any_service_and_only_to_a_job_of_a_higher_priority():
    ready = service("ready", 50, use=100, peak=800)
    assert allocate(1000, [ready, service("other", 0, search=1000)])["ready"] == 100
    for priority, keeps in ((0, 800), (50, 800), (51, 300)):
        assert allocate(1000, [ready, Claim(name="job", priority=priority, floor=0, need=700)])["ready"] == keeps


def test_a_job_between_two_services_leaves_the_headroom_of_the_first_to_the_second():
    job = Claim(name="job", priority=70, floor=0, need=1000)
    claims = [service("first", 100, use=100, peak=600), job, service("second", 50, use=300)]
    assert allocate(1000, claims) == {"first": 300, "job": 400, "second": 300}


def test_a_search_takes_all_headroom_before_any_use():
    claims = [service("first", 100, use=200, search=2000), service("second", 0, use=300, peak=900)]
    assert allocate(1000, claims) == {"first": 700, "second": 300}


@pytest.mark.parametrize(("priority", "gets"), [(49, 940), (50, 800), (51, 940)])
def test_a_search_takes_only_an_equal_share_from_a_busy_equal(priority, gets):
    busy = service("busy", 50, use=660, busy=1200, need=825, spare=1000)
    claims = [service("searches", priority, use=715, search=1560), busy]
    assert allocate(1600, claims) == {"searches": gets, "busy": 1600 - gets}


def test_the_parts_of_headroom_do_not_follow_the_use():
    for use in (50, 400):
        claims = [service("a", 100, use=use, peak=900), service("b", 0, use=100, peak=900)]
        assert allocate(1000, claims) == {"a": 500, "b": 500}


def test_nobody_lends_for_headroom():
    lender = Claim(name="lender", priority=0, floor=50, idle=500)
    assert allocate(1000, [lender, service("ready", 100, use=100, peak=900)])["lender"] == 500


def test_the_order_of_ranks():
    claims = [
        Claim(name="spare", priority=100, floor=0, spare=100),
        Claim(name="less important", priority=0, floor=0, need=100, service=True),
        Claim(name="idle lender", priority=50, floor=0, idle=100),
        Claim(name="busy", priority=50, floor=0, need=100),
        Claim(name="urgent", priority=50, floor=0, need=100, service=True),
        Claim(name="not reclaimed", priority=0, floor=0, kept=100),
        Claim(name="awake lender", priority=0, floor=0, baseline=100),
    ]
    served = [{name for name, share in allocate(100 * n, claims, [100]).items() if share} for n in range(9)]
    newly = [", ".join(after - before) for before, after in pairwise(served)]
    assert newly == [
        "awake lender",
        "not reclaimed",
        "",
        "urgent",
        "busy",
        "idle lender",
        "less important",
        "spare",
    ]


def test_no_service_keeps_its_margin_while_another_loses_what_it_uses():
    def watched(name, used, priority):
        use = round(used * 1.1)
        return replace(service(name, priority, watched=True, use=use, bare_use=used, spare=use), floor=500)

    assert allocate(2800, [watched("large", 1750, 50), watched("small", 1000, 100)]) == {
        "large": 1750,
        "small": 1050,
    }


def watched_at_their_spare(claims, **levels):
    """Services whose present limit is their `spare`."""
    return [
        replace(one, service=True, watched=True, floor=0, baseline=0, kept=0, idle=0, **levels) for one in claims
    ]


@pytest.mark.thorough
@seeded
@given(claims=NODE["claims"], free=LEVEL)
def test_without_a_raise_no_watched_service_is_lowered_for_another(claims, free):
    claims = watched_at_their_spare(claims, search=0)
    shares = allocate(sum(one.spare for one in claims) + free, claims)
    assert all(shares[one.name] >= one.spare for one in claims)


@pytest.mark.thorough
@seeded
@given(claims=NODE["claims"])
def test_at_any_priority_the_raise_of_a_watched_service_takes_only_unused_cpu(claims):
    claims = watched_at_their_spare(claims)
    shares = allocate(sum(one.spare for one in claims), claims)
    assert all(shares[one.name] >= min(one.spare, max(one.use, one.need)) for one in claims)
