"""`piriscale demo`, as a user runs it, and what it leaves behind: nothing."""

import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
import tomllib
from collections.abc import Iterator
from pathlib import Path
from statistics import median

import pytest

from components.cli.demo.private_podman import missing
from tests.fixtures.broker import has_mosquitto
from tests.requirements import require
from tests.system.checker import Checker

COMMAND = [str(Path(sys.executable).with_name("piriscale")), "demo"]
WITHIN_S = 110


def left_behind(folder: Path) -> list[str]:
    """Files, mounts and processes that name the folder."""
    found = [str(path) for path in folder.iterdir()]
    found += [line for line in Path("/proc/self/mountinfo").read_text().splitlines() if str(folder) in line]
    for process in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            command = process.read_bytes().replace(b"\0", b" ").decode(errors="replace")
        except OSError:
            continue  # ended while we looked
        found += [command] if str(folder) in command else []
    return found


def start(folder: Path, *options: str, path: str | None = None) -> subprocess.Popen[str]:
    environment = {**os.environ, "TMPDIR": str(folder), "COLUMNS": "100"}
    if path is not None:
        environment["PATH"] = path
    return subprocess.Popen(
        [*COMMAND, *options], env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    )


@contextlib.contextmanager
def checked(folder: Path, demo: subprocess.Popen[str]) -> Iterator[None]:
    """With the checker beside a demo, as soon as its broker answers."""
    end = time.monotonic() + WITHIN_S
    with contextlib.ExitStack() as beside:
        while time.monotonic() < end:
            assert demo.poll() is None, f"the demo ended with {demo.returncode}: {demo.communicate()}"
            for file in folder.glob("*/piriscale.toml"):
                try:
                    beside.enter_context(Checker(tomllib.loads(file.read_text())["broker"]["port"]))
                except OSError, tomllib.TOMLDecodeError, KeyError:
                    continue
                yield
                return
            time.sleep(0.1)
        raise AssertionError("the demo's broker does not answer")


@pytest.fixture
def folder() -> Path:
    """A short name, since a socket below it has at most 107 bytes."""
    return Path(tempfile.mkdtemp(prefix="ps-"))


@pytest.mark.parametrize(
    "simulated", [pytest.param(False, marks=pytest.mark.alone), True], ids=["podman", "simulated"]
)
def test_the_demo_cures_a_cpu_peak_and_survives_a_memory_peak(folder: Path, simulated: bool) -> None:
    require(has_mosquitto(), "mosquitto")
    require(simulated or missing() is None, missing() or "")
    demo = start(folder, "--json", *(["--simulated"] if simulated else []))
    with checked(folder, demo):
        out, err = demo.communicate(timeout=WITHIN_S)
    assert demo.returncode == 0, err
    assert max(map(len, err.splitlines())) <= 100
    told = json.loads(out.splitlines()[-1])
    assert told["simulated"] is simulated
    assert told["runtime"].startswith("simulated" if simulated else "podman ")
    assert told["sync_state"] == "SYNCHRONIZED"
    assert told["after"]["cpu_limit"] > told["before"]["cpu_limit"]
    assert told["after"]["memory_limit"] == told["before"]["memory_limit"]
    assert told["after"]["latency_ms_p50"] < told["threshold_ms"] < told["before"]["latency_ms_p50"]
    if not simulated:
        assert told["after"]["throttled_percent"] < told["before"]["throttled_percent"]
    assert told["event_to_verified_ms"] > 0
    assert told["action_id"]
    assert told["peaks"][0]["late"] > 0
    assert told["again"]["cpu_limit"] > told["before"]["cpu_limit"], "it is ready when the second peak begins"
    assert told["again"]["latency_ms_p50"] < told["threshold_ms"]
    assert told["job"]["borrowed"] > 0
    peak = told["memory_peak"]
    assert peak["plain"]["memory_limit"] == peak["created_mib"] < peak["peak_mib"]
    assert not peak["plain"]["survived"]
    assert peak["instant"] is not simulated
    assert [one["workload"] for one in peak["turns"]] == (["sim-3"] if simulated else ["camera", "lidar"])
    assert peak["preallocated"] == peak["turns"][0]
    for turn in peak["turns"]:
        assert turn["survived"]
        assert peak["peak_mib"] < turn["memory_limit"] <= 4 * peak["created_mib"]
        assert (f"node/demo-ecu/instant  {turn['workload']} " in err) is not simulated
    assert ("lidar got the unused part of the raise of camera" in err) is not simulated
    assert ("shows preallocation instead" in err) is simulated
    together = told.get("together", [])
    assert [one["workload"] for one in together] == ([] if simulated else ["radar", "voice"])
    assert all(
        one["cpu_limit"] > one["needs"] and one["latency_ms_p50"] < told["threshold_ms"] for one in together
    )
    assert all(f"node/demo-ecu/instant  {one['workload']} " in err for one in together)
    assert ("navigation publishes its own latency" in err) is not simulated
    if not simulated:
        assert len(together[1]["published_ms"]) > 10
        assert median(together[1]["published_ms"]) < told["threshold_ms"]
    for step in ("perf/degraded", "scaling/action", "capacity granted", "applied and read back", "verified"):
        assert step in err, "the whole chain is shown"
    assert "generation" not in err
    assert "reconcile requested" not in err, "no instant raise cuts the chain short"
    assert ("would be OOM-killed" if simulated else "was OOM-killed") in err
    assert left_behind(folder) == []
    folder.rmdir()


