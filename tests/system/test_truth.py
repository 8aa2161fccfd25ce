"""No screen contradicts the kernel. Real containers have peaks, kills and restarts under default settings."""

import json
import math
import random
import re
import select
import signal
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial

import pytest

from tests.cli.system import Configuration
from tests.fixtures import programs
from tests.fixtures.broker import free_port
from tests.fixtures.waiting import eventually
from tests.system.bench import NODE, running
from tests.system.test_instant import STATUS, watcher_of

pytestmark = pytest.mark.alone

BASELINE = 64
SERVICE = {"piriscale.class": "service"}
HEIGHT_SLACK_MIB = 8
"""The test reads only anonymous memory, while page tables and other kernel memory cannot be reclaimed either."""
TIME_SLACK_S = 2.5
APART_S = 5
"""Peaks that are closer together may be shown as one."""
DENIALS = ("needless", "by itself", "look into the application", "done: no raise", "thresholds changed")
GROWS = """
import os, socket, time

def grow(mib, mib_s, hold_s):
    heap = []
    for _ in range(int(mib)):
        heap.append(b"x" * (1 << 20))
        time.sleep(1 / mib_s)
    time.sleep(hold_s)
"""
SERVES = """
server = socket.create_server(("127.0.0.1", {port}))
while True:
    with server.accept()[0] as client:
        if order := client.recv(100).split():
            if not os.fork():
                grow(*map(float, order))
                os._exit(0)
            os.wait()
"""


@dataclass
class Measured:
    """What the kernel's files showed during one order."""

    began: float
    ended: float = 0.0
    highest: int = 0
    kills: list[float] = field(default_factory=list)


class Program:
    """A container whose child process grows on request."""

    def __init__(self, podman, name, labels=SERVICE):
        self.name, self.port, self.orders = name, free_port(), []
        script = GROWS + SERVES.format(port=self.port)
        self.box = programs.python(
            podman, name, script, port=self.port, cpus=0.4, memory_mib=BASELINE, labels=labels
        )

    def counter(self, *places):
        """The first of these counters that the cgroup has. They differ between cgroup v1 and v2."""
        for file, key in places:
            path = self.box.directory("memory") / file
            if path.exists() and (found := re.search(rf"^{key} (\d+)", path.read_text(), re.MULTILINE)):
                return int(found[1])
        raise AssertionError(places)

    def used(self):
        return self.counter(("memory.stat", "total_rss"), ("memory.stat", "anon")) >> 20

    def kills(self):
        return self.counter(("memory.oom_control", "oom_kill"), ("memory.events", "oom_kill"))

    def order(self, mib, mib_s, hold_s):
        connection = socket.create_connection(("127.0.0.1", self.port), timeout=10)
        connection.sendall(f"{mib} {mib_s} {hold_s}".encode())
        return connection

    def peak(self, *order):
        seen, before, done = Measured(time.time()), self.kills(), False
        with self.order(*order) as connection:
            while not done:
                assert time.time() < seen.began + 60
                done = bool(select.select([connection], [], [], 0.01)[0])
                seen.highest = max(seen.highest, self.used())
                seen.kills += [time.time()] * (self.kills() - before - len(seen.kills))
        seen.ended = time.time()
        self.orders.append(seen)
        return seen

    def restart(self):
        self.box.podman.command("restart", "--time", "0", self.name)
        programs.await_listening(self.box, self.port)


@contextmanager
def system_on(podman, memory=None):
    """`memory` is what the containers share, MiB; None: the whole machine."""
    agent = {"podman_url": podman.url, "metrics_interval_s": 1}
    small = {"resource_manager": {"reserved": {"cpu": "0m", "memory": 0}}} if memory else {}
    with running(agent | ({"capacity": {"cpu": "2", "memory": memory}} if memory else {}), **small) as system:
        yield system
        assert "Traceback" not in system.log


def await_permit(system, *names):
    system.client.await_message(STATUS, lambda one: {*names} <= {its["workload_id"] for its in one["workloads"]})


def cli(system, *words):
    return Configuration(system.configuration, system.port).cli(*words)


def settled(check):
    """Screens may lag behind the kernel for a moment."""
    end = time.monotonic() + 30
    while True:
        try:
            return check()
        except AssertionError:
            if time.monotonic() > end:
                raise
            time.sleep(0.5)


def printed(system, words, *command):
    """What a command prints, once that contains these words."""

    def check():
        text = cli(system, *command).stdout
        assert words in " ".join(text.split()), text
        print(text)
        return " ".join(text.split())

    return settled(check)


def check_history(system, program):
    """Returns the peaks. One that was killed just above its baseline may or may not have been seen."""
    peaks = json.loads(cli(system, "history", program.name, "--json").stdout).get("peaks", [])
    matched = 0
    for order in program.orders:
        its = [one for one in peaks if order.began <= one["since"] / 1000 <= order.ended + TIME_SLACK_S]
        matched += len(its)
        assert len(its) <= 1 and (order.kills or len(its) == (order.highest > BASELINE)), (order, peaks)
        for peak in its:
            assert (peak["baseline"], peak["oom_kills"], "lasted_ms" in peak) == (BASELINE, len(order.kills), True)
            assert order.kills or abs(peak["highest"] - order.highest) <= HEIGHT_SLACK_MIB, (order, peak)
    assert matched == len(peaks), (program.orders, peaks)
    rescues = sum(not one["oom_kills"] for one in peaks)
    assert cli(system, "history", program.name).stdout.count("raised in time") == rescues
    assert system.metric("piriscale_memory_rescues_total", workload=program.name) == rescues
    return peaks


