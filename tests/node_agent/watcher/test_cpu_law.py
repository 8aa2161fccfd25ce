"""The CPU law for a service that its limit holds back, with the real watcher and pool."""

from random import Random

import pytest

from components.node_agent.scheduler.meters.cpu_meter import CpuMeter
from components.node_agent.scheduler.plan import CPU, MEMORY
from components.node_agent.scheduler.readings import CpuCounters
from components.node_agent.scheduler.rules.cpu_rule import SMALLEST_CHANGE
from tests.node_agent.watcher.node import Node


def serve(node, name, cpu=200, load=0, priority=50, role="service", **member):
    cgroup = node.add(
        name, cpu, least={CPU: 200}, priority=priority, **({"cpu_role": role} if role else {}), **member
    )
    cgroup.load = load
    return cgroup


def add_job(node, cpu, priority=50):
    job = serve(node, "job", cpu, 1000, priority, "job", most={MEMORY: 256})
    node.run(1)
    return job


def rests(node, seconds=5):
    before = len(node.reports)
    node.run(seconds)
    return len(node.reports) == before


def wait_ms(cgroup):
    """How long its queue takes at its limit."""
    return cgroup.queue_us / cgroup.limits[CPU]


@pytest.mark.parametrize(("planned", "is_lowered"), [(1400, True), (400, False)])
def test_a_limit_that_somebody_else_has_just_increased_is_not_lowered(planned, is_lowered):
    node = Node(cpu=1600)
    serve(node, "idle", planned).limits[CPU] = 1400
    serve(node, "web", load=700)
    node.run(3)
    assert (node.limits(CPU)["idle"] < 1400) == is_lowered


def test_a_service_that_only_waits_for_a_processor_gets_nothing():
    node = Node()
    web = serve(node, "web", 400, load=700)
    web.processor = 0.3
    node.run(3)
    assert wait_ms(web) > 1000
    assert not node.reports


@pytest.mark.parametrize("priorities", [(100, 50), (50, 100), (50, 50)])
def test_two_peaks_that_fit_are_in_time_and_rest_with_a_share_of_the_slack(priorities):
    node = Node(cpu=1600)
    first, second = (serve(node, name, priority=one) for name, one in zip("ab", priorities, strict=True))
    waits = []
    for service, load in ((first, 700), (second, 550)):
        node.run(1)
        service.load = load
        node.run(2, lambda: waits.append(max(first.queue_us, second.queue_us)))
    assert rests(node)
    assert first.limits[CPU] >= 770 and second.limits[CPU] >= 620
    assert max(waits) < 70_000
    assert not any(one.get("in_use") for one in node.reports)


def test_a_neighbour_that_waits_for_a_processor_is_not_idle():
    limits = {}
    for processor in (1.0, 0.3):
        node = Node(cpu=1200)
        serve(node, "starved", 1000, load=300 if processor == 1 else 800).processor = processor
        other = serve(node, "other", priority=10)
        node.run(1)
        other.load = 700
        node.run(2)
        limits[processor] = node.limits(CPU)["starved"]
    assert limits[1.0] < 500 and limits[0.3] == 1000


def test_a_neighbour_keeps_the_quota_for_its_large_requests():
    node = Node(cpu=1000)
    web, other = serve(node, "web", 800, priority=100), serve(node, "other", load=1000)

    def request():
        web.queue_us += 30_000 * (node.steps % 40 == 0)

    node.run(5, request)
    assert 300 <= web.limits[CPU] <= 330, "its mean is 150"
    assert other.limits[CPU] == 1000 - web.limits[CPU]


@pytest.mark.parametrize(("priority", "gives"), [(0, True), (50, True), (51, False)])
def test_a_job_gives_its_extra_at_once_unless_it_ranks_higher(priority, gives):
    node = Node(cpu=1000)
    web = serve(node, "web")
    add_job(node, 800, priority)
    web.load = 600
    node.run(0.3 if gives else 3)
    assert node.limits(CPU) == ({"web": 800, "job": 200} if gives else {"web": 200, "job": 800})
    assert all(one["in_use"] for one in node.reports if one["workload_id"] == "job")


def test_unused_cpu_is_taken_before_that_of_a_job():
    node = Node(cpu=2200)
    serve(node, "idle", 1400)
    web = serve(node, "web")
    add_job(node, 600)
    web.load = 700
    node.run(1)
    assert node.limits(CPU) == {"idle": 600, "web": 1000, "job": 600}


