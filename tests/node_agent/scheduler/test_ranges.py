"""The pure laws of a range: who gives, where a limit rests, and what a job borrows."""

import pytest

from components.node_agent.scheduler.meters.bursts import LATELY_S, Bursts
from components.node_agent.scheduler.meters.cpu_meter import Usage
from components.node_agent.scheduler.meters.mean_usage import MEAN_S, MeanUsage
from components.node_agent.scheduler.permit import container_permit
from components.node_agent.scheduler.plan import CPU, MEMORY
from components.node_agent.scheduler.readings import CpuCounters
from components.node_agent.scheduler.rules import cpu_rule, room, targets
from components.node_agent.scheduler.rules.budget import Budget
from components.node_agent.scheduler.rules.cpu_rule import Party
from components.node_agent.scheduler.rules.loans import Job, Part, loans
from components.node_agent.scheduler.rules.room import Holder, Offer
from components.node_agent.scheduler.rules.unused import UnusedTime
from schemas.proposals import BASELINE_RANK, FLOOR_RANK
from tests.node_agent.watcher.node import member_of


def member(name, limit, floor=100, own=None, **fields):
    """Both limits have the same numbers."""
    least = dict.fromkeys((CPU, MEMORY), floor) if floor else {}
    ranges = dict.fromkeys((CPU, MEMORY), own or {})
    return container_permit(member_of(name, {CPU: limit, MEMORY: limit}, least=least, ranges=ranges, **fields))


def budget_of(size, *members, name=MEMORY):
    by_name = {one.name: one for one in members}
    limits = {key: one.range(name).last_seen for key, one in by_name.items()}
    floors = {key: one.range(name).floor or limits[key] for key, one in by_name.items()}
    return Budget(name, by_name, limits, floors, lambda _key: None, size)


def holder(name, limit, keeps, lowest=100, floor=100, **fields):
    return {name: Holder(member(name, limit, floor, **fields), limit, floor or limit, keeps, lowest)}


def givers(offers, holders):
    """The offers that lower a limit further."""
    limits, found = {key: one.limit for key, one in holders.items()}, []
    for key, limit in offers:
        if limit < limits[key]:
            limits[key] = limit
            found.append((key, limit))
    return found


# Room.


def test_the_largest_unused_raise_goes_first_and_lenders_follow():
    holders = holder("lender", 100, 40, lowest=20) | holder("small", 300, 250) | holder("large", 400, 50)
    assert givers(room.offers(MEMORY, holders, 50), holders) == [("large", 100), ("small", 250), ("lender", 40)]


@pytest.mark.parametrize("rank", [100, BASELINE_RANK])
def test_preallocated_memory_goes_first_and_the_last_to_get_it_gives_first(rank):
    holders = holder("raised", 900, 50) | holder("high", 400, 50, own={"rest": 400}, priority=90)
    holders |= holder("low", 200, 50, own={"rest": 200})
    assert [key for key, _ in givers(room.offers(MEMORY, holders, rank), holders)] == ["low", "high", "raised"]


@pytest.mark.parametrize(
    ("name", "rank", "in_use", "order"),
    [
        (CPU, BASELINE_RANK, True, ["job", "service", "high"]),
        (CPU, BASELINE_RANK, False, []),
        (CPU, 100, True, []),
        (MEMORY, FLOOR_RANK, True, []),
    ],
)
def test_only_cpu_is_taken_while_in_use_and_only_for_a_baseline(name, rank, in_use, order):
    holders = holder("high", 500, 500, priority=90) | holder("service", 500, 500, cpu_role="service")
    holders |= holder("job", 500, 500, cpu_role="job")
    assert givers(room.offers(name, holders, rank, in_use=in_use), holders) == [(key, 100) for key in order]


def test_a_container_that_keeps_its_raise_gives_last():
    holders = holder("paused", 900, 50, floor=None) | holder("busy", 500, 500)
    assert givers(room.offers(CPU, holders, FLOOR_RANK), holders) == [("busy", 100), ("paused", 100)]


@pytest.mark.parametrize(
    ("rank", "size", "lowest"),
    [(49, 200, None), (50, 200, 20), (BASELINE_RANK, 199, None), (FLOOR_RANK, 199, None)],
)
def test_a_lender_lends_from_its_rank_on_and_while_the_floors_fit(rank, size, lowest):
    lender = member("lender", 100, own={"lowest": 20, "lowest_for": 50})
    assert room.lowest_for(lender, MEMORY, rank, budget_of(size, lender, member("app", 100))) == lowest


