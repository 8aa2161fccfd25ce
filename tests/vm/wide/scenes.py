"""Who shares the wide board, under which load, and with which limits and labels."""

from dataclasses import dataclass, replace
from random import Random

CPUS = 8
THRESHOLD_MS = 100
CALM_S = 6
"""Before second 0. A job has borrowed all that it gets by then."""
AFTER_S = 3
"""After the last peak."""
DEFAULT_PRIORITY = 50
SHARES = {100: 8192, DEFAULT_PRIORITY: 1024, 10: 320}
"""The plain weights, by priority."""
LOWEST_SHARES = 2
HEADROOM = 1.25
"""A fixed limit is the peak times this, unless the scene names it."""
UNMANAGED = "--label=piriscale.enabled=false"

CONTENDERS = ("piriscale", "threshold", "throttling", "fixed", "weights")


@dataclass(frozen=True)
class Service:
    name: str
    kind: str
    """"frames" or "requests"; see load.c."""
    threads: int
    rate: float
    cpus: float
    """The limit with which it is created."""
    calm_cpus: float
    peak_cpus: float
    peak_s: tuple[float, float]
    priority: int | None = None
    fixed_cpus: float | None = None
    program: str = "load"
    more: tuple[str, ...] = ()
    """Further options of its container."""

    def drawn(self, chance):
        """Its peak comes up to half a second sooner or later, and is up to a tenth lower or a twentieth higher."""
        shift_s, factor = chance.uniform(-0.5, 0.5), chance.uniform(0.9, 1.05)
        peak_s = tuple(round(second + shift_s, 2) for second in self.peak_s)
        return replace(self, peak_s=peak_s, peak_cpus=round(self.peak_cpus * factor, 2))

    def options(self, contender):
        if contender == "fixed":
            return [UNMANAGED, f"--cpus={self.fixed_cpus or round(HEADROOM * self.peak_cpus, 2)}"]
        if contender == "weights":
            return [UNMANAGED, f"--cpu-shares={SHARES[self.priority or DEFAULT_PRIORITY]}"]
        labels = ["class=service" if contender == "piriscale" else f"latency-ms={THRESHOLD_MS}"]
        labels += ["raise-on=throttling"] if contender == "throttling" else []
        labels += [f"priority={self.priority}"] if self.priority else []
        return [f"--cpus={self.cpus}", *(f"--label=piriscale.{label}" for label in labels)]

    @property
    def words(self):
        return [self.kind, self.threads, self.rate, self.calm_cpus, self.peak_cpus, *self.peak_s]


@dataclass(frozen=True)
class Job:
    name: str = "job"
    cpus: float | None = 0.5
    """The limit with which it is created."""
    more: tuple[str, ...] = ()
    labelled: bool = True
    way: str | None = None
    """How it is started, if not like the services."""
    program = "load"
    words = ("job", CPUS, 0, 0, 0, 0, 0)

    def options(self, contender):
        if contender == "fixed":
            return [UNMANAGED, f"--cpus={self.cpus or Job.cpus}"]
        if contender == "weights":
            return [UNMANAGED, f"--cpu-shares={LOWEST_SHARES}"]
        labels = ["--label=piriscale.class=background"] if self.labelled else []
        return [*labels, *([f"--cpus={self.cpus}"] if self.cpus else [])]


@dataclass(frozen=True)
class Scene:
    services: tuple[Service, ...]
    """The first one matters most."""
    jobs: tuple[Job, ...] = ()
    way: str = "crun"
    host_cpus: int = 0
    """What a program outside containers uses all the time."""