@pytest.mark.parametrize("late_comer", ["high", "low"])
def test_if_the_demands_do_not_fit_the_higher_priority_is_in_time_at_once(late_comer):
    node = Node(cpu=1000)
    services = {"high": serve(node, "high", priority=100), "low": serve(node, "low")}
    for name in sorted(services, key=lambda name: name == late_comer):
        node.run(2)
        services[name].load = 600
    node.run(0.6)
    assert wait_ms(services["high"]) < 100
    node.run(2)
    assert rests(node)
    assert 600 < services["high"].limits[CPU] <= 1.1 * 1.1 * 600 and sum(node.limits(CPU).values()) == 1000


def test_the_lowest_priority_gives_first_and_keeps_its_baseline():
    node = Node(cpu=1500)
    for name, priority in (("low", 10), ("middle", 40)):
        serve(node, name, 650, load=1000, priority=priority)
    high = serve(node, "high")
    node.run(1)
    high.load = 750
    node.run(4)
    assert 1.1 * 750 <= high.limits[CPU] < 1.1 * 1.1 * 750
    assert sum(node.limits(CPU).values()) == 1500
    assert 200 <= node.limits(CPU)["low"] < 200 + SMALLEST_CHANGE


def test_equals_share_evenly():
    node = Node(cpu=1500)
    for name in "abc":
        serve(node, name, load=900)
        node.run(2)
    node.run(2)
    assert rests(node)
    assert list(node.limits(CPU).values()) == pytest.approx([500] * 3, abs=30)


@pytest.mark.parametrize(("roles", "priority"), [((None, None), 100), (("job", "service"), 0)])
def test_only_a_higher_rank_takes_cpu_that_is_in_use(roles, priority):
    node = Node(cpu=1000)
    serve(node, "low", 800, load=1000, priority=0, role=roles[1])
    serve(node, "high", load=600, priority=priority, role=roles[0])
    node.run(3)
    assert not node.reports


def test_a_job_of_a_higher_priority_gets_cpu_that_is_in_use_by_an_action():
    node = Node(cpu=1000)
    low = serve(node, "low", 800, load=1000, priority=0)
    job = serve(node, "job", load=600, priority=100, role="job")
    node.run(2)
    assert job.limits[CPU] == 200 < node.proposals[-1]["after"] == 1000 - low.limits[CPU]


@pytest.mark.parametrize("seed", range(20))
def test_demands_that_fit_are_all_met_and_the_limits_come_to_rest(seed):
    chance, node = Random(seed), Node(cpu=1600)
    parts = [chance.uniform(0.7, 1) for _ in range(chance.randint(2, 5))]
    together = chance.uniform(0.6, 0.85) * 1600
    services = [
        serve(node, f"web-{number}", priority=chance.choice((25, 50, 100))) for number in range(len(parts))
    ]
    for service, part in zip(services, parts, strict=True):
        node.run(chance.uniform(0.1, 1))
        service.load = round(together * part / sum(parts))
    node.run(3)
    assert rests(node)
    assert sum(node.limits(CPU).values()) <= 1600
    assert all(one.limits[CPU] >= one.load and wait_ms(one) < 100 for one in services)


@pytest.mark.parametrize("limit", [890, 920, 940])
def test_one_thread_with_a_queue_just_below_a_whole_cpu_gets_that_cpu(limit):
    node = Node()
    serve(node, "web", limit, load=990)
    node.run(3)
    assert node.limits(CPU) == {"web": 1000}


def test_a_queue_is_seen_while_the_service_also_waits_for_a_processor():
    node = Node()
    serve(node, "web", 650, load=680).processor = 0.7
    node.run(3)
    assert node.limits(CPU)["web"] > 650


def test_a_short_dip_in_a_neighbours_usage_frees_nothing():
    node = Node(cpu=1000)
    web = serve(node, "web", 660, load=600, priority=100)
    node.run(8)
    serve(node, "other", 340, load=1000)
    node.run(1)
    web.load = 480
    node.run(0.4)
    web.load = 600
    assert node.limits(CPU)["web"] >= 620