def check_kills(system, program, kills):
    (state,) = (
        one
        for one in json.loads(cli(system, "status", "--json").stdout)["workloads"]
        if one["workload_id"] == program.name
    )
    health = state.get("health", {})
    assert health.get("oom_kills", 0) == len(kills)
    assert not kills or abs(health["killed_at"] / 1000 - kills[-1]) <= TIME_SLACK_S
    assert ("killed for lack of memory" in cli(system, "status", program.name).stdout) == bool(kills)


def check_why(system, program, peaks, kills):
    text = "\n".join(json.loads(cli(system, "why", program.name, "--json").stdout)["text"])
    assert ("killed" in text) == bool(kills), text
    assert ("raised in time" in text) == bool(peaks and not peaks[-1]["oom_kills"]), text
    for moment in re.findall(r"(?:OOM-killed, at|before that, by) (.{19})", text):
        shown = datetime.fromisoformat(moment).replace(tzinfo=UTC).timestamp()
        assert abs(shown + 0.5 - kills[-1]) <= TIME_SLACK_S, (text, kills)
    assert "node was full" not in text and "watcher did not work" not in text, text
    if "raised in time" in text.partition("\n")[0] or "near its limit" in text:
        assert kills or not peaks or not any(words in text for words in DENIALS), text
    killed_under = re.search(r"^killed: \d.* limit of (\d+) MiB", text, re.MULTILINE)
    last_kill = next((one for one in reversed(program.orders) if one.kills), None)
    assert not killed_under or int(killed_under[1]) >= last_kill.highest, (text, last_kill)
    assert not (killed_under and int(killed_under[1]) > BASELINE and "done: no raise" in text), text
    return text


def check_effects(system, program):
    """A raise is not needless if the usage passed the earlier limit, and a kill in its peak is no help."""
    actions = {one["action_id"]: one for one in system.client.heard("scaling/action")}
    for effect in system.client.heard("perf/effect"):
        action = actions[effect["action_id"]]
        earlier = [one for one in program.orders if one.began <= action["ts"] / 1000]
        if effect["workload_id"] != program.name or "memory_limit" not in action["target"] or not earlier:
            continue
        if earlier[-1].highest > action["current"]["memory_limit"]:
            assert effect["verdict"] != "NEEDLESS", effect
        if earlier[-1].kills and earlier[-1].kills[0] < effect["ts"] / 1000 and effect["helped"]:
            assert any(
                one.highest > effect.get("oom_limit", math.inf) for one in program.orders[len(earlier) :]
            ), effect


def check_screens(system, program):
    kills = [at for order in program.orders for at in order.kills]
    check_kills(system, program, kills)
    check_effects(system, program)
    print(program.orders, check_why(system, program, check_history(system, program)[::-1], kills), sep="\n")


def draw(dice, rounds):
    """What one program does in each round: a restart or not, and an order."""
    sizes = dice.sample([30, dice.randint(80, 110), dice.randint(130, 200), 400], rounds)
    return [
        (dice.random() < 0.3, (mib, dice.choice([mib / 2, 200, 800]), dice.choice([0.2, 1.5]))) for mib in sizes
    ]


def act(program, restarts, order):
    if restarts:
        program.restart()
    program.peak(*order)


@pytest.mark.parametrize(
    ("seed", "rounds"), [(1, 2), *(pytest.param(seed, 4, marks=pytest.mark.extended) for seed in range(2, 6))]
)
def test_no_screen_contradicts_the_kernel(own_podman, seed, rounds):
    dice = random.Random(seed)
    with system_on(own_podman) as system, ThreadPoolExecutor() as pool:
        labels = {"web": SERVICE, "map": SERVICE, "job": {"piriscale.class": "background"}}
        plans = {Program(own_podman, name, its): draw(dice, rounds) for name, its in labels.items()}
        await_permit(system, *labels)
        for number in range(rounds):
            for done in [pool.submit(act, program, *plan[number]) for program, plan in plans.items()]:
                done.result()
            time.sleep(APART_S)
            for program in plans:
                settled(partial(check_screens, system, program))
        orders = [one for program in plans for one in program.orders]
        assert any(one.kills for one in orders) and any(one.highest > BASELINE and not one.kills for one in orders)
        print(cli(system, "history", "--since", "1h").stdout, cli(system, "status").stdout)


