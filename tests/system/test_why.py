"""Each cause of slowness, made with real containers: `why` names it, and names no other."""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import time
from pathlib import Path

import pytest

from tests.bench.drive.load import Users
from tests.cli.system import Configuration
from tests.fixtures import programs
from tests.fixtures.broker import free_port
from tests.fixtures.podman import Box
from tests.node_agent.pods import Pod
from tests.requirements import require
from tests.system.bench import NODE, running
from tests.system.test_ecu import BUSY, reporting, slow_until_changed

pytestmark = [pytest.mark.alone, pytest.mark.extended]

WITHIN_S = 40
CPUS = os.cpu_count()
THRESHOLD = {"piriscale.latency-ms": 100}
GROWS = """
import time
heap = []
for _ in range(90):
    heap.append(b"x" * (1 << 20))
    time.sleep(0.2 * (len(heap) > 25))
time.sleep(1000)
"""
REREADS = """
import os, time
file = os.open("/srv/map", os.O_RDONLY)
os.fsync(file)
os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
while True:
    for mib in range(48):
        os.pread(file, 1 << 20, mib << 20)
        time.sleep(0.01)
"""


WRITES = """
import mmap, os
file, block = os.open("/data/log", os.O_WRONLY | os.O_CREAT | os.O_DIRECT), mmap.mmap(-1, 1 << 16)
while True:
    os.pwrite(file, block, 0)
"""
FILLS_SHM = """
import mmap, os, time
if os.fork() == 0:
    file = os.open("/dev/shm/frames", os.O_RDWR | os.O_CREAT)
    os.ftruncate(file, 100 << 20)
    frames = mmap.mmap(file, 0)
    for page in range(0, len(frames), 4096):
        frames[page] = 1
print("the worker ended by signal", os.WTERMSIG(os.wait()[1]), flush=True)
time.sleep(1000)
"""


@pytest.fixture(scope="module")
def system(module_podman):
    with running(
        {"podman_url": module_podman.url, "metrics_interval_s": 1}, resource_manager={"absent_hold_s": 0}
    ) as up:
        yield up
        assert "Traceback" not in (log := up.log), [line for line in log.splitlines() if "Traceback" in line][:3]


@pytest.fixture
def podman(module_podman, system):
    yield module_podman
    module_podman.remove_containers()


def cli(system, *words):
    return Configuration(system.configuration, system.port).cli(*words)


def why(system, name, cause, state="OPEN"):
    """The answer, once it has named this cause three times in a row. Beside it may stand only the short limit."""
    end, times, found = time.monotonic() + WITHIN_S, 0, {}
    while times < 3:
        assert time.monotonic() < end, "\n".join(found.get("text", ()))
        time.sleep(0.3)
        found = json.loads(cli(system, "why", name, "--json").stdout or "{}")
        episode = found.get("episode") or {}
        times = times + 1 if (found.get("cause"), episode.get("state")) == (cause, state) else 0
    print(*found["text"], sep="\n  ")
    obstacle = cause in ("PARENT_LIMIT", "NODE_FULL", "MAXIMUM", "THREADS", "PAUSED", "OBSERVING")
    assert {one["bottleneck"] for one in episode.get("diagnoses", ())} <= {cause, obstacle and "CPU_LIMIT"}
    assert len(found["text"]) <= 13
    return found


def named(found):
    return found["episode"]["diagnoses"][0]["workloads"]


def busy(podman, name, cpus=0.1, labels=(), **how):
    return programs.xz(podman, name, cpus=cpus, memory_mib=64, labels={**THRESHOLD, **dict(labels)}, **how)


@contextlib.contextmanager
def late(system, name, latency_ms=450):
    with system.another_client() as ecu, reporting(ecu, name, latency_ms):
        yield


@contextlib.contextmanager
def outside_load():
    with contextlib.ExitStack() as cleanup:
        for _ in range(2 * CPUS):
            script = f"while ((SECONDS < {2 * WITHIN_S})); do :; done"
            cleanup.callback(cleanup.enter_context(subprocess.Popen(["bash", "-c", script])).kill)
        yield


def test_its_own_cpu_limit(system, podman):
    port = free_port()
    programs.nginx(
        podman, "web", port, cpus=0.1, memory_mib=64, labels={**THRESHOLD, "piriscale.probe": f":{port}/health"}
    )
    with Users(port, lambda _: 25):
        found, end = why(system, "web", "CPU_LIMIT", "RECOVERED"), time.monotonic() + WITHIN_S
        # The episode can be shorter than the three seconds that a first advice for CPU takes.
        while "--cpus=" not in (advice := cli(system, *found["remedy"]["paste"].split()[1:]).stdout):
            assert time.monotonic() < end, advice
            time.sleep(0.5)
    # If the first raise is barely enough, throttling scatters the latency until a second episode begins.
    effect, recoveries = found["episode"]["effect"], system.client.heard("perf/recovered")
    relapsed = sum(one["workload_id"] == "web" for one in recoveries) > 1
    assert effect["helped"] or (relapsed and "within its noise" in effect["doubt"]), effect
    assert "web" in found["episode"]["raised"]


