"""The node and the containers of one history. CPU is in millicores, and times are seconds from the start."""

import math
from dataclasses import dataclass, field
from random import Random

from tests.fixtures.cpu import USUAL_SHARES

EARLY_AT, PEAK_AT = 7.0, 14.0
"""The neighbours get their raises at the first of these times, and the main service needs one at the second."""
PEAK_S, LONG_PEAK_S = 9.0, 48.0
"""The long one outlasts the verdict on its raise."""
BURST_EVERY_S = 2.5
LATENCY_MS, FPS, FPS_MIN = 150, 30, 29.5
USUAL_PRIORITY = 50
GRANTABLE = 0.9
BESIDE_A_CAMERA = ("bursts", "own threads", "small peak")
"""In these stories, a camera of a lower priority uses nearly all the rest of the node."""
STORIES = ("peak", "peak", "peak", "peak", "go", "slow mean", *BESIDE_A_CAMERA)


@dataclass(eq=False)
class Part:
    """One container, and what its program does."""

    name: str
    kind: str
    """One of "service", "job", "unlabelled" and "protected"."""
    limit: int | None
    program: dict
    """Fields of `Group`."""
    loads: list = field(default_factory=list)
    """From when until when it has which other load than that of its `program`."""
    burst_ms: float = 0
    """This much work comes at once, from `PEAK_AT` on and every `BURST_EVERY_S`."""
    priority: int = USUAL_PRIORITY
    shares: int = USUAL_SHARES
    most: float = math.inf
    metric: str | None = None
    """What it publishes: "latency_ms", or as "fps" the mean of a minute."""
    on_throttling: bool = False
    silent_from: float = math.inf

    def load(self, now):
        return next((load for begin, end, load in self.loads if begin <= now < end), self.program["load"])

    @property
    def cpuset(self):
        return self.program.get("cpuset")

    @property
    def labels(self):
        own = {"job": {"class": "background"}, "protected": {"enabled": "false"}}.get(self.kind, {})
        if self.kind == "service":
            own = {"class": "service", "priority": self.priority}
            own |= {"latency_ms": {"latency-ms": LATENCY_MS}, "fps": {"fps-min": FPS_MIN}}.get(self.metric, {})
            own |= {"raise-on": "throttling"} if self.on_throttling else {}
            own |= {"cpu-max": f"{self.most}m"} if self.most < math.inf else {}
        return {f"piriscale.{key}": str(value) for key, value in own.items()}

    def __repr__(self):
        usual = vars(Part(self.name, "", None, {}))
        return f"{self.name}{ {key: it for key, it in vars(self).items() if it != usual[key]} }"


