"""Workers with their own counters answer in turns. No request may count twice, and a restart stays a restart."""

import os
import shutil
import subprocess
import sys
import urllib.request
from itertools import pairwise
from random import Random

import pytest
from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram, Summary, generate_latest

from components.metrics_adapter.processes import REMEMBERED_SCRAPES
from tests.fixtures.broker import free_port
from tests.metrics_adapter.driver import URL, AdapterDriver
from tests.requirements import require

NOTE = "per-process counters"
each_kind = pytest.mark.parametrize("kind", [Histogram, Summary])
with_and_without_start_time = pytest.mark.parametrize("tells_start", [True, False])


class Worker:
    def __init__(self, started, kind=Histogram):
        self.registry = CollectorRegistry()
        self.took = kind("request_seconds", "", ["route"], registry=self.registry)
        self.served = Counter("requests", "", registry=self.registry)
        if started:
            Gauge("process_start_time_seconds", "", registry=self.registry).set(started)

    def serve(self, *seconds):
        for one in seconds:
            self.took.labels("/").observe(one)
            self.served.inc()
        return self

    @property
    def text(self):
        return generate_latest(self.registry).decode()


def three(tells_start, kind=Histogram):
    return [Worker(tells_start and 100 + number, kind) for number in range(3)]


def latencies(adapter, text):
    return [round(sample["latency_ms"]) for sample in adapter.poll(text)]


@each_kind
@with_and_without_start_time
@pytest.mark.parametrize("seed", range(4))
def test_one_slow_request_of_an_idle_server_counts_once_at_most(kind, tells_start, seed):
    chance, workers = Random(seed), three(tells_start, kind)
    adapter = AdapterDriver(prometheus=URL, metric="request_seconds")
    workers[1].serve(0.9)
    assert [ms for _ in range(40) for ms in latencies(adapter, chance.choice(workers).text)] in ([], [900])
    assert NOTE in adapter.status.note
    assert adapter.status.error is None


@with_and_without_start_time
@pytest.mark.parametrize("seed", range(4))
def test_under_load_an_old_slow_request_stays_old_and_new_ones_are_seen(tells_start, seed):
    chance, workers = Random(seed), three(tells_start)
    adapter = AdapterDriver(prometheus=URL, metric="request_seconds")

    def seconds_of(count, took):
        found = []
        for _ in range(count):
            for _ in range(6):
                chance.choice(workers).serve(took * chance.uniform(0.9, 1.1))
            found += latencies(adapter, chance.choice(workers).text)
        return found

    workers[1].serve(0.9)
    fast = seconds_of(60, 0.02)
    assert len(fast) > 30 and sum(ms > 100 for ms in fast) <= 1
    assert sum(ms > 100 for ms in seconds_of(10, 0.6)) >= 5


@with_and_without_start_time
def test_a_rate_has_no_samples_until_one_process_answers_again(tells_start):
    first, second, _ = three(tells_start)
    adapter = AdapterDriver(prometheus=URL, metric="requests_total", as_="throughput")
    first.serve(*[0.01] * 50)
    polls = [adapter.poll(one.serve(0.01).text) for one in (first, second) * 6]
    assert not any(polls[3:]) and NOTE in adapter.status.note
    polls = [adapter.poll(first.serve(0.01).text) for _ in range(REMEMBERED_SCRAPES + 2)]
    assert (polls[-1], adapter.status.note) == ([{"throughput": 1}], None)


@pytest.mark.parametrize(("tells_start", "lives"), [(True, (2, 3, 4, 4, 2)), (False, (2, 15, 30, 4))])
def test_a_process_that_restarts_again_and_again_loses_only_the_sample_of_each_restart(tells_start, lives):
    chance = Random(1)
    latency = AdapterDriver(prometheus=URL, metric="request_seconds")
    rate = AdapterDriver(prometheus=URL, metric="requests_total", as_="throughput")
    for number, scrapes in enumerate(lives):
        worker = Worker(tells_start and 100 + number)
        for scrape in range(scrapes):
            text = worker.serve(chance.uniform(0.8996, 0.9004)).text
            expected = ([900], [{"throughput": 1}]) if scrape else ([], [])
            assert (latencies(latency, text), rate.poll(text)) == expected
            if number:
                assert latency.status.note == rate.status.note == (None if scrape else "its counters restarted")


def frames(adapter, counts, started=None):
    """The frame rate after each of these counts, or None. No note may name several processes meanwhile."""
    for count in counts:
        samples = adapter.poll(
            f"frames_total {count}\n" + f"process_start_time_seconds {started}\n" * bool(started)
        )
        assert NOTE not in (adapter.status.note or "")
        yield samples[0]["fps"] if samples else None