@pytest.mark.parametrize("seed", range(5))
def test_demands_that_do_not_fit_rest_although_the_winners_load_wavers(seed):
    chance, node = Random(seed), Node(cpu=1000)
    serve(node, "low", load=900)
    high = serve(node, "high", priority=100)
    node.run(2)
    high.load, limits = 600, set()
    node.run(3)
    node.reports = []
    for _ in range(40):
        high.load = chance.randint(500, 620)
        node.run(0.5)
        limits.add(high.limits[CPU])
    assert len(limits) <= 5
    assert sum(one["workload_id"] == "high" and "throttled_ms" in one for one in node.reports) <= 2
    high.load = 400
    node.run(3)
    assert high.limits[CPU] <= 490


@pytest.mark.parametrize("odd", range(1, 10))
def test_what_a_neighbour_gives_arrives_even_if_the_chain_has_set_odd_limits(odd):
    node = Node(cpu=1600)
    high = serve(node, "high", 810 + odd, load=100)
    serve(node, "low", 790 - odd, load=600)
    node.run(2)
    high.load = 1000

    def nothing_is_lost():
        assert sum(node.limits(CPU).values()) > 1590

    node.run(3, nothing_is_lost)
    assert high.limits[CPU] >= 850


@pytest.mark.parametrize("is_followed", [True, False])
@pytest.mark.parametrize("phase_s", [0.0, 0.03, 0.06, 0.09])
@pytest.mark.parametrize("raised_to", [400, 1000])
def test_throttling_before_an_action_takes_one_thread_no_further_than_a_whole_cpu(is_followed, phase_s, raised_to):
    node = Node()
    web = serve(node, "web", load=50)
    node.run(1)
    permitted = node.members["web"]
    node.members["web"] = permitted | {"most": {MEMORY: 256}} | ({} if is_followed else {"least": {}})
    node.install()
    web.load = 900
    node.run(1 + phase_s)
    web.set_limit(CPU, raised_to)
    node.members["web"] = permitted | {"limits": dict(web.limits)}
    node.install()
    node.run(0.4)
    assert web.limits[CPU] == 1000


def test_counters_that_begin_anew_after_a_restart_are_no_negative_usage():
    meter = CpuMeter(0.1, 0.0)
    for step in range(140):
        now = 10 + step * 0.025
        counters = CpuCounters(step * 10_000, 5_000) if step < 20 else CpuCounters((step - 20) * 10_000, 0)
        meter.forget_if_restarted(counters, now)
        meter.add(counters, 500, now)
        usage = meter.usage(now)
        assert usage is None or usage.mean == pytest.approx(400)
    assert usage is not None


def test_a_restart_that_the_permit_does_not_know_yet_is_ignored_like_any_start():
    meter = CpuMeter(0.1, 0.0)
    meter.add(CpuCounters(900_000, 0), 100, 10.0)
    suspect_at = []
    for step in range(1, 30):
        now, throttled = 10 + step / 10, CpuCounters(step * 10_000, step * 90_000)
        meter.forget_if_restarted(throttled, now)
        if meter.add(throttled, 100, now):
            suspect_at.append(now)
    assert suspect_at[0] == pytest.approx(12.1, abs=0.11)


def collect_garbage(node, services, chance, seconds):
    """Each has a burst every few seconds, which takes two threads 0.1 s without a limit."""
    due = {one: node.now + chance.uniform(0, 4) for one in services}

    def burst():
        for one in (one for one in services if node.now >= due[one]):
            one.queue_us, due[one] = one.queue_us + 200_000, node.now + chance.uniform(4, 12)

    node.run(seconds, burst)


@pytest.mark.parametrize(("seed", "size", "load"), [(0, 1800, 40), (1, 1800, 0), (2, 900, 30)])
def test_bursts_that_do_not_fit_together_come_to_rest_at_a_share_each_and_a_peak_still_gets_more(seed, size, load):
    chance, node = Random(seed), Node(cpu=size)
    services = [serve(node, name, load=load) for name in "abc"]
    for one in services:
        one.threads = 2
    collect_garbage(node, services, chance, 45)
    node.reports = []
    collect_garbage(node, services, chance, 25)
    assert not node.reports
    assert list(node.limits(CPU).values()) == pytest.approx([size / 3] * 3, rel=0.12)
    services[0].load = size - 450
    node.run(3)
    assert services[0].limits[CPU] >= size - 450