@pytest.mark.parametrize(
    ("size", "more", "own", "limit"),
    [
        (1100, 300, {}, 700),
        (1100, 1, {}, 900),
        (1100, 1, {"rest": 1000}, 950),
        (1100, 900, {}, 400),
        (1400, 300, {}, None),
    ],
)
def test_a_neighbour_gives_what_is_lacking_in_a_worthwhile_step_within_its_offer(size, more, own, limit):
    budget = budget_of(size, member("app", 100), member("other", 1000, own=own))
    assert room.limit_after_giving(budget, "app", more, Offer("other", 400)) == limit


def test_a_neighbour_outside_a_full_pod_gives_nothing():
    pod = {"parents": {"pod": {MEMORY: 200}}}
    budget = budget_of(1200, member("app", 100, **pod), member("sidecar", 100, **pod), member("other", 1000))
    assert room.limit_after_giving(budget, "app", 50, Offer("other", 100)) is None


@pytest.mark.parametrize(("size", "most"), [(400, None), (350, 250)])
def test_a_raise_that_no_longer_fits_its_pod_has_a_lower_limit_that_does(size, most):
    pod = {"parents": {"pod": {MEMORY: size}}}
    assert (
        room.limit_that_fits_inside(budget_of(1000, member("app", 300, **pod), member("other", 100, **pod)), "app")
        == most
    )


@pytest.mark.parametrize(("between", "most"), [(700, 700), (300, 500), (None, None)])
def test_a_raise_in_a_set_goes_back_to_the_highest_limit_that_has_fitted_for_a_while(between, most):
    lasting = room.OverdrawnSets()
    readings = ((0, 500), (0.5, between), (room.OVERDRAWN_S, 400))
    assert [lasting.lasting_limit("app", fits, now) for now, fits in readings] == [None, None, most]


def test_a_job_that_may_no_longer_borrow_counts_with_its_floor():
    jobs = member("ended", 900, most_borrowed=900), member("job", 900, most_borrowed=900, counts_up_to={CPU: 100})
    assert [room.ended_loans(budget_of(1000, *jobs, name=name)) for name in (CPU, MEMORY)] == [{"ended": 100}, {}]


# Rest.


@pytest.mark.parametrize(
    ("own", "busiest", "lower"),
    [
        ({}, 320, 400),
        ({}, 321, None),
        ({"rest": 600}, 0, 600),
        ({"rest": 390}, 0, 390),
        ({"peak": 800}, 0, None),
    ],
)
def test_a_cpu_raise_is_halved_towards_its_rest_when_that_has_sufficed(own, busiest, lower):
    slow, app = targets.SlowReturn(UnusedTime(0)), member("app", 800, own=own | {"restore_after_s": 60})
    assert [slow.step_back(app, 800, busiest, now) for now in (0, 59, 60)] == [None, None, lower]


@pytest.mark.parametrize(("busiest", "lower"), [(0, 400), (500, None)])
def test_when_a_peak_expires_the_whole_step_must_have_sufficed(busiest, lower):
    slow = targets.SlowReturn(UnusedTime(0))
    with_peak = member("app", 800, own={"restore_after_s": 60, "peak": 700})
    slow.step_back(with_peak, 800, 0, 0)
    slow.step_back(with_peak, 800, busiest, 30)
    assert slow.step_back(member("app", 800, own={"restore_after_s": 60}), 800, 0, 60) == lower


def test_each_step_back_takes_its_own_time():
    slow, app = targets.SlowReturn(UnusedTime(0)), member("app", 800, own={"restore_after_s": 60})
    readings = ((800, 0), (800, 60), (400, 61), (400, 120), (400, 121))
    assert [slow.step_back(app, limit, 0, now) for limit, now in readings] == [None, 400, None, None, 200]


@pytest.mark.parametrize(
    ("readings", "lower"),
    [
        pytest.param([(800, 0, 0), (800, 0, 20)], 400, id="it goes on from the time of earlier runs"),
        pytest.param([(800, 0, 0), (800, 0, 19)], None, id="that time counts once"),
        pytest.param([(300, 0, 0), (800, 0, 1), (800, 0, 21)], 400, id="the raise may come back in steps"),
        pytest.param([(800, 500, 0), (800, 0, 20)], None, id="a use before the first review ends it"),
        pytest.param([(800, 0, 0), (800, 500, 3), (800, 0, 62)], None, id="so does a later one"),
        pytest.param([(900, 0, 0), (900, 0, 20)], None, id="it does not count for another limit"),
        pytest.param([(800, 0, 0), (400, 0, 1), (800, 0, 2), (800, 0, 22)], None, id="nor for a new raise"),
    ],
)
def test_a_raise_that_earlier_runs_have_not_used_for_40_of_60_s(readings, lower):
    slow = targets.SlowReturn(UnusedTime(0))
    app = member("app", 800, own={"restore_after_s": 60, "unused_s": 40, "unused_limit": 800})
    assert [slow.step_back(app, limit, busiest, now) for limit, busiest, now in readings][-1] == lower


