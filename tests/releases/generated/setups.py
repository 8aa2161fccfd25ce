"""Draws a setup from a seed: containers with labels, a configuration file, and the load in each phase.

Two of three seeds give a node with room for all, whose containers have every kind of source. The third gives a
full node, whose containers publish their own samples and compete for CPU. What one container gets depends on
the others only there. The seeds from `FIRST_LIFE` on give the setups of `lives.py` instead, and those from
`FIRST_RUNS` on the setups of `runs.py`.
"""

import random
from dataclasses import asdict

from tests.releases.generated.lives import RESERVED_MIB, life
from tests.releases.generated.runs import several_runs
from tests.releases.generated.sources import IDLE, SOURCES, Workload, own_samples
from tests.releases.release import FOURTH

PEAK_S, CALM_S, LONG_CALM_S = 9, 14, 200
FIRST_PORT = 8000
FIRST_LIFE, FIRST_RUNS = 1000, 2000
KINDS_IN_TURN = 2
"""So many containers of each node with room take the next kinds of source, so that a few seeds have them all."""


def draw(seed):
    rng = random.Random(seed)
    cpu, memory, file = 4000, 16_384, {}
    if seed >= FIRST_LIFE:
        kind, first = (several_runs, FIRST_RUNS) if seed >= FIRST_RUNS else (life, FIRST_LIFE)
        memory, phases, workloads = kind(rng, seed - first)
        file["resource_manager"] = {"reserved": {"memory": RESERVED_MIB}}
    elif seed % 3 == 2:
        cpu, phases, workloads = _full_node(rng, seed // 3)
    else:
        cpu, phases, workloads = _node_with_room(rng, seed - seed // 3)
    has_classes = any(trait.startswith("class=") for one in workloads for trait in one.traits)
    return {"seed": seed, "has_classes": has_classes, "phases": phases, **setup_of(workloads, cpu, memory, file)}


def setup_of(workloads, cpu, memory, file):
    """A node of this size with these workloads. Their entries are added to the configuration `file`."""

    def entries(kind):
        return [{"workload": one.name, **entry} for one in workloads for entry in getattr(one, kind)]

    file = file | {"source": entries("sources"), "policy": entries("policies")}
    file["monitoring"] = file.get("monitoring", {}) | {"thresholds": entries("thresholds")}
    return {"cpu": cpu, "memory": memory, "file": file, "workloads": list(map(asdict, workloads))}


def played(release, setups, *, whole=False):
    """What a release shows at the end of each phase, by seed. Setups that are newer than it are left out.

    A `whole` node has the watcher and the history, which needs 0.6.0 or a later release.
    """
    known = [one for one in setups if release.name != FOURTH or not one["has_classes"]]
    runs = release.probe("played", [known, whole], timeout_s=600)
    return dict(zip((one["seed"] for one in known), runs, strict=True))


def _workload(number, cpu):
    return Workload(f"app{number}", cpu, {"port": FIRST_PORT + number})


def _watch(rng, one):
    if rng.random() < 0.7:
        one.labels["latency-ms"] = "300"
    else:
        one.thresholds.append({"latency_ms": 300})


def _rule(rng, one, label, value):
    """Give the workload a rule, as a label or as a key of its policy."""
    one.traits.append(f"{label}={str(value).lower()}")
    if label != "enabled" and rng.random() < 0.3:
        one.policies = one.policies or [{}]
        one.policies[-1] |= {"max": {"cpu": f"{value}"}} if label == "cpu-max" else {label: value}
    else:
        one.labels[label] = str(value).lower()


def _node_with_room(rng, turn):
    """In its first turn, each kind of source has a plain peak, and no rule that could hide a difference."""
    first_round = KINDS_IN_TURN * turn < len(SOURCES)
    phases = [{"seconds": seconds} for seconds in (PEAK_S, PEAK_S, CALM_S)]
    kinds = [list(SOURCES)[(KINDS_IN_TURN * turn + step) % len(SOURCES)] for step in range(KINDS_IN_TURN)]
    kinds += rng.choices(list(SOURCES), k=2)
    workloads = [_workload(number, rng.choice((200, 300, 500))) for number in range(len(kinds) + 1)]
    for one, kind in zip(workloads, kinds, strict=False):
        one.traits.append(kind)
        peak = round(one.cpu * rng.choice((1.3, 1.8)))
        loads = [IDLE, peak, IDLE], [peak, peak, IDLE], [IDLE, IDLE, peak]
        one.needs = loads[0] if first_round and one in workloads[:KINDS_IN_TURN] else rng.choice(loads)
        SOURCES[kind](rng, one)
        _watch(rng, one)
    for one in workloads[KINDS_IN_TURN:-1]:
        rules = [("cpu-max", one.cpu / 1000), ("cpu-max", 2), ("observe", True), ("enabled", False), ("factor", 3)]
        if rng.random() < 0.5:
            _rule(rng, one, *rng.choice(rules))
        elif rng.random() < 0.3:
            one.traits.append("capped while parking")
            one.policies.append({"mode": "parking", "max": {"cpu": f"{one.cpu}m"}})
            rng.choice(phases)["mode"] = "parking"
    _job(rng, workloads[-1], len(phases), classes=not first_round)
    return 16_000, phases, workloads


def _job(rng, one, phases, *, classes):
    """A container without a latency, which always wants more CPU than it has.

    0.3.0 knows no classes, and does not play a setup that has them. So they wait until each source had its turn.
    """
    one.traits.append("a job")
    one.needs = [round(one.cpu * 1.8)] * phases
    rules = [("cpu-max", one.cpu / 1000), ("priority", 10), ("cpu-max", 2), ("reclaim", False)]
    if rng.random() < 0.8:
        _rule(rng, one, *rng.choice(rules))
    if rng.random() < 0.25:
        one.traits.append("watched by its usage")
        one.thresholds.append({})
    elif classes and rng.random() < 0.5:
        _rule(rng, one, "class", rng.choice(("service", "background")))


def _full_node(rng, turn):
    """Of 1800m for containers, at most 400m are free. The largest container may have a peak, and then another has.

    Chance seldom draws all that a loan after a peak needs, so every fourth turn has it.
    """

    def chance(share):
        """The answer that leads towards that loan is the likelier one."""
        return share > 0.5 if turn % 4 == 0 else rng.random() < share

    phases = [{"seconds": seconds} for seconds in (3, PEAK_S, LONG_CALM_S if chance(0.6) else 75, PEAK_S, CALM_S)]
    large, small, third = workloads = [
        _workload(n, cpu) for n, cpu in enumerate((800, 300, rng.choice((300, 500))))
    ]
    for one in (large, small):
        own_samples(rng, one)
        one.traits += ["its own samples"]
        _watch(rng, one)
    had_peak = chance(0.7)
    large.needs = [IDLE, 900 if had_peak else IDLE, IDLE, IDLE, rng.choice((IDLE, 700))]
    small.needs = [IDLE, IDLE, IDLE, 1000 if chance(0.7) else 450, IDLE]
    if chance(0.7):
        _rule(rng, large, "lend", True)
        large.traits += ["a lender that was helped once"] * had_peak
    if chance(0.8):
        _rule(rng, small, "priority", 100 if chance(0.6) else rng.choice((50, 10)))
    if chance(0.3):
        _rule(rng, large, *rng.choice((("reclaim", False), ("priority", 90), ("observe", True))))
    if chance(0.5):
        _job(rng, third, len(phases), classes=True)
    else:
        third.needs = [IDLE] * len(phases)
    earlier_default = chance(0.25)
    for one in workloads:
        one.traits.append("on a full node")
        if earlier_default:
            one.traits.append("restore_after_s=60")
            one.policies = [entry | {"restore_after_s": 60} for entry in one.policies or [{}]]
    return 2000, phases, workloads
