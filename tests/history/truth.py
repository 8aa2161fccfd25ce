"""Verdicts against the truth: `python -m tests.history.truth [SEEDS [FIRST]]`.

A seed plants a cause in the model of queues. It is played with and without raises; the difference is the truth.
"""

import math
import random
import sys
from collections import Counter
from contextlib import closing
from statistics import fmean

from components.cli.commands.why import answer
from components.history.recording.recorder import in_memory
from components.history.store import Filter
from components.node_agent.runtime import OomKills
from schemas.limits import MEMORY, Amount
from schemas.messages.metrics import AppMetrics, OomCause
from schemas.messages.scaling import ScalingControl
from tests.fixtures.driver import Driver
from tests.integration.queues import QueueVehicle
from tests.integration.vehicle import NODE

SOME_HELP, TRUE_HELP = 0.9, 0.5
"""Shares of the mean latency without raises. Above the first, "helped" is wrong. Below the second, it is due.

Between them lies a queue that only grows more slowly, until its load ends.
"""


class Play(QueueVehicle):
    """The service `web`, and a recorder. What `added_ms` gives comes on top of the time in its queue."""

    def __init__(self, seed=0, *, raises=True, **sections):
        self.recorder, self._heard = Driver(), 0
        self.latencies, self.silent, self.added_ms = [], False, lambda: 0
        self.recorder.start(in_memory())
        super().__init__(**sections)
        self.rng, self.noise = random.Random(seed), random.Random(f"noise {seed}")
        self.publish(ScalingControl(paused=not raises))

    def close(self):
        super().close()
        self.recorder.close()

    def publish(self, message):
        if isinstance(message, AppMetrics):
            message = message.model_copy(update={"latency_ms": message.latency_ms + self.added_ms()})
            self.latencies.append((self.now.epoch_ms, message.latency_ms))
            if self.silent:
                return
            self.said.append((self.seconds, message))
        super().publish(message)

    def service(self, name="web", cpu=None, **fields):
        """A service that is in time, and has been for a while."""
        drawn = {
            "cost_s": self.rng.choice((0.002, 0.005, 0.01)),
            "poisson": self.rng.random() < 0.5,
            "sample_s": self.rng.choice((0.1, 0.25, 0.5, 1)),
            "seed": self.rng.randrange(2**32),
            "load": 0.04,
        }
        found = self.serve(name, cpu or self.rng.randrange(150, 350, 10), **drawn | fields)
        self.wait(self.rng.uniform(8, 12))
        return found

    def spin(self, web):
        """It takes all CPU that it gets, and its answers do not depend on that."""
        web.load, web.cost_s, self.latency["web"] = 2, 0.05, 20

    def crowd(self):
        for number in range(self.rng.randrange(5, 8)):
            self.serve(f"busy{number}", 1000, load=2, cost_s=0.5, threshold_ms=None)

    def use_memory(self, mib):
        self.runtime.set_usage("web", Amount(memory=mib))

    def kill(self, fate=None, then_mib=None):
        """An OOM kill at the limit of `web`. It hits a worker, or ends the container, which may restart."""
        runtime, fate = self.runtime, fate or self.rng.choice(("worker", "ends", "restarts"))
        if fate == "worker":
            runtime._oom_kills.append(
                OomKills(runtime.find("web"), 1, runtime.limits_of("web"), OomCause.CONTAINER)
            )
            return
        runtime.oom_kill("web")
        self.changed()
        if fate == "restarts":
            self.wait(self.rng.uniform(0.3, 2))
            runtime.restart("web")
            if then_mib is not None:
                self.use_memory(then_mib)
            self.changed()

    @property
    def episodes(self):
        """Those of `web`, the newest first."""
        clock = self.recorder.clock
        clock.epoch_s = self.now.epoch_ms / 1000 - self.seconds
        for clock.seconds, message in self.said[self._heard :]:
            self.recorder.deliver(message)
        self._heard = len(self.said)
        self.recorder.advance(1)
        return self.recorder.component.episodes(Filter(limit=1000, workload="web"))

    def mean_ms(self, episode):
        """The latency in the time of an episode, which may be another play's."""
        until = episode.since + episode.recorded_ms + 1000
        return fmean(ms for at, ms in self.latencies if episode.since <= at <= until)