@pytest.mark.parametrize("seed", range(12))
def test_a_program_that_restarts_several_times_within_seconds_keeps_its_samples(seed):
    chance, adapter = Random(seed), AdapterDriver(prometheus=URL, metric="frames_total", as_="fps")
    list(frames(adapter, range(500, 600, 25)))
    for _ in range(2):
        first = chance.randrange(-25, 25)  # the endpoint may answer before the first frame
        list(frames(adapter, [max(0, first + 25 * second) for second in range(chance.randint(2, 4))]))
    assert list(frames(adapter, range(chance.randrange(10), 100, 10)))[3:] == [10] * 7


@with_and_without_start_time
@pytest.mark.parametrize("clip_s", [2, 2.8, 3, 4.96, 7.3])
def test_a_counter_that_is_reset_with_each_clip_loses_only_the_sample_of_each_reset(tells_start, clip_s):
    adapter = AdapterDriver(prometheus=URL, metric="frames_total", as_="fps")
    clips = [divmod(at + 0.5, clip_s) for at in range(40)]
    counts = [int((25 if clip * clip_s < 20 else 10) * seconds) for clip, seconds in clips]
    expected = [None, *(after - before if after >= before else None for before, after in pairwise(counts))]
    assert list(frames(adapter, counts, tells_start)) == expected


@pytest.mark.parametrize("phase", [0, 0.3, 0.8])
@pytest.mark.parametrize("clip_s", [1.2, 1.35, 1.5])
def test_a_counter_that_is_reset_nearly_as_often_as_it_is_scraped_keeps_its_samples(clip_s, phase):
    adapter = AdapterDriver(prometheus=URL, metric="frames_total", as_="fps")
    counts = [int(30 * ((at + phase) % clip_s)) for at in range(60)]
    expected = [after - before if after >= before else None for before, after in pairwise(counts)]
    assert list(frames(adapter, counts))[20:] == expected[19:]


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize(("first_fps", "first_s", "then_fps"), [(30, 3, 10), (100, 1, 30), (5, 2, 30)])
def test_clips_may_begin_at_another_rate_than_they_go_on(first_fps, first_s, then_fps, seed):
    chance, adapter = Random(seed), AdapterDriver(prometheus=URL, metric="frames_total", as_="fps")
    clips = ((chance.random(), chance.randint(8, 16)) for _ in range(12))
    ages_s = [phase + second for phase, seconds in clips for second in range(seconds)]
    counts = [int(first_fps * min(age, first_s) + then_fps * max(0, age - first_s)) for age in ages_s]
    expected = [None, *(after - before if after >= before else None for before, after in pairwise(counts))]
    assert list(frames(adapter, counts)) == expected


@pytest.mark.parametrize("clip_s", [5, 8, 10, 15])
@pytest.mark.parametrize("fast_s", [10, 60])
def test_a_camera_with_clips_keeps_its_rate_when_it_becomes_much_faster(clip_s, fast_s):
    """A raise that helps can cause such a jump. At worst, it coincides with a reset and costs that clip."""
    for faster_at in range(30, 30 + clip_s):  # each second of a clip
        adapter, count, gap = AdapterDriver(prometheus=URL, metric="frames_total", as_="fps"), 0, 0
        for at in range(faster_at + 60):
            fps = 30 if faster_at <= at < faster_at + fast_s else 5
            count = count + fps if at % clip_s else fps - 1
            samples = adapter.poll(f"frames_total {count}\n")
            gap = 0 if samples else gap + 1
            assert gap <= clip_s + 1, (faster_at, at)
            assert samples in ([], [{"fps": fps}]) or at % clip_s == 0
        assert NOTE not in (adapter.status.note or "")


