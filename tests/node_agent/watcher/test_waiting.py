"""The CPU law for a service that waits for processors, and can be late although its limit is high enough."""

from random import Random

import pytest

from components.node_agent.scheduler.meters.cpu_meter import CpuMeter, Usage
from components.node_agent.scheduler.meters.pressure import Pressure
from components.node_agent.scheduler.plan import CPU, MEMORY
from components.node_agent.scheduler.readings import CpuCounters
from components.node_agent.scheduler.rules.cpu_rule import Party, transfer
from components.node_agent.scheduler.writes import Shortage
from tests.node_agent.watcher.node import FakeCgroup, Node

USABLE, LOAN = 7200, 5700


def wide_node():
    node = Node(cpu=USABLE, processors=8)
    node.terms = {"long_waiting_share": 0.25, "usable_cpu": USABLE}
    return node


@pytest.fixture
def node():
    return wide_node()


def serve(node, name, cpu, priority=50, **runs):
    return node.add(name, cpu, runs=runs, cpu_role="service", priority=priority, protected=True)


def lend(node, name="job", loan=LOAN, **fields):
    bounds = {"most": {MEMORY: 256}, "least": {CPU: 500}, "counts_up_to": {CPU: 500}, "most_borrowed": USABLE}
    return node.add_job(name, loan, **bounds | fields)


def changes(node, name):
    return [one for one in node.reports if one["workload_id"] == name]