# Each plants its cause, and returns the words by which `why` may name it. All words of a tuple must be there.


def own_limit(play):
    web = play.service(threads=play.rng.choice((1, 2)))
    web.load = play.rng.uniform(1.2 * play.cpu("web") / 1000, 0.8 * web.threads)
    play.wait(play.rng.uniform(4, 20))
    web.load = 0.04
    play.wait(8)
    return ["cause: its own CPU limit\n"]


def neighbours(play):
    play.service(cpu=1000, load=play.rng.uniform(0.4, 0.6))
    play.crowd()
    play.wait(25)
    return ["cause: busy neighbours: busy"]


def slow_dependency(play):
    """Either a container that is short, or something far away while its own limit is tight."""
    if play.rng.random() < 0.5:
        play.answers_as["web"] = tiles = play.service("tiles", threshold_ms=None)
        play.service(labels={"depends_on": "tiles"})
        tiles.load = play.rng.uniform(0.45, 0.8)
        play.wait(25)
        return ["cause: what it depends on is short: tiles"]
    play.service(cpu=300, load=play.rng.uniform(0.1, 0.27), cost_s=0.002)
    delay_ms = play.rng.uniform(200, 2000)
    play.added_ms = lambda: delay_ms * play.noise.uniform(0.8, 1.2)
    play.wait(play.rng.uniform(3, 45))
    play.added_ms = lambda: 0
    play.wait(10)
    return ["cause: nothing of its own is short"]


def hung(play):
    play.spin(play.service())
    level_ms, spread = play.rng.uniform(400, 3000), play.rng.uniform(0, 0.5)
    play.added_ms = lambda: level_ms * play.noise.uniform(1 - spread, 1 + spread)
    play.wait(70)
    return ["result: did not help"]


def noise(play):
    """Its latency crosses the threshold by chance. It is idle, near its limit, or spins."""
    web = play.service(cpu=300, load=play.rng.choice((0.04, 0.25)), cost_s=0.002)
    if play.rng.random() < 0.5:
        play.spin(web)
    median_ms, sigma = play.rng.uniform(50, 110), play.rng.uniform(0.2, 0.7)
    play.added_ms = lambda: median_ms * math.exp(play.noise.gauss(0, sigma))
    play.wait(40)
    return ["no episode", "cause: nothing of its own is short", "noise", "did not help", "needless"]


def load_ends(play):
    """More load than any raise can carry."""
    crowded = play.rng.random() < 0.5
    web = play.service(cpu=1000 if crowded else None)
    if crowded:
        play.crowd()
    web.load = play.rng.uniform(1.2, 2.5)
    play.wait(play.rng.uniform(5, 25))
    web.load = 0.04
    play.wait(15)
    return ["the load ended"]


def silent_sender(play):
    web = play.service()
    if play.rng.random() < 0.5:
        play.spin(web)
    play.added_ms = lambda: 500
    play.wait(play.rng.uniform(4, 15))
    play.silent, web.load = True, 0
    play.wait(25)
    return ["the samples stopped"]


KILL_FIRST = ("OOM-killed", "UTC\nkilled: 1 process was killed", "of 256 MiB\n")
UNTRUE_AFTER_A_KILL = ("did not help", "needless", "did not prevent", "look into the application")


def oom_kill(play):
    play.service()
    play.kill()
    play.wait(30)
    return [(*KILL_FIRST, "cause: its own memory limit")]


def oom_kill_beside_another_cause(play):
    if play.rng.random() < 0.5:
        play.service(cpu=1000, load=play.rng.uniform(0.4, 0.6))
        play.crowd()
        seconds = ["also: busy neighbours", "also: the node is full: it waits for busy"]
    else:
        play.service().load = play.rng.uniform(1.2, 2.5)
        seconds = ["also: "]
    for _ in play.run(20):  # the play without raises may never diagnose the second cause
        if (plan := play.plan("web")) and any(one.limit for one in plan.diagnoses or ()):
            break
    play.wait(play.rng.uniform(0, 0.3))
    play.kill()
    play.wait(15)
    return [(*KILL_FIRST, "cause: its own memory limit", second) for second in seconds]