@pytest.mark.parametrize(
    ("own", "used_each_s", "stated"),
    [
        pytest.param({}, 9999, [4, 8, 16, 32, 64, 128, 256, 512, 812, 1112], id="an idle raise"),
        pytest.param({}, 3, [], id="a raise that is in use"),
        pytest.param({"rest": 800}, 9999, [], id="a limit at its target"),
        pytest.param({"restore_after_s": 20, "peak": 800}, 9999, [4, 8, 16, 20], id="a raise that its peaks keep"),
    ],
)
def test_the_unused_time_is_stated_seldom(own, used_each_s, stated):
    unused = UnusedTime(0)
    slow, app = targets.SlowReturn(unused), member("app", 800, own={"restore_after_s": 3600} | own)
    seen = set()
    for now in range(1200):
        slow.step_back(app, 800, 0 if now % used_each_s else 800, now)
        seen.add(unused.stated_s(app.cpu, 800))
    assert sorted(seen - {None}) == stated


def test_an_early_return_waits_longer_after_each_relapse_until_that_is_forgotten():
    early, waits = targets.EarlyReturn(), []
    for now in range(6):
        waits.append(early.after_s(now))
        early.returned(now)
        early.raised()
        early.raised()
    assert waits == [0.5, 2, 8, 32, 128, 128]
    assert early.after_s(6 + targets.RELAPSES_KEPT_S) == 0.5


def test_lenders_get_their_rest_first_and_the_others_by_priority_and_name():
    wants = {"own": {"rest": 200}}
    members = [member("b", 100, **wants), member("a", 100, **wants), member("high", 100, priority=90, **wants)]
    members += [member("lender", 50, priority=0, **wants), member("full", 200, **wants), member("plain", 100)]
    assert targets.below_target(budget_of(1000, *members)) == ["lender", "high", "a", "b"]


@pytest.mark.parametrize(
    ("limit", "own", "offered"),
    [(100, {}, {"later"}), (100, {"peak": 300}, set()), (50, {}, {"earlier", "later", "raised"})],
)
def test_a_rest_takes_later_preallocation_and_only_a_lender_takes_raises(limit, own, offered):
    holders = holder("earlier", 400, 160, own={"rest": 400}, priority=90) | holder("raised", 400, 160)
    holders |= holder("later", 400, 160, own={"rest": 400})
    budget = budget_of(
        1300, member("app", limit, own={"rest": 300} | own), *(one.member for one in holders.values())
    )
    assert dict(targets.offers(budget, "app", holders)) == dict.fromkeys(offered, 200)


def test_a_rest_stays_below_the_limit_of_its_pod():
    app = member("app", 100, own={"rest": 500}, parents={"pod": {MEMORY: 300}})
    assert [targets.target_of(budget_of(1000, app, name=name), "app") for name in (MEMORY, CPU)] == [299, 500]


@pytest.mark.parametrize(
    ("after", "goal", "is_worth"), [(105, 105, True), (105, 200, False), (111, 200, True), (100, 100, False)]
)
def test_a_small_raise_is_worth_an_action_only_if_it_reaches_the_rest(after, goal, is_worth):
    assert targets.is_worth(100, after, goal) == is_worth


def test_a_rest_that_comes_first_displaces_nobody():
    wants = {"own": {"rest": 300}}
    members = member("app", 100, **wants), member("first", 300, priority=90, **wants), member("raised", 300)
    assert list(targets.displacing(budget_of(700, *members), "app")) == ["raised"]


# Loans.


def job(limit=100, priority=0, most=4000, used=None):
    return Job(priority, limit, 100, most, limit if used is None else used, is_held_back=used is None)


@pytest.mark.parametrize(
    ("jobs", "limits"),
    [
        ({"a": job(), "b": job()}, {"a": 1500, "b": 1500}),
        ({"a": job(), "b": job(priority=1)}, {"b": 2900}),
        ({"a": job(most=500), "b": job()}, {"a": 500, "b": 2500}),
        ({"a": job(1000, used=200), "b": job()}, {"b": 2780}),
    ],
    ids=["equals", "priority", "maximum", "unused"],
)
def test_jobs_share_the_idle_cpu(jobs, limits):
    assert loans(jobs, [Part(4000, 1000, list(jobs))]) == limits


@pytest.mark.parametrize(
    ("of_others", "limit"), [(1800, 2200), (1801, None), (2199, None), (2200, 1800), (5000, 100)]
)
def test_a_loan_follows_only_a_change_that_matters_and_never_goes_below_the_floor(of_others, limit):
    assert loans({"job": job(2000)}, [Part(4000, of_others, ["job"])]).get("job") == limit