@pytest.mark.extended
def test_a_service_that_stays_above_its_created_limit_was_saved_and_depends_on_piriscale(own_podman):
    with system_on(own_podman) as system:
        web = Program(own_podman, "web")
        await_permit(system, "web")
        with web.order(85, 40, 300):
            text = printed(system, "next start may depend on piriscale", "why", "web")
            assert "raised in time" in text and not any(words in text for words in DENIALS)
            assert "`piriscale status`" not in printed(system, "After=piriscale-agent.service", "status")
            assert cli(system, "status").exit_code == 0
            assert system.metric("piriscale_outgrown_memory_bytes", node=NODE) == BASELINE << 20


@pytest.mark.extended
@pytest.mark.parametrize("options", [[], ["--rm"]])
@pytest.mark.parametrize("idle_s", [0, 4])
def test_a_short_job_was_saved(own_podman, options, idle_s):
    with system_on(own_podman) as system:
        await_permit(system, Program(own_podman, "web").name)
        script, labels = GROWS + f"time.sleep({idle_s}); grow(110, 800, 0.1)", {"piriscale.class": "background"}
        programs.python(own_podman, "job", script, cpus=1, memory_mib=BASELINE, labels=labels, options=options)
        printed(system, "3 s or less", "history")
        text = printed(system, "job on bench-1 peaked at 11", "why", "job")
        assert not any(words in text for words in (*DENIALS, "no raise"))


@pytest.mark.parametrize("restart", ["no", pytest.param("on-failure", marks=pytest.mark.extended)])
def test_a_kill_just_after_a_raise_is_reported_at_the_raised_limit(own_podman, restart):
    with system_on(own_podman) as system:
        port, labels = free_port(), SERVICE | {"piriscale.memory-max": "140Mi"}
        waits = f"server = socket.create_server(('127.0.0.1', {port}))\nwhile not server.accept()[0].recv(1): pass"
        how = {"port": port, "labels": labels, "options": [f"--restart={restart}"]}
        programs.python(own_podman, "web", f"{GROWS}{waits}\ngrow(400, 500, 0)", memory_mib=BASELINE, **how)
        await_permit(system, "web")
        with socket.create_connection(("127.0.0.1", port)) as connection:
            connection.sendall(b"!")
        # The advice appears at once. The kill's limit and its obstacle follow with the next health message.
        text = printed(system, "instant raises end at its maximum of 140 MiB", "why", "web")
        assert "was OOM-killed" in text and "limit of 140 MiB" in text and "piriscale.memory-max=" in text
        assert "no raise came" not in text


@pytest.mark.extended
def test_a_kill_on_a_full_node_names_who_held_the_memory(own_podman):
    with system_on(own_podman, memory=320) as system:
        web, holder = Program(own_podman, "web"), Program(own_podman, "holder")
        await_permit(system, "web", "holder")
        with holder.order(170, 100, 300):
            eventually(lambda: holder.used() > 170, "the holder has grown")
            assert web.peak(200, 100, 0).kills
            for command in ("why", "status"):
                text = printed(system, "the node was full: holder held", command, "web")
                assert 170 < int(re.search(r"holder held (\d+)", text)[1]) <= 256
                assert "more memory" not in text and "preallocate" not in text


@pytest.mark.extended
def test_a_kill_while_the_watcher_hangs_is_blamed_on_the_watcher(own_podman):
    with system_on(own_podman) as system:
        web = Program(own_podman, "web")
        await_permit(system, "web")
        time.sleep(3)  # its start is over
        watcher_of(system).send_signal(signal.SIGSTOP)
        assert web.peak(200, 800, 0).kills
        assert "too fast" not in printed(system, "cause the watcher did not work", "why", "web")


@pytest.mark.extended
@pytest.mark.parametrize("mib_s", [40, 150, 400])
def test_without_instant_raises_a_kill_is_never_called_help(own_podman, mib_s):
    with system_on(own_podman) as system:
        web = Program(own_podman, "web", SERVICE | {"piriscale.instant": "false"})
        printed(system, "is a service", "why", "web")
        web.peak(100, mib_s, 1.5)
        time.sleep(2 * APART_S)
        settled(partial(check_screens, system, web))


@pytest.mark.extended
@pytest.mark.parametrize("restart", ["no", "on-failure"])
def test_a_kill_at_a_start_before_piriscale_is_no_recovery(own_podman, restart):
    how = {"labels": SERVICE, "options": [f"--restart={restart}"]}
    programs.python(own_podman, "store", GROWS + "grow(120, 200, 300)", cpus=0.4, memory_mib=BASELINE, **how)
    eventually(lambda: own_podman.command("events", "--stream=false", "--filter=event=died"), "it is killed")
    with system_on(own_podman) as system:
        printed(system, "OOM-killed", "why", "store")
        time.sleep(APART_S)
        text = printed(system, "OOM-killed", "why", "store")
        assert "recovered" not in text and "preallocate" not in text


@pytest.mark.extended
def test_a_kill_at_the_first_start_asks_for_more_memory(own_podman):
    with system_on(own_podman) as system:
        labels = SERVICE | {"piriscale.instant": "false"}
        programs.python(own_podman, "model", 'b"x" * (120 << 20)', cpus=1, memory_mib=BASELINE, labels=labels)
        printed(system, "killed just after its start", "why", "model")
        assert "preallocate" not in printed(system, "--memory=128m", "why", "model")