def test_its_memory(system, podman):
    # More CPU than one thread can use: a throttled start would be a second cause.
    box = programs.python(podman, "heap", GROWS, cpus=1.5, memory_mib=64, labels=THRESHOLD)
    with late(system, "heap", slow_until_changed(lambda: box.memory)):
        assert "look into the application" not in printed(system, "raised in time", "why", "heap")
        assert json.loads(cli(system, "why", "heap", "--json").stdout)["cause"] == "MEMORY_LIMIT"


def test_its_own_io_limit(system, podman, tmp_path):
    block = Path(f"/sys/dev/block/{os.major(tmp_path.stat().st_dev)}:{os.minor(tmp_path.stat().st_dev)}").resolve()
    if not (block.exists() and Path("/proc/pressure/io").exists()):
        pytest.skip("needs PSI, and a temporary folder on a disk")
    limit = f"/dev/{(block.parent if (block / 'partition').exists() else block).name}:1048576"
    options = [f"--volume={tmp_path}:/data", f"--device-write-bps={limit}"]
    programs.python(podman, "logger", WRITES, cpus=1, memory_mib=64, labels=THRESHOLD, options=options)
    with late(system, "logger"):
        assert f"under its own --device-write-bps {limit}" in " ".join(why(system, "logger", "DISK")["text"])
        printed(system, "it waits for a disk, under its own I/O limit", "status")


def printed(system, words, *command):
    """What a command prints, once that contains these words."""
    end = time.monotonic() + WITHIN_S
    while words not in (text := " ".join(cli(system, *command).stdout.split())):
        assert time.monotonic() < end, text
        time.sleep(0.3)
    print(cli(system, *command).stdout)
    return text


@pytest.mark.parametrize("restart", ["no", "always"])
def test_an_oom_kill_of_redis_on_a_busy_node(system, podman, restart):
    require(bool(shutil.which("redis-server") and shutil.which("redis-benchmark")), "Redis")
    name, port = f"redis-{restart}", free_port()
    server = ("redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", "")
    how = {"labels": {"piriscale.class": "service"}, "options": [f"--restart={restart}"]}
    programs.await_listening(programs.program(podman, name, *server, cpus=1, memory_mib=64, **how), port)
    printed(system, "is a service", "why", name)
    with outside_load():
        benchmark = ["redis-benchmark", "-p", str(port), "-q"]
        subprocess.run([*benchmark, "-n", "30000", "-t", "get"], capture_output=True, timeout=WITHIN_S, check=True)
        # One command that allocates 400 MB, which is more than the default maximum.
        fill = [*benchmark, "-n", "1", "-c", "1", "setrange", "key", "400000000", "x"]
        subprocess.run(fill, capture_output=True, timeout=WITHIN_S, check=False)
        at_once = printed(system, "OOM-killed", "why", name)
    text = printed(system, "killed for lack of memory at its own limit", "why", name)
    assert "recovered" not in text
    assert ("done raised memory" in at_once) == ("done raised memory" in text)
    assert ("piriscale.memory-max=512Mi" if "own limit of 256 MiB" in text else "piriscale.preallocate") in text
    printed(system, "OOM-killed", "history", name, "--episodes")
    limit = re.search(r"at its own limit of (\d+ MiB)", text)[1]
    printed(system, f"1 OOM kill at {limit}", "recommend", name)


def test_a_raise_gets_no_credit_for_a_restart(system, podman):
    busy(podman, "sleeper")
    latency_ms = [440]
    with late(system, "sleeper", lambda: latency_ms[0]):
        printed(system, "done raised CPU", "why", "sleeper")
        podman.command("restart", "--time", "0", "sleeper")
        latency_ms[0] = 12
        text = printed(system, "but it was restarted in between", "why", "sleeper")
    assert "its container was restarted" in text and "helped" not in text


def test_a_full_dev_shm(system, podman):
    programs.python(podman, "frames", FILLS_SHM, cpus=1, memory_mib=512)
    printed(system, "--shm-size", "why", "frames")
    assert f"signal {signal.SIGBUS}" in podman.command("logs", "frames")
    printed(system, "try a larger --shm-size", "recommend", "frames")
    assert "--memory=512m" in cli(system, "recommend", "frames", "--format", "podman").stdout


def test_one_busy_thread_is_advised_one_cpu(system, podman):
    programs.xz(podman, "thread", cpus=0.9, memory_mib=64)
    printed(system, "at least 1 CPU", "recommend", "thread")
    assert "--cpus=1 " in cli(system, "recommend", "thread", "--format", "podman").stdout


def test_its_cache(system, podman):
    files = {"map": os.urandom(48 << 20)}
    box = programs.python(podman, "maps", REREADS, cpus=1, memory_mib=40, labels=THRESHOLD, files=files)
    with late(system, "maps", slow_until_changed(lambda: box.memory)):
        why(system, "maps", "PAGE_CACHE", "RECOVERED")