@pytest.mark.parametrize("number", [signal.SIGINT, pytest.param(signal.SIGTERM, marks=pytest.mark.extended)])
def test_interrupted_in_the_middle_it_cleans_up(folder: Path, number: signal.Signals) -> None:
    require(has_mosquitto(), "mosquitto")
    require(missing() is None, missing() or "")
    demo = start(folder)
    assert demo.stdout is not None
    for line in demo.stdout:
        if "late means above" in line:
            break
    time.sleep(0.3)
    demo.send_signal(number)
    demo.communicate(timeout=WITHIN_S)
    assert demo.returncode == 130
    assert left_behind(folder) == []
    folder.rmdir()


@pytest.mark.extended
def test_a_reader_who_has_seen_enough_ends_it_and_it_cleans_up(folder: Path) -> None:
    require(has_mosquitto(), "mosquitto")
    demo = start(folder, "--simulated")
    assert demo.stdout is not None
    assert demo.stderr is not None
    for line in demo.stdout:
        if "late means above" in line:
            break
    demo.stdout.close()
    said = demo.stderr.read()
    demo.stderr.close()
    assert (demo.wait(timeout=WITHIN_S), said) == (0, "")
    assert left_behind(folder) == []
    folder.rmdir()


@pytest.mark.extended
def test_its_result_counts_though_nobody_reads_the_story(folder: Path) -> None:
    # Else a script that reads the JSON saw exit code 0, and no JSON.
    require(has_mosquitto(), "mosquitto")
    demo = start(folder, "--json", "--simulated")
    assert demo.stdout is not None
    assert demo.stderr is not None
    demo.stderr.close()
    out = demo.stdout.read()
    demo.stdout.close()
    assert demo.wait(timeout=WITHIN_S) == 0
    assert json.loads(out)["sync_state"] == "SYNCHRONIZED"
    assert left_behind(folder) == []
    folder.rmdir()


def test_without_podman_it_says_what_is_missing(folder: Path, tmp_path: Path) -> None:
    require(has_mosquitto(), "mosquitto")
    require(os.geteuid() == 0, "root")
    demo = start(folder, path=str(tmp_path))
    out, err = demo.communicate(timeout=WITHIN_S)
    assert demo.returncode == 1
    said = out + err
    if "podman" not in said:  # found where administrators' programs are, though PATH has it not
        pytest.skip("Podman is in a folder that is always searched")
    assert "apt-get install podman" in said
    assert "--simulated" in said