class Cast:
    """A main service with one of several stories, and its neighbours."""

    def __init__(self, seed):
        self._rng = rng = Random(f"doubt {seed}")
        self.story = rng.choice(STORIES)
        self.processors = rng.randint(6, 8) if self.story == "go" else rng.choice((2, 2, 3, 4, 8))
        self.capacity = 1000 * self.processors
        if self.story in BESIDE_A_CAMERA:  # the node is full, although its processors are not
            self.capacity = 10 * rng.randint(55, 65) * self.processors
        self.peak_ends = PEAK_AT + (LONG_PEAK_S if self.story == "slow mean" else PEAK_S)
        self.cpuset = frozenset({0}) if self.story == "own threads" else None
        if self.story in ("peak", "slow mean") and rng.random() < 0.5:
            self.cpuset = frozenset(range(rng.randint(1, self.processors // 2)))
        self.parts = []
        self._add_main()
        self._add_unlabelled()
        self._add_labelled()

    def __repr__(self):
        return f"{self.story} on {self.capacity}m of {self.processors} processors: {self.parts}"

    def _cpu(self, low, high, whole=None):
        """A share of the main service's processors."""
        whole = whole or (1000 * len(self.cpuset) if self.cpuset else self.capacity)
        return max(50, 10 * round(whole * self._rng.uniform(low, high) / 10))

    @property
    def _free(self):
        return GRANTABLE * self.capacity - sum(one.limit or 0 for one in self.parts)

    def _add(self, name, kind, limit, program, **fields):
        """A container is left out if its limit does not fit the node."""
        if (limit or 0) <= self._free:
            program = {"seed": self._rng.getrandbits(16), "threads": 1} | program
            self.parts.append(Part(name, kind, limit, program, **fields))

    def _add_main(self):
        rng = self._rng
        limit, peak = self._cpu(0.06, 0.12), self._cpu(0.18, 0.5)
        program = {"load": limit // 3, "threads": math.ceil(peak / 600), "cpuset": self.cpuset}
        fields = {"priority": rng.choice((20, 50, 100)), "loads": [(PEAK_AT, self.peak_ends, peak)]}
        if self.story == "peak":
            program |= rng.choice(({}, {}, {"frames_hz": 30}, {"requests_hz": 200}))
            fields["metric"] = rng.choice((None, "latency_ms", "latency_ms"))
            fields["on_throttling"] = bool(fields["metric"]) and rng.random() < 0.3
        elif self.story == "go":
            limit, peak = 2000, 10 * rng.randint(240, 340)
            program |= {"load": 600, "threads": 2, "go": True}
            burst = [(EARLY_AT, EARLY_AT + 0.5, 2200)] if rng.random() < 0.7 else []
            fields["loads"] = [*burst, (PEAK_AT, self.peak_ends, peak)]
        elif self.story == "bursts":
            limit, program = 100, {"load": 10}
            fields = {"priority": 100, "burst_ms": rng.uniform(20, 30)}
        elif self.story == "own threads":
            limit, program = 750, program | {"load": 50, "threads": 4, "frames_hz": 10}
            fields = {"priority": 100, "loads": [(PEAK_AT, self.peak_ends, 550)]}
        elif self.story == "small peak":
            limit, program = 100, {"load": 30, "frames_hz": 30}
            fields = {"priority": 100, "loads": [(PEAK_AT, self.peak_ends, 10 * rng.randint(25, 40))]}
        else:  # it drops the frames for which it has no time, and its maximum is just enough
            program |= {"is_job": True}
            fields |= {"metric": "fps", "most": peak}
        self._add("main", "service", limit, program, **fields)

    def _add_unlabelled(self):
        rng = self._rng
        kinds = ("sleeping", "busy", "steady", "pausing", "greedy", "protected")
        count = 0 if self.story in BESIDE_A_CAMERA else rng.choice((0, 1, 1, 1, 2))
        for name in rng.sample(kinds, count):
            cpuset = self.cpuset if rng.random() < 0.8 else None
            own = 1000 * len(cpuset) if cpuset else self.capacity
            limit = self._cpu(0.5, 1, own) if cpuset else self._cpu(0.1, 0.35, own)
            load = {"sleeping": 0, "busy": own, "steady": self._cpu(0.3, 0.8, own)}.get(name, own)
            fields = {}
            if name == "pausing":
                fields["loads"] = [(at, at + 1, 0) for at in range(rng.randrange(4), 90, 4)]
            elif name == "greedy":  # its usage grows until nothing is left
                load, fields["loads"] = own, [(0, EARLY_AT - 2, 0)]
            elif name == "protected":
                limit, load = self._cpu(0.2, 0.8, limit), rng.choice((0, own))
                fields["shares"] = rng.choice((USUAL_SHARES, 2048, 4096))
            program = {"load": load, "threads": max(1, math.ceil(load / 1000)), "is_job": True, "cpuset": cpuset}
            is_limited = name in ("sleeping", "busy", "protected")
            kind = "protected" if name == "protected" else "unlabelled"
            self._add(name, kind, limit if is_limited else None, program, **fields)

    def _add_labelled(self):
        rng, is_twin = self._rng, self.story in BESIDE_A_CAMERA
        cpuset = None if is_twin else rng.choice((None, self.cpuset))
        if rng.random() < 0.4:  # it never needs anything, and soon gets no more requests
            fields = {"priority": 100, "metric": "latency_ms", "silent_from": rng.choice((3, math.inf))}
            self._add("idle", "service", 50, {"load": 5}, **fields)
        neighbour = "camera" if is_twin else rng.choice(("camera", "camera", "rested", "rested", None))
        if neighbour:  # a camera goes on using its raise, and the other one's peak ends
            limit, room = self._cpu(0.04, 0.08), min(self._free, 1000 * len(cpuset) if cpuset else math.inf)
            peak = self._cpu(0.85, 0.95, room) if is_twin else self._cpu(0.4, 0.85, room)
            loads = [(EARLY_AT, self.peak_ends if neighbour == "camera" else PEAK_AT - 3, peak)]
            program = {"load": limit // 3, "threads": math.ceil(peak / 600), "cpuset": cpuset, "is_job": True}
            priority = rng.choice((10, 10, 50, 80))
            self._add(neighbour, "service", limit, program, loads=loads, priority=priority)
        if not is_twin and rng.random() < 0.3:
            program = {"load": 1000 * self.processors, "threads": self.processors, "is_job": True}
            self._add("job", "job", self._cpu(0.04, 0.08), program | {"cpuset": cpuset}, priority=0)
