"""Shortages in other shapes than a growing heap. Real programs with one label, and default settings."""

import json
import os
import re
import shutil
import signal
import subprocess
import time
from pathlib import Path

import pytest

from tests.cli.system import Configuration
from tests.fixtures import programs
from tests.fixtures.podman import Box
from tests.fixtures.shortages import LEAKS, OPENS, RAMP, SLOW_READERS, THREADS, WRITES
from tests.fixtures.vehicle_programs import installed
from tests.fixtures.waiting import eventually
from tests.fixtures.workshop import NOBODY
from tests.requirements import require
from tests.system.bench import NODE, running
from tests.system.test_next_start import await_permit

pytestmark = [pytest.mark.alone, pytest.mark.extended, pytest.mark.timeout(240)]

MIB = 2**20
SERVICE = {"piriscale.class": "service"}


@pytest.fixture(scope="module")
def system(module_podman):
    with running({"podman_url": module_podman.url, "metrics_interval_s": 1}) as up:
        await_permit(up)
        yield up
        assert "Traceback" not in up.log


@pytest.fixture
def podman(module_podman, system):
    yield module_podman
    module_podman.remove_containers()


def printed(system, wanted, *words, within_s=60):
    """What a command prints, on one line, as soon as that has the wanted text."""
    end = time.monotonic() + within_s
    while True:
        text = " ".join(Configuration(system.configuration, system.port).cli(*words).stdout.split())
        if wanted in text:
            return text
        assert time.monotonic() < end, text
        time.sleep(0.5)


def why(system, name, wanted):
    return json.loads(printed(system, wanted, "why", name, "--json", within_s=40))


def logs(box):
    return box.podman.command("logs", box.name)


def runs(box):
    return box.podman.inspect(box.name)["State"]["Running"]


def sample(system, name):
    """The newest one."""
    samples = (
        one for body in reversed(system.client.heard(f"metrics/{NODE}/containers")) for one in body["containers"]
    )
    return next((one for one in samples if one["workload_id"] == name), {"usage": {"memory": 0}})


def state(system, name):
    return system.client.heard(f"resources/state/{NODE}/{name}")[-1]


def test_unix_sockets_to_slow_readers_get_memory(system, podman):
    box = programs.python(podman, "sockets", SLOW_READERS, memory_mib=64, labels=SERVICE)
    eventually(lambda: "all are full" in logs(box) or not runs(box), "it ends")
    assert runs(box)
    assert box.memory >= 128 * MIB
    eventually(lambda: sample(system, "sockets")["usage"]["memory"] > 80, "its usage shows the sockets")


JVM = """
public class Main {
    static Object outsideTheHeap = java.nio.ByteBuffer.allocateDirect(32 << 20);
    public static void main(String[] words) throws Exception {
        System.out.println("heap " + (Runtime.getRuntime().maxMemory() >> 20));
        Thread.sleep(1_000_000);
    }
}
"""


def test_the_heap_of_a_jvm_that_takes_a_share_of_its_limit_does_not_grow_with_each_start(system, podman):
    def heaps():
        return [int(mib) for mib in re.findall(r"heap (\d+)", logs(box))]

    java = (installed("java", "default-jdk-headless"), "-XX:MaxRAMPercentage=80", "-XX:+AlwaysPreTouch")
    options = [f"--volume={one}:{one}:ro" for one in Path("/etc").glob("java-*")]
    how = {"files": {"Main.java": JVM}, "options": options, "memory_mib": 128, "labels": SERVICE}
    box = programs.program(podman, "jvm", *java, "-XX:InitialRAMPercentage=80", "/srv/Main.java", **how)
    for run in range(1, 5):
        eventually(lambda run=run: len(heaps()) == run or not runs(box), "it has started")
        assert runs(box)
        eventually(lambda: sample(system, "jvm")["usage"]["memory"] > 128, lambda: sample(system, "jvm"))
        eventually(lambda: state(system, "jvm")["desired"]["memory_limit"] == 256, "its raise is desired")
        if run < 4:
            podman.command("restart", "--time=0", "jvm")
    assert len(set(heaps())) == 1 and heaps()[0] < 110, heaps()
    changes = [one for one in system.client.heard(f"node/{NODE}/instant") if one["workload_id"] == "jvm"]
    assert any(one.get("carried_over") for one in changes), "a run still gets what the last one needed"
    assert not any(one.get("leak") for one in system.client.heard(f"scaling/demand/{NODE}/jvm"))