def oom_kill_and_restart(play):
    """Its memory outgrows the limit at once or in steps. It restarts with little, slowly or not.

    Its peak may return.
    """
    web = play.service()
    for share in (0.7, 0.85, 0.97)[: play.rng.choice((0, 3))]:
        play.use_memory(round(256 * share))
        play.wait(0.02)
    play.use_memory(limit := play.memory("web"))  # the watcher may have raised it
    play.kill("restarts", then_mib=play.rng.randrange(5, 60))
    web.load, slow_start_ms = play.rng.choice(((0.04, 0), (0.6, 0), (0.04, 2000)))
    play.added_ms = lambda: slow_start_ms
    play.wait(play.rng.choice((2, 5, 40)))
    web.load, play.added_ms = 0.04, lambda: 0
    play.wait(play.rng.uniform(8, 20))
    verdict = "result: cannot tell"
    if play.rng.random() < 0.5 and play.memory("web") == 2 * limit:
        play.use_memory(play.rng.randrange(270, 380) * limit // 256)
        verdict = "result: helped"
    play.wait(play.rng.choice((5, 90)))
    next_run = f"the next run has {MEMORY.words(2 * limit)}"
    return [
        (*KILL_FIRST[:2], f"of {limit} MiB\n", "cause: its own memory limit\n", next_run, verdict, "recommend")
    ]


CAUSES = (own_limit, neighbours, slow_dependency, hung, noise, load_ends, silent_sender)
KILLS = (oom_kill, oom_kill_beside_another_cause, oom_kill_and_restart)
"""These are counted apart. A kill must always be named, and among the others it would hide their misses."""


def judge(seed, causes=CAUSES):
    """The counts of one seed, and what `why` says of the episode with a kill, or else of the longest."""
    plant = causes[seed % len(causes)]
    with closing(Play(seed)) as play, closing(Play(seed, raises=False)) as without:
        names, _ = plant(play), plant(without)
        episodes = play.episodes
    longest = max(episodes, key=lambda one: (one.killed, one.late_ms), default=None)
    text = "\n".join(answer((NODE, "web"), None, longest).document()["text"])
    choices = ([one] if isinstance(one, str) else one for one in names)
    named = any(all(words in text for words in choice) for choice in choices)
    untrue = longest is not None and longest.killed and any(words in text for words in UNTRUE_AFTER_A_KILL)
    counts = Counter(seeds=1, named=int(named and not untrue))
    for episode in (one for one in episodes if one.raised and not one.killed):  # a kill distorts the latencies
        share = play.mean_ms(episode) / without.mean_ms(episode)
        some, true = share <= SOME_HELP, share <= TRUE_HELP
        said = episode.effect is not None and episode.effect.helped
        counts += Counter(
            raised=1, some=some, true=true, said=said, wrong=said and not some, recognised=said and true
        )
    return counts, text


def meets_goals(counts):
    return (
        counts["wrong"] <= 0.01 * counts["said"]
        and counts["recognised"] >= 0.9 * counts["true"] > 0
        and counts["named"] >= 0.95 * counts["seeds"]
    )


def main(seeds=500, first=0):
    by_cause = {plant.__name__: Counter() for plant in CAUSES}
    for seed in range(first, first + seeds):
        (counts, text), name = judge(seed), CAUSES[seed % len(CAUSES)].__name__
        by_cause[name] += counts
        if counts["wrong"] or counts["true"] > counts["recognised"] or not counts["named"]:
            print(f"seed {seed}, {name}: {dict(counts)}\n{text}\n")
    total = sum(by_cause.values(), Counter())
    for name, counts in {**by_cause, "all": total}.items():
        print(name, dict(counts))
    return 0 if meets_goals(total) else 1


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