@pytest.mark.parametrize("own_burst_ms", [0, 25], ids=["calm before", "small bursts before"])
def test_a_peak_gets_the_room_for_its_neighbours_bursts_as_soon_as_it_is_larger_than_its_own(own_burst_ms):
    node = Node(cpu=1000)
    neighbours = [node.add(name, 100, cpu_role="service") for name in "abc"]
    web = node.add("web", 100, cpu_role="service")
    for service in neighbours * 3:
        service.queue_us += 100_000
        web.queue_us += 1000 * own_burst_ms
        node.run(2)
    assert min(service.limits[CPU] for service in neighbours) >= 200
    web.load = 600
    node.run(0.7)
    assert web.limits[CPU] >= 660


@pytest.mark.parametrize(("seed", "size"), [(1, 900), (3, 1200), (2, 1800)])
def test_the_bursts_of_a_lower_priority_leave_a_higher_one_its_share_for_its_own(seed, size):
    chance, node = Random(seed), Node(cpu=size)
    high, low = serve(node, "high", load=30, priority=100), serve(node, "low", load=30)
    high.threads = low.threads = 2
    collect_garbage(node, [high, low], chance, 45)
    for _ in range(8):
        collect_garbage(node, [high, low], chance, 5)
        assert high.limits[CPU] >= 0.45 * size


@pytest.mark.parametrize(("burst_ms", "seed"), [(20, 0), (30, 1), (60, 2)])
def test_the_bursts_of_a_higher_priority_take_nothing_in_use_but_its_peak_does(burst_ms, seed):
    chance, node = Random(seed), Node(cpu=360)
    camera, high = (
        node.add(name, 40, priority=priority, cpu_role="service")
        for name, priority in (("camera", 50), ("high", 100))
    )
    camera.load = 180
    node.run(3)
    for number in range(8):
        node.reports = node.reports if number > 2 else []  # the first two look like the beginning of a peak
        high.queue_us += 1000 * burst_ms
        node.run(1)
        assert camera.limits[CPU] >= 180
        node.run(chance.uniform(1, 2))
    assert not any(one.get("in_use") for one in node.reports) and camera.limits[CPU] >= 180
    high.load = 280
    node.run(1)
    assert high.limits[CPU] >= 280


@pytest.mark.parametrize(("standing", "has_room"), [("IN_DOUBT", True), ("LATE", False)])
def test_recurring_bursts_get_their_room_from_a_busy_equal_only_if_its_raise_is_in_doubt(standing, has_room):
    node = Node(cpu=900)
    busy = node.add("busy", 100, cpu_role="service", standing=standing)
    web = node.add("web", 100, cpu_role="service")
    busy.load = 1000
    node.run(3)
    assert busy.limits[CPU] == 800
    before_bursts = []
    for _ in range(8):
        before_bursts.append(web.limits[CPU])
        web.queue_us += 50_000
        node.run(2)
    assert {limit >= 300 for limit in before_bursts[4:]} == {has_room}, before_bursts
    assert busy.limits[CPU] >= 450


@pytest.mark.parametrize("phase_s", [0.0, 0.03, 0.06, 0.09])
def test_on_a_full_node_the_peak_of_a_higher_priority_is_served_in_the_period_after_its_first_throttling(phase_s):
    node = Node(cpu=1800)
    for name in ("low", "lower"):
        node.add(name, 100, priority=10, cpu_role="service").load = 900
    high = node.add("high", 100, priority=100, cpu_role="service")
    node.run(3 + phase_s)
    high.load, queues_us = 800, []
    node.run(2, lambda: queues_us.append(high.queue_us))
    assert max(queues_us) < 120_000


@pytest.mark.parametrize("seed", range(5))
def test_a_higher_priority_takes_no_more_than_it_needs_so_all_are_in_time_if_they_fit(seed):
    chance, node = Random(seed), Node(cpu=1600)
    pipelines = [
        node.add(f"pipeline-{number}", 100, priority=priority, cpu_role="service", runs={"load": 40, "seed": seed})
        for number, priority in enumerate((20, 20, 20, 50))
    ]
    for one in pipelines:
        node.run(chance.uniform(0.3, 1.5))
        one.frames_hz, one.load = chance.randint(25, 100), 333
    node.run(4)
    assert sum(one.late_s for one in pipelines) < 0.2