@pytest.mark.parametrize("clip_s", [5, 10, 15])
def test_a_camera_may_record_slow_and_fast_clips_in_turns(clip_s):
    adapter = AdapterDriver(prometheus=URL, metric="frames_total", as_="fps")
    counts = [int((5, 30)[at // clip_s % 2] * (at % clip_s + 0.7)) for at in range(120)]
    for count in counts[: 4 * clip_s]:  # the first fast clip is a surprise
        adapter.poll(f"frames_total {count}\n")
    later = counts[4 * clip_s - 1 :]
    expected = [after - before if after >= before else None for before, after in pairwise(later)]
    assert list(frames(adapter, later[1:])) == expected


def test_a_short_clip_among_longer_ones_costs_no_later_samples():
    adapter = AdapterDriver(prometheus=URL, metric="frames_total", as_="fps")
    clips = [(20, 6), (25, 1), (10, 8), (22, 1), (7, 5), (28, 1), (4, 9)]
    counts = [first + 30 * at for first, scrapes in clips for at in range(scrapes)]
    expected = [None, *(after - before if after >= before else None for before, after in pairwise(counts))]
    assert list(frames(adapter, counts)) == expected


def test_one_camera_of_several_may_reset_its_counter():
    adapter = AdapterDriver(prometheus=URL, metric="frames_total", as_="fps")
    text = 'frames_total{{camera="front"}} {}\nframes_total{{camera="rear"}} {}\n'
    polls = [adapter.poll(text.format(9000 + 25 * at, 5 + at % 4 * 25)) for at in range(20)]
    assert polls == [[], *[[{"fps": 50}]] * 3] * 5


@pytest.mark.parametrize("requests", [0, 4])
@pytest.mark.parametrize("served", [(1000, 1030, 1090), (40, 300, 5000)])
def test_workers_are_recognised_by_their_counts_alone(served, requests):
    chance, adapter = Random(1), AdapterDriver(prometheus=URL, metric="requests_total", as_="throughput")
    polls = [adapter.poll(f"requests_total {chance.choice(served) + requests * at}\n") for at in range(60)]
    assert not any(polls[20:]) and NOTE in adapter.status.note


@pytest.mark.parametrize("seed", range(6))
@pytest.mark.parametrize(("workers", "life_s", "known_after_s"), [(2, 20, 20), (3, 30, 45)])
def test_workers_that_are_replaced_again_and_again_give_no_rate(workers, life_s, known_after_s, seed):
    chance, adapter = Random(seed), AdapterDriver(prometheus=URL, metric="frames_total", as_="fps")
    ages = ((at + 0.5 + 10 * chance.randrange(workers)) % life_s for at in range(90))
    polls = [adapter.poll(f"frames_total {int(30 / workers * age)}\n") for age in ages]
    assert not any(polls[known_after_s:]) and NOTE in adapter.status.note


@pytest.mark.parametrize(("workers", "life_s"), [(3, 10), (3, 20), (4, 20), (8, 20), (8, 60)])
def test_many_workers_that_are_replaced_are_known_after_a_few_false_rates(workers, life_s):
    """Until then, each increase is taken for a rate. Rarely, the guess expires as it must for a camera."""
    false_rates = relapses = 0
    for seed in range(10):
        chance, adapter = Random(seed), AdapterDriver(prometheus=URL, metric="frames_total", as_="fps")
        ages = ((at + 0.5 + life_s / workers * chance.randrange(workers)) % life_s for at in range(60))
        polls = [adapter.poll(f"frames_total {int(30 / workers * age)}\n") for age in ages]
        false_rates += sum(map(len, polls))
        relapses += any(polls[30:])
        assert any(polls[30:]) or NOTE in adapter.status.note
    assert false_rates / 10 < 11 and relapses <= 3


def test_two_cameras_may_reset_their_counters_one_after_the_other():
    adapter = AdapterDriver(prometheus=URL, metric="frames_total", as_="fps")
    text = 'frames_total{{camera="front"}} {}\nframes_total{{camera="rear"}} {}\n'
    polls = [adapter.poll(text.format(5 + at % 5 * 25, 5 + (at - 1) % 5 * 25)) for at in range(20)]
    assert polls == [[], [], *[[{"fps": 50}]] * 3] * 4


def test_a_start_time_that_wavers_is_no_sign_of_several_processes():
    adapter = AdapterDriver(prometheus=URL, metric="frames_total", as_="fps")
    polls = [adapter.poll(f"frames_total {30 * at}\nprocess_start_time_seconds {at % 2}\n") for at in range(6)]
    assert polls[1:] == [[{"fps": 30}]] * 5


APPLICATION = """
import os, time, prometheus_client
took = prometheus_client.Histogram("http_request_duration_seconds", "")
def app(request, answer):
    if request["PATH_INFO"] == "/slow":
        took.observe(0.9)
    answer("200 OK", [("Worker", str(os.getpid()))])
    return [prometheus_client.generate_latest()]
"""


@pytest.mark.slow
@pytest.mark.parametrize("options", [(), ("--preload",)])
def test_gunicorn_with_three_workers(tmp_path, options):
    require(shutil.which("gunicorn") is not None, "gunicorn (apt-get install gunicorn)")
    (tmp_path / "slow.py").write_text(APPLICATION)
    address, adapter = f"127.0.0.1:{free_port()}", AdapterDriver(prometheus=URL)
    command = ["gunicorn", "--workers=3", f"--bind={address}", f"--chdir={tmp_path}", *options, "slow:app"]
    packages = {"PYTHONPATH": os.pathsep.join(path for path in sys.path if path.endswith("site-packages"))}

    def get(path):
        with urllib.request.urlopen(f"http://{address}{path}", timeout=60) as answer:
            return answer.headers["Worker"], answer.read().decode()

    with subprocess.Popen(command, env=os.environ | packages, stderr=subprocess.PIPE, text=True) as server:
        try:
            assert any("Listening at" in line for line in server.stderr)
            (slow, _), samples, returns, last = get("/slow"), [], 0, None
            for _ in range(20_000):
                worker, text = get("/metrics")
                samples += latencies(adapter, text)
                returns, last = returns + (worker == slow != last), worker
                if returns == 5:
                    break
        finally:
            server.terminate()
    assert returns == 5 and samples in ([], [900])
    assert NOTE in adapter.status.note