def test_neighbours(system, podman):
    podman.run("bystander", cpus=0.05)
    programs.xz(podman, "hog", threads=2 * CPUS, options=["--cpu-shares=65536"])
    busy(podman, "crowded", 0.5)
    with late(system, "crowded"):
        found = why(system, "crowded", "NEIGHBOURS")
        assert named(found) == ["hog"]
        assert cli(system, *found["remedy"]["paste"].split()[1:]).exit_code == 0


def test_a_neighbour_with_the_lowest_weight_is_not_given_a_higher_one(system, podman):
    programs.xz(podman, "job", threads=2 * CPUS, options=["--cpu-shares=65536"])
    busy(podman, "waiter", 0.5)
    with late(system, "waiter"):
        printed(system, f"scale job --node {NODE} --cpu-shares", "why", "waiter")
        assert cli(system, "scale", "job", "--cpu-shares", "2").exit_code == 0
        assert "--cpu-shares" not in printed(system, "has been late", "why", "waiter")


def test_a_neighbour_on_its_processor_is_named_also_after_more_weight_was_in_vain(system, podman):
    one_processor = ["--cpuset-cpus=0"]
    podman.run("bystander", cpus=0.05)
    programs.xz(podman, "hog", options=[*one_processor, "--cpu-shares=65536"])
    busy(podman, "pinned", 0.5, options=one_processor)
    with late(system, "pinned"):
        assert named(why(system, "pinned", "HARDWARE")) == ["hog"]
        printed(system, "did not help", "why", "pinned")
        time.sleep(3)  # the raise is taken back, and the next event follows
        assert "pinned to the same CPUs as hog" in cli(system, "why", "pinned").stdout


def test_load_outside_containers(system, podman):
    programs.xz(podman, "innocent", cpus=0.1, memory_mib=64)
    busy(podman, "pushed", 1)
    with outside_load():
        with late(system, "pushed"):
            assert "innocent" not in "".join(why(system, "pushed", "OUTSIDE_LOAD")["text"])
        (line,) = (line for line in cli(system, "status").stdout.splitlines() if line.startswith(NODE))
    assert float(line.split()[1]) > 0.8 * CPUS


@pytest.mark.parametrize("cpus", [0.2, None], ids=["limited", "unlimited"])
def test_its_pod(system, podman, cpus):
    name = f"member-{cpus}"
    with Pod(podman) as pod:
        member = podman.run(name, *BUSY, cpus=cpus, labels=THRESHOLD, options=["--pod", "pod"])
        pod.limit(Box(podman, name, member), cpu_millicores=200, memory_mib=128)
        with late(system, name):
            assert "podman pod create" in why(system, name, "PARENT_LIMIT")["remedy"]["text"]


def test_a_full_node(system, podman):
    podman.run("holder", cpus=round(0.9 * CPUS - 0.1, 2))
    busy(podman, "waiter")
    with late(system, "waiter"):
        assert named(why(system, "waiter", "NODE_FULL")) == ["holder"]
        assert "it waits for holder" in cli(system, "status").stdout


def test_its_maximum(system, podman):
    busy(podman, "capped", labels={"piriscale.cpu-max": "200m"})
    with late(system, "capped"):
        assert why(system, "capped", "MAXIMUM")["remedy"]["paste"] == "--label piriscale.cpu-max=400m"


@pytest.mark.parametrize("cpus", [0.5, 1.5])
def test_all_of_its_threads(system, podman, cpus):
    busy(podman, f"single-{cpus}", cpus)
    with late(system, f"single-{cpus}"):
        why(system, f"single-{cpus}", "THREADS")


def test_no_samples_and_no_threshold(system, podman):
    busy(podman, "silent")
    podman.run("plain", cpus=0.1)
    why(system, "silent", "NO_SAMPLES", None)
    why(system, "plain", "NO_THRESHOLD", None)


def test_paused(system, podman):
    cli(system, "pause", "--workload", "held")
    box = busy(podman, "held")
    with late(system, "held", slow_until_changed(lambda: box.quota_and_period)):
        cli(system, *why(system, "held", "PAUSED")["remedy"]["paste"].split()[1:])
        why(system, "held", "PAUSED", "RECOVERED")


def test_observing(system, podman):
    busy(podman, "observed", labels={"piriscale.observe": "true"})
    with late(system, "observed"):
        assert why(system, "observed", "OBSERVING")["episode"]["raised"] == {}


def test_nothing_of_its_own_and_then_what_it_depends_on(system, podman):
    tiles = programs.xz(podman, "tiles", cpus=0.1, memory_mib=64)
    podman.run("proxy", cpus=0.2, labels=THRESHOLD)
    with late(system, "proxy"):
        paste = why(system, "proxy", "NONE")["remedy"]["paste"]
    assert paste == "--label piriscale.depends-on=tiles"
    podman.run("front", cpus=0.2, labels=THRESHOLD, options=paste.split())
    with late(system, "front", slow_until_changed(lambda: tiles.quota_and_period)):
        assert list(why(system, "front", "DEPENDENCY", "RECOVERED")["episode"]["raised"]) == ["tiles"]
    assert "CPU 0.1 → 0.2, for front" in cli(system, "history", "--workload", "tiles").stdout