def test_what_a_pinned_job_cannot_use_goes_to_the_others():
    parts = [Part(1000, 400, ["pinned"]), Part(4000, 400, ["pinned", "free"])]
    assert loans({"pinned": job(), "free": job()}, parts) == {"pinned": 600, "free": 3000}


def measured(*loads):
    usage, used_us = MeanUsage(), 0
    for now, load in enumerate((0, *loads)):
        used_us += 1000 * load
        usage.add({"app": CpuCounters(used_us, 250_000 * now)}, now)
    return usage


def test_the_mean_usage_is_a_plain_mean_at_first():
    usage = measured(100, 200, 600)
    assert (usage.mean["app"], usage.newest["app"], usage.throttled["app"]) == pytest.approx((300, 600, 0.25))
    assert [usage.is_due(now) for now in (3.5, 4)] == [False, True]


def test_a_short_peak_hardly_moves_the_mean_usage_and_old_usage_fades():
    assert measured(*[100] * 60, 2100).mean["app"] == pytest.approx(200)
    assert measured(*[2100] * 60, *[100] * 100).mean["app"] == pytest.approx(100, abs=15)


def test_the_mean_usage_begins_anew_after_a_gap():
    usage = measured(1000)
    usage.add({"app": CpuCounters(10**6, 0)}, 2 + MEAN_S)
    assert (usage.mean, usage.newest) == ({}, {})
    usage.add({"app": CpuCounters(1_100_000, 0)}, 3 + MEAN_S)
    assert usage.mean == {"app": 100}


def test_a_restart_shows_no_negative_usage_and_a_removed_container_is_forgotten():
    usage = measured(1000)
    usage.add({"app": CpuCounters(0, 0), "new": CpuCounters(10**9, 0)}, 2)
    assert usage.newest == {"app": 0}
    usage.add({}, 3)
    assert usage.mean == {}


# Jobs, lenders and events in the CPU law.


def using(mean, lately=0):
    return Usage(mean, mean, mean, has_only_bursts=False, was_throttled=False, busiest_lately=lately)


def kept_by(other, role="service", *, has_queue=True, by_action=False, need=2000):
    """The limit that a neighbour keeps on a full node, against a container that has 200m."""
    taker = Party(200, 200, 50, role, by_action=by_action)
    short = cpu_rule.shortage_of_need(200, need, "QUEUE" if has_queue else None)._replace(usage=need)
    found = cpu_rule.transfer(
        taker, short, need, {"other": other}, lambda lowered: 200 + other.limit - lowered.get("other", other.limit)
    )
    return found.lowered.get("other", other.limit)


@pytest.mark.parametrize(
    ("priority", "peak", "lately", "kept"),
    [(50, 0, 0, 550), (50, 700, 0, 700), (50, 0, 800, 800), (49, 700, 800, 550)],
)
def test_against_a_job_a_service_keeps_slack_and_from_its_priority_on_its_peaks(priority, peak, lately, kept):
    service = Party(1000, 100, priority, "service", using(400, lately), peak=peak)
    assert kept_by(service, "job", has_queue=False) == kept


@pytest.mark.parametrize(("priority", "kept"), [(50, 800), (49, 550)])
def test_against_the_bursts_of_an_event_a_service_keeps_more(priority, kept):
    service = Party(1000, 100, priority, "service", using(400))
    assert kept_by(service, has_queue=False, by_action=True) == kept


@pytest.mark.parametrize(
    ("usage", "lowest", "kept"),
    [(using(400), 100, 500), (using(0), 100, 100), (None, 100, 1000), (using(0), None, 1000)],
)
def test_a_lender_gives_only_the_unused_part_of_its_baseline(usage, lowest, kept):
    assert kept_by(Party(1000, 1000, 50, "service", usage, lowest=lowest)) == kept


@pytest.mark.parametrize(
    ("has_queue", "by_action", "kept"), [(True, True, 600), (True, False, 980), (False, True, 1000)]
)
def test_equals_share_in_one_step_if_that_takes_an_action_but_only_for_a_queue(has_queue, by_action, kept):
    assert kept_by(Party(1000, 200, 50, "service"), has_queue=has_queue, by_action=by_action) == kept


def test_the_busiest_period_counts_as_recent_for_one_slot_or_two():
    bursts = Bursts()
    bursts.add_period(900, 0)
    bursts.add_period(100, LATELY_S)
    assert [bursts.busiest_lately(slot * LATELY_S) for slot in (1, 2, 3)] == [900, 100, 0]