TICKS = """
const crypto = require("crypto"), zlib = require("zlib"), util = require("util");
const held = [];
const own = () => Number(/RssAnon:\\s*(\\d+)/.exec(require("fs").readFileSync("/proc/self/status"))[1]) >> 10;
function tick() {
    const began = Date.now();
    const text = util.inspect(new Intl.DateTimeFormat("de", {dateStyle: "full"}).format(began));
    crypto.createHash("sha512").update(zlib.brotliCompressSync(zlib.gzipSync(text))).digest("hex");
    crypto.generateKeyPairSync("ed25519");
    new Function("text", `return ${began} + text.replace(/[a-f]+${began}/u, "").normalize("NFD").length`)(text);
    new URL("http://ex\\u00e4mple.org/" + began).href.localeCompare(text, "de");
    console.log("tick", Date.now() - began);
    setTimeout(tick, 20);
}
tick();
setTimeout(function hold() {
    if (own() < 40) { held.push(Buffer.alloc(1 << 20, 1)); setTimeout(hold, 50); }
}, 2000);
"""


def uncached_copy(file, folder):
    """The page cache of a file counts for the first container that reads it."""
    copy = shutil.copy(file, folder)
    with Path(copy).open("rb") as opened:
        os.fsync(opened.fileno())
        os.posix_fadvise(opened.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def test_a_service_whose_code_no_longer_fits_is_late_and_gets_memory(system, podman):
    node = installed("node", "nodejs")
    (folder := podman.directory / "node").mkdir()
    libraries = re.findall(r"/\S*lib(?:node|icu)\S*", subprocess.check_output(["ldd", node], text=True))
    for file in (node, *libraries):
        uncached_copy(file, folder)
    options = [f"--volume={folder}:/node:ro", "--env=LD_LIBRARY_PATH=/node"]
    how = {"files": {"ticks.js": TICKS}, "options": options, "memory_mib": 50, "labels": SERVICE}
    box = programs.program(podman, "ticks", "/node/node", "--max-semi-space-size=1", "/srv/ticks.js", **how)
    answer = why(system, "ticks", '"cause": "PAGE_CACHE"')
    print(*answer["text"], sep="\n")
    eventually(lambda: box.memory == 100 * MIB, "it is raised")
    system.client.await_message("perf/recovered", lambda event: event["workload_id"] == "ticks", timeout_s=60)
    eventually(lambda: sample(system, "ticks").get("memory_refaults") == 0, "it rereads nothing")


STREAMS = """
import os, time
file, due = os.open("/data/film", os.O_RDONLY), time.monotonic()
while True:
    for at in range(120):
        os.pread(file, 1 << 20, at << 20)
        due += 0.04
        time.sleep(max(0, due - time.monotonic()))
    print("round")
"""


@pytest.mark.parametrize("waits", [False, True], ids=["at its own pace", "from a slow disk"])
def test_a_service_that_reads_a_file_in_a_loop_gets_memory_only_if_it_waits(system, podman, waits):
    (folder := podman.directory / (name := f"streams-{waits:d}")).mkdir()
    subprocess.run(["dd", "if=/dev/zero", f"of={folder}/film", "bs=1M", "count=120", "oflag=direct"], check=True)
    disk = subprocess.check_output(["findmnt", "--noheadings", "--output=SOURCE", "-T", folder], text=True)
    options = [f"--volume={folder}:/data:ro", *[f"--device-read-bps={disk.strip()}:12mb"] * waits]
    box = programs.python(podman, name, STREAMS, memory_mib=64, labels=SERVICE, options=options)
    if waits:
        eventually(lambda: box.memory > 64 * MIB, "it is raised", 120)
    else:
        eventually(lambda: logs(box).count("round") >= 5, "it has reread its file", 120)
        assert box.memory == 64 * MIB


JOIN = """
create table rows as select number, md5(number::text) as text from generate_series(1, 1500000) number;
analyze rows;
set work_mem = '200MB';
set min_parallel_table_scan_size = 0;
set parallel_setup_cost = 0;
select count(one.text), count(other.text) from rows one join rows other using (number);
"""


def test_a_dev_shm_that_refuses_postgresql_a_query_is_named(system, podman):
    tools = max(Path("/usr/lib/postgresql").glob("*/bin"), default=None)
    require(tools is not None, "PostgreSQL (apt-get install postgresql)")
    script = f"""
        {tools}/initdb --no-sync --no-locale -A trust -U test /data 2>&1
        {tools}/pg_ctl -D /data -o "-k /data -h '' -c fsync=off" -w start 2>&1
        {tools}/psql -h /data -U test postgres -c "{JOIN}" 2>&1; echo done
        exec /bin/busybox sleep 1000"""
    (data := podman.directory / "data").mkdir()
    os.chown(data, NOBODY, NOBODY)
    options = [f"--user={NOBODY}", "--network=none", f"--volume={data}:/data", "--volume=/bin/sh:/bin/sh:ro"]
    how = {"options": options, "memory_mib": 1024, "labels": SERVICE}
    box = programs.program(podman, "database", "/bin/busybox", "sh", "-c", script, **how)
    eventually(lambda: "\ndone" in logs(box), "the query has ended", 120)
    assert "No space left on device" in logs(box)
    for command in (("status",), ("why", "database")):
        assert "of the 62 MiB of its /dev/shm" in printed(system, "--shm-size", *command, within_s=15)


def test_a_daemon_that_overfills_its_shm_at_its_start_and_handles_sigbus_is_told_the_option(system, podman):
    programs.program(podman, "fails", "false", labels=SERVICE)
    programs.program(podman, "roudi", installed("iox-roudi", "iceoryx"), memory_mib=512, labels=SERVICE)
    assert "was full when it ended" in printed(system, "--shm-size", "why", "roudi", within_s=20)
    assert system.client.heard(f"node/{NODE}/actual")[-1]["ended_with_full_shm"] == ["roudi"]


@pytest.mark.parametrize(
    ("script", "options", "advised"),
    [
        (THREADS, ["--pids-limit=20"], "--pids-limit"),
        (WRITES, ["--shm-size=8m"], "--shm-size"),
        (OPENS, [], "--ulimit nofile"),
    ],
    ids=["processes", "a /dev/shm of another size", "open files"],
)
def test_any_other_limit_that_refuses_something_is_named_with_its_option(system, podman, script, options, advised):
    if script is OPENS and not Path("/proc/self/fd").stat().st_size:
        pytest.skip("Linux counts open files since 6.2")
    programs.python(podman, "refused", script, memory_mib=128, labels=SERVICE, options=options)
    programs.python(podman, "content", "import time; time.sleep(1000)", labels=SERVICE, options=options)
    assert "all is well" not in printed(system, advised, "status", within_s=20)
    printed(system, advised, "why", "refused", within_s=5)
    assert "reached" not in sample(system, "content")


GO = """
package main

import ("os"; "runtime"; "runtime/debug"; "time")

type node struct { next *node; rest [6]*int }

var garbage []byte

func main() {
    if os.Getenv("GOMEMLIMIT") == "" { debug.SetMemoryLimit(64 << 20 / 10 * 9) }
    var live *node
    for count := 0; count < 51 << 20 / 64; count++ { live = &node{next: live} }
    for range time.Tick(10 * time.Millisecond) {
        garbage = make([]byte, 128 << 10)
        runtime.KeepAlive(live)
    }
}
"""


@pytest.mark.parametrize("options", [["--env=GOMEMLIMIT=58MiB"], []], ids=["by its environment", "by itself"])
def test_a_go_service_at_its_soft_limit_is_told_that_its_collector_may_be_the_cause(
    system, podman, tmp_path, options
):
    (tmp_path / "main.go").write_text(GO)
    build = [installed("go", "golang-go"), "build", "-o", "service", "main.go"]
    subprocess.run(build, cwd=tmp_path, env=os.environ | {"GOCACHE": str(tmp_path / "cache")}, check=True)
    name, options = f"go-{len(options)}", [f"--volume={tmp_path}:/go:ro", *options]
    programs.program(podman, name, "/go/service", cpus=0.1, memory_mib=64, labels=SERVICE, options=options)
    answer = why(system, name, "GOMEMLIMIT")
    print(*answer["text"], sep="\n")
    assert re.search(r"collector.* \d+ MiB|\d+ MiB.*collector", " ".join(answer["text"]))
    assert "collector" in printed(system, "GOMEMLIMIT", "recommend", name)


def test_a_leak_is_forecast_and_named_after_its_kill(system, podman):
    box = programs.python(podman, "leak", LEAKS, memory_mib=64, labels=SERVICE)
    assert re.search(
        r"grew by (9[.0-9]*|10) MiB/s", printed(system, "will reach its maximum of 256 MiB", "status")
    )
    eventually(lambda: not runs(box), "it is killed")
    answer = why(system, "leak", "OOM-killed")
    print(*answer["text"], sep="\n")
    assert "cause: likely a memory leak" in answer["text"]
    assert re.search(r"if it leaks, mend it.*if it should level off.*memory-max=512Mi", str(answer))
    printed(system, "likely a memory leak", "recommend", "leak")
    assert "--memory=512m" in printed(system, "--memory", "recommend", "leak", "--format", "podman")


def test_a_short_ramp_that_is_killed_at_its_maximum_is_not_called_a_leak(system, podman):
    box = programs.python(podman, "ramp", RAMP, memory_mib=64, labels=SERVICE)
    eventually(lambda: not runs(box), "it is killed")
    assert "likely a memory leak" not in str(why(system, "ramp", "memory-max=512"))
    assert "leak" not in printed(system, "OOM-killed", "status", "ramp")


SPINS = "while true; do :; done"


def test_a_service_that_waits_longer_after_its_raise_was_not_helped(system, podman):
    """It waits behind a neighbour on one processor. Just as its weight is raised, a heavier one wakes up."""
    wakes = f"trap '{SPINS}' USR1; /bin/busybox sleep 1000 & wait"
    how = {"options": ["--cpuset-cpus=0"], "memory_mib": 64}
    programs.program(podman, "rival", "/bin/busybox", "sh", "-c", SPINS, **how)
    weighs_more = how | {"options": [*how["options"], "--cpu-shares=16384"]}
    heavy = programs.program(podman, "heavy", "/bin/busybox", "sh", "-c", wakes, **weighs_more)
    programs.program(podman, "waits", "/bin/busybox", "sh", "-c", SPINS, cpus=1, labels=SERVICE, **how)
    system.client.await_message("scaling/action", lambda body: body["workload_id"] == "waits", timeout_s=60)
    os.kill(heavy.pid, signal.SIGUSR1)
    effect = system.client.await_message("perf/effect", lambda body: body["workload_id"] == "waits", timeout_s=90)
    assert effect["after"] > effect["before"], effect
    assert (effect["helped"], effect["verdict"]) == (False, "CANNOT_TELL")
    assert "helped" not in printed(system, "% of the time before", "why", "waits", within_s=15)


def test_kills_at_two_limits_are_told_apart(system, podman):
    grow = "trap '/bin/busybox tail /dev/zero' USR1; while true; do /bin/busybox sleep 0.1; done"
    box = Box(podman, "twice", podman.run("twice", "sh", "-c", grow, memory_mib=256))
    for count, mib in ((1, 256), (2, 64)):
        box.write_memory(mib * MIB)
        eventually(
            lambda mib=mib: sample(system, "twice").get("limits", {}).get("memory_limit") == mib, "it is set"
        )
        os.kill(box.pid, signal.SIGUSR1)
        system.client.await_message(
            f"perf/health/{NODE}/twice", lambda body, count=count: body["oom_kills"] == count
        )
    for command in (("status",), ("why", "twice")):
        printed(system, "at 256 MiB, and then at its own limit of 64 MiB", *command, within_s=10)
    assert "own limit of 256 MiB" in printed(system, "own limit of 64 MiB", "history", "twice", within_s=10)