WIDE = (
    Service("nav", "frames", 6, 30, 2, 1, 3.4, (1, 7), fixed_cpus=4.2),
    Service("media", "requests", 16, 200, 1, 0.5, 1.9, (3, 9), fixed_cpus=2.5),
)
URGENT = (
    Service("urgent", "frames", 6, 30, 1, 0.5, 3.2, (5, 11), priority=100),
    # Their fixed limits are what the urgent one leaves of the node.
    Service("low1", "frames", 6, 30, 1, 0.5, 3, (1, 11), priority=10, fixed_cpus=1.6),
    Service("low2", "frames", 6, 30, 1, 0.5, 3, (1, 11), priority=10, fixed_cpus=1.6),
)
TWO_RANKS = (
    Service("nav", "frames", 6, 30, 2, 1, 3.2, (1, 7), priority=80),
    Service("map", "requests", 16, 200, 1, 0.5, 2.4, (2, 7), priority=30),
)
GO = Service("go", "requests", 32, 200, 2, 0.5, 3.2, (6, 12), program="load-go")
EARLIER_PEAK = Service("earlier", "frames", 6, 30, 1, 0.3, 4, (1, 4))
"""It is raised to about 5 CPUs, and still has them when the peak of `GO` begins."""
SIX = (
    Service("camera", "frames", 6, 30, 1, 0.5, 2, (1, 5)),
    Service("radar", "frames", 4, 50, 0.5, 0.25, 1, (2, 7)),
    Service("lidar", "frames", 8, 20, 1, 0.5, 1.8, (6, 10)),
    Service("maps", "requests", 16, 200, 0.5, 0.25, 1.2, (3, 6)),
    Service("voice", "requests", 8, 100, 0.5, 0.2, 0.9, (7, 10)),
    Service("media", "requests", 16, 200, 0.5, 0.25, 1, (5, 9)),
)
ON_4_TO_7, ON_7 = ("--cpuset-cpus=4-7",), ("--cpuset-cpus=7",)
PINNED = (
    Service("nav", "frames", 4, 30, 0.8, 0.4, 1.8, (1, 6), more=ON_4_TO_7),
    Service("media", "requests", 8, 200, 0.5, 0.25, 1, (3, 8), more=ON_4_TO_7),
)
PROTECTED = (
    Service("control", "frames", 1, 50, 0.6, 0.45, 0.45, (1, 8), more=(*ON_7, UNMANAGED, "--cpu-shares=2048")),
    Service("web", "requests", 2, 100, 0.2, 0.1, 0.9, (1, 8), more=ON_7),
)
SCENES = {
    "wide": Scene(WIDE, (Job(),)),
    "wide-no-job": Scene(WIDE),
    "wide-quadlets": Scene(WIDE, (Job(),), way="quadlet"),
    "wide-two-jobs": Scene(WIDE, (Job("job1"), Job("job2"))),
    "wide-unlimited": Scene(WIDE, (Job(cpus=None),)),
    "job-beside-quadlets": Scene(WIDE, (Job(cpus=None, way="crun"),), way="quadlet"),
    # Under runc, a job gets no idle mark.
    "unmarked-beside-quadlets": Scene(WIDE, (Job(cpus=None, way="runc"),), way="quadlet"),
    "busy-host": Scene((replace(WIDE[0], peak_cpus=3.3),), (Job(),), host_cpus=3),
    "two-ranks": Scene(TWO_RANKS),
    "stranger": Scene(WIDE[:1], (Job(cpus=None, labelled=False),)),
    "urgent": Scene(URGENT),
    "six": Scene(SIX),
    "pinned": Scene(PINNED),
    "pinned-with-job": Scene(PINNED, (Job(more=ON_4_TO_7),)),
    "pinned-job-elsewhere": Scene(PINNED, (Job(more=("--cpuset-cpus=0-3",)),)),
    "protected": Scene(PROTECTED),
    "go": Scene((Service("go", "requests", 32, 200, 0.5, 0.2, 3.2, (1, 11), program="load-go"),)),
    "go-beside-raise": Scene((GO, EARLIER_PEAK)),
    "go-alone": Scene((GO,)),
}


@dataclass(frozen=True)
class Play:
    """A scene with one contender. The seed 0 leaves the peaks as they are written above."""

    scene: Scene
    contender: str = "piriscale"
    seed: int = 0
    calm_s: float = CALM_S
    after_s: float = AFTER_S

    @property
    def services(self):
        chance = Random(self.seed)
        return [one.drawn(chance) if self.seed else one for one in self.scene.services]

    @property
    def peaks_s(self):
        """From the beginning of the first peak to the end of the last."""
        seconds = [second for one in self.services for second in one.peak_s]
        return min(seconds), max(seconds)

    def for_guest(self):
        """The arguments of the guest's `wide.play`."""
        containers = {
            one.name: {
                "way": getattr(one, "way", None) or self.scene.way,
                "program": one.program,
                "options": ["--memory=128m", *one.options(self.contender), *one.more],
                "words": list(map(str, (*one.words, 100 * self.seed + place))),
                "publishes": one not in self.scene.jobs and self.contender in ("threshold", "throttling"),
            }
            for place, one in enumerate((*self.services, *self.scene.jobs))
        }
        seconds = self.peaks_s[1] + self.after_s
        return {
            "containers": containers,
            "host_cpus": self.scene.host_cpus,
            "calm_s": self.calm_s,
            "seconds": seconds,
        }