def play_wide(node, seed=0, **kernel):
    """Two peaks overlap. Returns both services."""
    chance = Random(seed)
    nav = serve(node, "nav", 2000, threads=6, frames_hz=30, load=1000, seed=seed, **kernel)
    media = serve(node, "media", 1000, threads=16, requests_hz=200, load=500, seed=seed, **kernel)
    for seconds, service, load in ((2, nav, 3400), (2, media, 1900), (4, nav, 1000), (2, media, 500)):
        node.run(seconds)
        service.load = load * chance.uniform(0.9, 1.05)
    node.run(1.5)
    return nav, media


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize(("jobs", "idle"), [(1, True), (1, False), (2, True)])
def test_no_service_is_late_beside_background_jobs_and_they_get_the_rest(node, jobs, idle, seed):
    lent = [lend(node, f"job-{number}", LOAN // jobs, idle=idle) for number in range(jobs)]
    nav, media = play_wide(node, seed)
    assert nav.late_s + media.late_s <= 0.5
    assert sum(one.used_us for one in lent) / 11.5e6 >= 1.5
    assert sum(one.limits[CPU] for one in lent) >= 4000
    assert {one.get("for_workload") for one in changes(node, "job-0")} <= {"nav", "media", None}


def test_the_same_holds_without_psi(node):
    job = lend(node, idle=True)
    nav, media = play_wide(node, has_psi=False)
    assert nav.late_s + media.late_s <= 0.5 and job.used_us / 11.5e6 >= 1.5


@pytest.mark.parametrize(("processors", "peak", "gives"), [(8, 2200, True), (32, 2200, True), (8, 1200, False)])
def test_a_job_gives_when_the_capacity_is_full_although_processors_are_idle(processors, peak, gives):
    """The capacity may be a quota around all containers, which would then throttle the service too."""
    node = Node(cpu=3600, processors=processors)
    node.terms = {"long_waiting_share": 0.25, "usable_cpu": 3600}
    loan = 3000 if gives else 1000
    job, nav = (
        lend(node, loan=loan, most_borrowed=loan),
        serve(node, "nav", 1000, threads=4, frames_hz=30, load=500),
    )
    node.run(2)
    nav.load = peak
    for _ in range(8):
        node.run(0.5)
        assert nav.limits[CPU] >= peak and job.limits[CPU] + peak <= 3600
    assert bool(changes(node, "job")) == gives


@pytest.mark.parametrize("processors", [8, 32])
def test_a_loan_returns_in_steps_that_suit_the_capacity_however_many_processors_there_are(processors):
    node = Node(cpu=3600, processors=processors)
    node.terms = {"long_waiting_share": 0.25, "usable_cpu": 3600}
    job = lend(node, loan=3000, most_borrowed=3000)
    nav = serve(node, "nav", 1000, threads=4, frames_hz=30, load=2400)
    node.run(4)
    given, nav.load = job.limits[CPU], 1700
    node.run(5)
    assert given + 500 <= job.limits[CPU] <= 3600 - nav.load


def test_the_weight_alone_does_not_protect_them(node):
    lend(node, least={})
    assert play_wide(node)[0].late_s > 3


def test_what_a_job_gave_comes_back_gradually_and_no_further_than_its_loan(node):
    job = lend(node)
    nav = serve(node, "nav", 4500, threads=6, frames_hz=30, load=3400)
    node.run(3)
    assert job.limits[CPU] < 3200 and not changes(node, "nav")
    nav.load, node.reports = 0, []
    node.run(1.1)
    assert job.limits[CPU] == LOAN
    node.reports, nav.load, nav.frames_hz, nav.threads = [], 3400, 30, 6
    node.run(1)
    nav.load, nav.frames_hz, nav.threads, node.reports = 1800, 0, 2, []
    node.run(25)
    limits = [one["after"][CPU] for one in changes(node, "job")]
    assert limits == sorted(limits) and len(limits) >= 3 and limits[0] < 4800 and limits[-1] == LOAN


def test_a_loan_comes_back_only_up_to_a_lower_maximum(node):
    job = lend(node)
    nav = serve(node, "nav", 6000, threads=6, frames_hz=30, load=4500)
    node.run(2)
    node.members["job"]["most_borrowed"], nav.load = 3000, 0
    node.install()
    node.run(3)
    assert job.limits[CPU] == 3000


@pytest.mark.parametrize(("nav_cpu", "returned"), [(USABLE - 2700, 2700), (USABLE - 3000, LOAN)])
def test_a_raise_that_a_job_gave_comes_back_only_as_far_as_it_fits(node, nav_cpu, returned):
    """Up to 3 CPUs, this job's limit is allocated. Only what is above that is borrowed."""
    job = lend(node, counts_up_to={CPU: 3000})
    nav = serve(node, "nav", 6000, threads=6, frames_hz=30, load=4500)
    node.run(2)
    assert job.limits[CPU] < 2700
    nav.load, nav.limits[CPU] = 0, nav_cpu
    node.run(10)
    assert job.limits[CPU] == returned


def test_a_scope_is_widened_to_the_whole_loan_that_may_come_back(node):
    """Otherwise systemd would write the lowered limit again after the watcher has returned the loan."""
    lend(node)
    serve(node, "nav", 2000)
    assert (node.agent.highest("job").cpu_limit, node.agent.highest("job").memory_limit) == (USABLE, 256)
    assert node.agent.highest("nav").cpu_limit == node.size[CPU]
    assert node.agent.highest("gone").cpu_limit is None


def test_a_service_that_waits_for_its_own_threads_makes_nobody_late_on_a_node_with_room(node):
    web = serve(node, "web", 3000, priority=100, threads=24, frames_hz=30, load=2000)
    low = serve(node, "low", 500, priority=10, threads=4, load=2500)
    node.run(5)
    assert web.pressure_us > 0.15 * 5e6
    assert low.late_s < 0.5 and low.limits[CPU] >= 2750


def test_a_throttled_service_does_not_count_as_waiting(node):
    job = lend(node)
    node.add("hung", 1000, runs={"threads": 2, "load": 2000}, most={MEMORY: 256}, protected=True)
    node.run(3)
    assert job.limits[CPU] >= 5000


def test_a_service_without_any_permit_is_protected_too(node):
    lend(node)
    runs = {"threads": 6, "frames_hz": 30, "load": 3400}
    nav = node.add("nav", 4500, permitted=False, runs=runs, protected=True)
    node.run(5)
    assert nav.late_s <= 0.5


def test_the_usage_of_an_unwatched_neighbour_counts(node):
    job = lend(node)
    node.add("other", 2000, permitted=False, runs={"threads": 2, "load": 1900})
    serve(node, "nav", 4500, threads=6, frames_hz=30, load=3400)
    node.run(3)
    assert job.limits[CPU] < 1300


@pytest.mark.parametrize(("priority", "gives"), [(10, True), (100, False)])
def test_only_lower_priorities_give_for_a_service_that_waits_and_they_learn_why(node, priority, gives):
    others = [serve(node, f"other-{number}", 1500, priority, threads=8, load=4000) for number in range(2)]
    for member in node.members.values():
        member["least"] = {CPU: 200}
    urgent = serve(node, "urgent", 4200, priority=100, threads=8, frames_hz=30, load=3600)
    node.members["urgent"]["least"] = {CPU: 4200}
    node.install()
    refusals = []
    node.run(3, lambda: refusals.extend(node.watcher.take_refusals()))
    assert (sum(one.limits[CPU] for one in others) < 2700) == gives
    assert any(one["bound"] == "PROCESSORS" and "urgent" in one["holders"] for one in refusals) == gives
    if gives:
        urgent.load = 0
        node.run(2)
        assert sum(one.limits[CPU] for one in others) > 2700


def test_an_urgent_service_gets_what_lower_priorities_use_at_once(node):
    for number in range(2):
        serve(node, f"low-{number}", 1000, priority=10, threads=4, frames_hz=30, load=3200)
    urgent = serve(node, "urgent", 1000, priority=100, threads=6, frames_hz=30, load=300, shares=8192)
    node.run(3)
    urgent.load = 3200
    node.run(4)
    assert urgent.late_s <= 1


def test_pressure_is_read_only_while_a_lower_rank_has_cpu_to_give(node, monkeypatch):
    readings = []
    monkeypatch.setattr(FakeCgroup, "waited_us", lambda self, _now: readings.append(self) or 0)
    nav, job = serve(node, "nav", 2000, threads=6, frames_hz=30, load=1000), lend(node, loan=500)
    node.run(2)
    assert not readings
    job.set_limit(CPU, 3000)
    node.run(2)
    assert readings.count(nav) >= 10


def test_a_go_service_gets_what_it_needs_although_it_is_never_throttled(node):
    go = serve(node, "go", 500, go=True, load=3200)
    node.run(3)
    assert go.limits[CPU] >= 3200 and go.threads >= 4


@pytest.mark.parametrize(("load", "is_raised"), [(3300, True), (1700, False)], ids=["peak", "below its limit"])
def test_a_go_service_is_raised_although_waiting_keeps_it_just_below_its_limit(load, is_raised):
    node = wide_node()
    node.add("unlabelled", 0, permitted=False, runs={"threads": 8, "load": 8000, "is_job": True})
    go = serve(node, "go", 2000, go=True, load=load)
    node.run(3)
    assert (go.limits[CPU] > 2000) is is_raised


def test_a_wrong_guess_is_not_repeated_at_once_but_expires(node):
    busy = serve(node, "busy", 2000, threads=2, load=3000)
    node.run(3)
    busy.set_limit(CPU, 2000)
    node.run(50)
    assert [one["after"][CPU] for one in node.reports] == [4000]
    node.run(10)
    assert busy.limits[CPU] == 4000


def test_a_go_service_is_raised_for_its_peak_although_a_burst_was_raised_in_vain(node):
    go = serve(node, "go", 2000, go=True, load=3000)
    node.run(0.5)
    go.load, go.queue_us = 300, 0
    node.run(1)
    assert go.limits[CPU] == 4000
    go.set_limit(CPU, 2000)
    node.run(1.5)
    go.load = 3200
    node.run(0.6)
    assert go.limits[CPU] == 4000


@pytest.mark.parametrize("baseline", [1500, 2000])
def test_a_go_service_is_served_beside_an_unused_raise_as_on_an_empty_node(baseline):
    late_s = []
    for peak in (300, 4000):
        node = wide_node()
        neighbour = serve(node, "neighbour", 1000, threads=6, frames_hz=30, load=peak)
        go = serve(node, "go", baseline, go=True, load=500)
        node.run(3)
        neighbour.load = 300
        node.run(2.3)
        go.load = 3200
        node.run(5)
        late_s.append(go.late_s)
    assert late_s[1] <= late_s[0] + 0.5 and go.limits[CPU] >= 4000


@pytest.mark.parametrize(("load", "limit"), [(0, 4000), (6000, 2000)], ids=["unused", "in use"])
@pytest.mark.parametrize("role", ["service", "job"])
def test_a_guess_gets_an_unused_raise_but_nothing_that_is_in_use(node, role, load, limit):
    bounds = {"least": {CPU: 200}, "most": {MEMORY: 256}, "priority": 0}
    node.add("neighbour", 5200, runs={"threads": 6, "load": load}, cpu_role=role, **bounds)
    busy = serve(node, "busy", 2000, threads=2, load=3000)
    node.run(3)
    assert busy.limits[CPU] == limit


@pytest.mark.parametrize("threads", [1, 2, 4])
def test_threads_with_a_queue_just_below_all_that_they_can_use_get_that(node, threads):
    web = serve(node, "web", 960 * threads, threads=threads, load=990 * threads)
    node.run(2)
    assert web.limits[CPU] >= 1000 * threads and web.late_s == 0


def test_a_middle_priority_is_raised_at_the_cost_of_a_low_one_while_a_high_one_waits(node):
    low = serve(node, "low", 500, priority=10, threads=8, load=6000)
    middle = serve(node, "middle", 300, threads=2)
    serve(node, "high", 4000, priority=100, threads=24, frames_hz=30, load=3000)
    node.run(3)
    middle.load = 900
    node.run(2)
    assert middle.limits[CPU] >= 900 and low.limits[CPU] < 2000


@pytest.mark.parametrize(("host_load", "gives"), [(0.45, True), (0.2, False)], ids=["full", "filled by the job"])
def test_on_two_processors_a_lower_priority_gives_to_a_starved_service_and_gets_it_back_beside_a_job(
    host_load, gives
):
    node = Node(cpu=1800, processors=2)
    node.terms, node.cpu.host_load = {"long_waiting_share": 0.5}, host_load
    node.add_job(cpu=1800, threads=2, permitted=False, counts_up_to={CPU: 200})
    low = serve(node, "low", 100, priority=10, load=700)
    urgent = serve(node, "urgent", 800, priority=100, threads=2)
    node.run(2)
    urgent.load, urgent.processor = 750, 0.3
    node.run(1)
    assert (low.limits[CPU] < 600) == gives
    urgent.load, urgent.queue_us = 0, 0
    node.run(1.5)
    assert low.limits[CPU] >= 700


def small_node():
    node = Node(cpu=1800, processors=2)
    node.terms = {"long_waiting_share": 0.25, "usable_cpu": 1800}
    return node


@pytest.mark.parametrize(("threads", "gives"), [(1, False), (2, True)])
def test_a_job_gives_for_a_raise_only_if_its_weight_does_not_protect_the_service(threads, gives):
    node = small_node()
    job = lend(node, loan=1600, threads=2, least={CPU: 200}, counts_up_to={CPU: 200}, most_borrowed=1600)
    nav = serve(node, "nav", 200, threads=threads, frames_hz=30, load=50)
    node.run(3)
    nav.load = 600
    node.run(1)
    assert nav.limits[CPU] > 600 and nav.late_s <= 0.25
    assert bool(changes(node, "job")) == gives and (job.limits[CPU] < 1600) == gives


@pytest.mark.parametrize(("seconds", "gives"), [(0.4, False), (1.2, True)], ids=["a moment", "lasting"])
def test_a_service_gives_to_a_single_thread_only_if_that_no_longer_gets_to_sleep(seconds, gives):
    node = small_node()
    node.cpu.host_load = 0.4
    low = serve(node, "low", 100, priority=10, load=650)
    nav = serve(node, "nav", 1000, priority=100, load=700)
    node.run(4)
    nav.processor = 0.5
    node.run(seconds)
    assert (low.limits[CPU] < 650) == gives


def single_thread_beside_a_job():
    node = small_node()
    job = lend(node, loan=1600, threads=2, least={CPU: 200}, counts_up_to={CPU: 200}, most_borrowed=1600)
    nav = serve(node, "nav", 1000, load=700)
    node.run(3)
    assert job.limits[CPU] == 1600
    return node, job, nav


def test_a_job_gives_at_once_to_a_single_thread_that_waits_and_falls_behind():
    """Several such services can queue behind each other on one processor, while the job keeps the other."""
    node, job, nav = single_thread_beside_a_job()
    nav.processor = 0.6
    node.run(0.3)
    assert job.limits[CPU] < 1600


def test_what_a_job_gave_for_the_backlog_of_a_single_thread_is_back_within_seconds():
    node, job, nav = single_thread_beside_a_job()
    nav.processor = 0.6
    node.run(0.4)
    assert job.limits[CPU] < 1000
    nav.processor = 1.0
    node.run(6)
    assert job.limits[CPU] >= 1300


@pytest.mark.parametrize(("low_load", "gives"), [(500, False), (750, True)], ids=["with the job", "without it"])
def test_a_service_gives_only_if_the_processors_are_full_without_the_background_jobs(low_load, gives):
    node = small_node()
    node.cpu.host_load = 0.25
    lend(node, loan=200, threads=2, least={CPU: 200}, counts_up_to={CPU: 200}, most_borrowed=200)
    low = serve(node, "low", 100, priority=10, load=low_load)
    high = serve(node, "high", 900, priority=100, threads=2, load=700)
    node.members["high"]["most"] = {MEMORY: 256}
    node.members["job"]["counts_up_to"] = {CPU: 10}
    node.install()
    node.run(4)
    assert low.limits[CPU] > low_load
    high.processor = 0.3
    node.run(1)
    assert (low.limits[CPU] < low_load) == gives


@pytest.mark.parametrize(
    ("usual", "queue_s", "gives"),
    [(800, 0.3, False), (800, 1.5, True), (100, 0.3, True)],
    ids=["a moment near its limit", "a higher load", "a peak that begins"],
)
def test_a_service_near_its_limit_gets_cpu_that_is_in_use_only_if_its_queue_lasts(usual, queue_s, gives):
    node = Node(cpu=1800, processors=8)
    low = serve(node, "low", 100, priority=10, threads=2, load=820)
    high = serve(node, "high", 900, priority=100, threads=2, load=usual)
    node.run(4)
    high.load = 1300
    node.run(queue_s)
    assert (low.limits[CPU] < 820) == gives


@pytest.mark.parametrize(("load", "gives"), [(320, False), (900, True)], ids=["slight", "a jump"])
def test_slight_throttling_gets_cpu_that_is_in_use_only_if_it_lasts(load, gives):
    node = Node(cpu=1200, processors=8)
    low = serve(node, "low", 100, priority=10, threads=2, load=820)
    high = serve(node, "high", 300, priority=100, load=40)
    node.run(4)
    high.load = load
    node.run(0.45)
    assert (low.limits[CPU] < 820) == gives
    node.run(1.5)
    assert high.limits[CPU] > load


@pytest.mark.parametrize("by_watcher", [True, False])
def test_a_job_gives_what_a_raise_grants_before_the_service_has_to_wait_for_it(node, by_watcher):
    job = lend(node, idle=True)
    runs = {"threads": 4, "load": 3900}
    nav = node.add("nav", 1000, permitted=by_watcher, runs=runs, cpu_role="service", protected=True)
    nav.waited_us = lambda _now: 0
    if not by_watcher:
        node.run(1)
        assert job.limits[CPU] == LOAN
        nav.set_limit(CPU, 4000)
    node.run(0.4)
    assert job.limits[CPU] + nav.limits[CPU] <= USABLE


@pytest.mark.parametrize("calm_steps", [8, 9, 10])
@pytest.mark.parametrize("waits", [True, False], ids=["it waits", "its peak has ended"])
def test_a_service_whose_usage_falls_while_it_waits_keeps_its_usual_usage(waits, calm_steps):
    """The figures are from the wide board, where a neighbour's queue made a service of 3400m wait."""
    steps = [(2000, 0)] * calm_steps + [(4500, 0.12)] * 20 + [(2360, 0.34), (1800, 0.48), (2300, 0.51)]
    meter, used_us, waited_us = CpuMeter(0.1, -10), 0, 0
    for number, (used, share) in enumerate(steps):
        now, used_us, waited_us = number * 0.101, used_us + 101 * used, waited_us + round(101_000 * share * waits)
        meter.add(CpuCounters(used_us, 0), 5700, now)
        if meter.is_window_over(now):
            meter.end_window(2000, now)
            meter.pressure.add(waited_us, CpuCounters(used_us, 0), now)
    assert (meter.usage(now).mean >= 3400) == waits


@pytest.mark.parametrize(
    ("lasts", "demand", "reach", "kept"),
    [(True, 2000, 6000, 2600), (True, 2800, 2600, 2500), (True, 1000, 3000, 2900), (False, 2400, 3000, 3100)],
)
def test_a_lower_priority_gives_a_lasting_queue_what_it_has_shown_and_can_use(lasts, demand, reach, kept):
    short = Shortage(2000, 2000, 50, has_queue=True, reach=reach, demand=demand, is_throttled=True, lasts=lasts)
    urgent, low = Party(2000, 500, 100, "service"), Party(3100, 1000, 10, "service")
    moved = transfer(urgent, short, 4000, {"low": low}, lambda less: 2000 + 3100 - less.get("low", 3100))
    assert moved.lowered.get("low", 3100) == kept


@pytest.mark.parametrize(
    ("priorities", "by_action", "kept"),
    [
        ((20, 20, 20), False, [300, 300, 300]),
        ((10, 20, 20), False, [300, 400, 400]),
        ((20, 20, 20), True, [100, 100, 400]),
    ],
    ids=["equals", "the lowest first", "an action takes no small steps"],
)
def test_a_backlog_that_looks_like_a_whole_processor_gets_a_quarter_at_a_time(priorities, by_action, kept):
    short = Shortage(400, 400, 60, has_queue=True, reach=1000, demand=950, is_throttled=True, lasts=True)
    lower = {str(place): Party(400, 100, priority, "service") for place, priority in enumerate(priorities)}

    def attainable(less):
        return 1600 - sum(less.get(key, 400) for key in lower)

    moved = transfer(Party(400, 100, 50, "service", by_action=by_action), short, 1000, lower, attainable)
    assert [moved.lowered.get(key, 400) for key in lower] == kept


@pytest.mark.parametrize(
    ("usages", "kept"),
    [((221, 203), [240, 220]), ((265, 203), [270, 220]), ((265, 265), [210, 250])],
    ids=["both have slack", "one has slack", "the needs do not fit"],
)
def test_lower_priorities_give_their_slack_before_one_falls_below_its_usage(usages, kept):
    short = Shortage(250, 250, 30, has_queue=True, reach=1000, demand=260, is_throttled=True, lasts=True)
    lower = {}
    for place, mean in enumerate(usages):
        # Its frames fill some periods, so none of its limit counts as unused.
        usage = Usage(mean, busiest=268, busiest_of_minute=268, has_only_bursts=False, was_throttled=False)
        lower[str(place)] = Party(270, 200, 9, "service", usage)

    def attainable(less):
        return 790 - sum(less.get(key, 270) for key in lower)

    moved = transfer(Party(250, 200, 50, "service"), short, 500, lower, attainable)
    assert [moved.lowered.get(key, 270) for key in lower] == kept


@pytest.mark.parametrize(("load", "late_s"), [(400, 1.0), (460, 1.15)])
def test_a_peak_that_waits_just_below_its_new_limit_goes_on_taking_from_lower_priorities(load, late_s):
    """Its waiting keeps it from being throttled, and its limit from gaining by a relief."""
    node = Node(cpu=900, processors=1)
    node.terms = {"long_waiting_share": 0.25, "usable_cpu": 900}
    node.cpu.host_load = 0.2
    for name in ("low", "other"):
        serve(node, name, 50, priority=5, load=1000)
    high = serve(node, "high", 150, priority=10, load=50)
    node.run(3)

    high.load = load
    node.run(3)

    assert high.late_s < late_s


@pytest.mark.parametrize(("stalled_us", "is_awake"), [(70_000, True), (30_000, False)])
def test_throttling_is_no_sleep(stalled_us, is_awake):
    pressure = Pressure()
    for step in range(10):
        pressure.add(step * stalled_us, CpuCounters(step * 30_000, step * stalled_us), step / 10)
    assert (pressure.awake_s(0.9) >= 0.5) == is_awake


@pytest.mark.parametrize(("limit", "gives_much"), [(420, False), (900, True)], ids=["little", "much"])
def test_a_service_gives_to_a_single_thread_that_waits_no_more_than_that_can_gain(limit, gives_much):
    node = small_node()
    node.cpu.host_load = 0.7
    low = serve(node, "low", 100, priority=10, threads=2, load=700)
    high = serve(node, "high", limit, priority=100, load=380)
    node.members["high"]["most"] = {MEMORY: 256}
    node.install()
    node.run(4)
    assert low.limits[CPU] > 700
    high.processor = 0.37
    node.run(2)
    assert low.limits[CPU] < 700 and (low.limits[CPU] < 600) == gives_much


@pytest.mark.parametrize("has_psi", [True, False])
def test_a_job_gives_as_much_more_as_programs_outside_containers_use(node, has_psi):
    job, node.cpu.host_load = lend(node, idle=True), 3.0
    nav = serve(node, "nav", 2000, threads=6, frames_hz=30, load=1000, has_psi=has_psi)
    node.run(2)
    nav.load = 3300
    node.run(5)
    assert nav.late_s <= 0.5 and job.limits[CPU] < 1500
    node.cpu.host_load = 0
    node.run(3)
    assert job.limits[CPU] > 2500


@pytest.mark.parametrize(("seconds", "gives"), [(0.8, False), (3, True)], ids=["a call to Podman", "lasting"])
def test_a_lower_priority_gives_for_load_outside_containers_only_if_that_lasts(node, seconds, gives):
    low = serve(node, "low", 1000, priority=10, threads=4, load=3400)
    high = serve(node, "high", 2000, priority=100, threads=2, load=1500)
    node.run(4)
    node.cpu.host_load, high.processor = 3.5, 0.6
    node.run(seconds)
    assert (low.limits[CPU] < 3400) == gives


def test_a_little_throttling_of_many_threads_does_not_hide_their_waiting():
    """Four busy processors are throttled for 5 % of the time, and the service waits for 25 % more."""
    pressure = Pressure()
    pressure.add(0, CpuCounters(0, 0), 0.0)
    pressure.add(60_000, CpuCounters(used_us=760_000, throttled_us=40_000), 0.2)
    assert pressure.share(0.2) == pytest.approx(0.25)


@pytest.mark.parametrize("host_load", [0.0, 1.2])
@pytest.mark.parametrize("load", [180, 400])
def test_waiting_behind_its_own_threads_or_the_host_takes_nothing_from_a_small_lower_priority(host_load, load):
    node = Node(cpu=1600, processors=2)
    node.terms, node.cpu.host_load = {"long_waiting_share": 0.5}, host_load
    high = serve(node, "high", 1000, priority=100, threads=2, load=2000, cpuset=frozenset({0}))
    camera = serve(node, "camera", 50, frames_hz=50, load=load, shares=8192)
    node.members["high"] |= {"processors": [0], "most": {MEMORY: 256}}
    node.members["camera"]["processors"] = [0, 1]
    node.install()
    node.run(5)
    assert high.pressure_us > 0.5 * 5e6
    assert camera.limits[CPU] > load and not any(one.get("in_use") for one in node.reports)


def test_a_lower_priority_keeps_another_processor_while_a_service_fills_its_own():
    node = Node(cpu=1900, processors=2)
    node.terms = {"long_waiting_share": 0.5}
    serve(node, "high", 1000, priority=100, threads=3, load=2000, cpuset=frozenset({0}))
    low = serve(node, "low", 50, load=800, cpuset=frozenset({1}))  # the kernel has moved it there
    node.members["high"] |= {"processors": [0], "most": {MEMORY: 256}}
    node.members["low"]["processors"] = [0, 1]
    node.install()
    node.run(3)
    assert low.limits[CPU] >= 880 and not any(one.get("in_use") for one in node.reports)


@pytest.mark.parametrize(("usage", "needs"), [(330, 330), (650, 1000), (2600, 4000)])
def test_waiting_counts_as_a_need_only_for_a_container_that_never_gets_to_sleep(usage, needs):
    pressure = Pressure()
    pressure.add(0, CpuCounters(0, 0), 0.0)
    pressure.add(70_000, CpuCounters(used_us=200 * usage, throttled_us=0), 0.2)
    assert pressure.unhindered(usage, 0.2) == pytest.approx(needs)
