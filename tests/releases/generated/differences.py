"""What differs between a release and this code, and the list of the differences that are allowed.

A label or file that gave a right result must still give it. So a difference is allowed for two reasons only: the
release gave a wrong result, or a default has changed and the upgrade page names the key that brings it back.
"""

from collections.abc import Callable
from dataclasses import dataclass

ASPECTS = ("samples", "cpu", "status")


@dataclass(frozen=True)
class Difference:
    """One aspect of one workload at the end of one phase. Without a workload, it is the plain `status`."""

    setup: dict
    workload: dict | None
    phase: int
    aspect: str
    theirs: dict
    ours: dict

    @property
    def change(self):
        return self.aspect, self.theirs[self.aspect], self.ours[self.aspect]

    def has(self, *traits):
        """Whether its workload has one of these traits."""
        return self.workload is not None and bool({*traits} & {*self.workload["traits"]})

    def anybody_has(self, *traits):
        return any({*traits} & {*one["traits"]} for one in self.setup["workloads"])

    @property
    def had_a_peak(self):
        """Whether the workload needed more than its own limit in this phase or an earlier one."""
        return self.workload is not None and max(self.workload["needs"][: self.phase + 1]) > self.workload["cpu"]

    @property
    def is_calm(self):
        return self.workload is not None and self.workload["needs"][self.phase] <= self.workload["cpu"]

    def __str__(self):
        who = f"{self.workload['name']} ({', '.join(self.workload['traits'])})" if self.workload else "the node"
        texts = "".join(f"\n    {text}" for text in (*self.theirs["text"], *self.ours["text"]))
        change = "{} was {}, and is {}".format(*self.change)
        return f"seed {self.setup['seed']}, phase {self.phase}, {who}: {change}{texts}"


def between(setup, theirs, ours):
    """The differences of two runs. The exit code of the plain `status` counts where no workload explains it."""
    for phase, (before, now) in enumerate(zip(theirs, ours, strict=True)):
        found = [
            Difference(setup, one, phase, aspect, before[name], now[name])
            for one in setup["workloads"]
            for aspect in ASPECTS
            if before[name := one["name"]][aspect] != now[name][aspect]
        ]
        if before[""]["status"] != now[""]["status"] and not any(one.aspect == "status" for one in found):
            found.append(Difference(setup, None, phase, "status", before[""], now[""]))
        yield from found


@dataclass(frozen=True)
class Allowed:
    release: str
    why: str
    changes: set
    """Each is an aspect, its value under the release, and its value now."""
    where: Callable[[Difference], bool]
    key: str = ""
    """For a changed default: the line of the configuration that brings the earlier one back."""

    def covers(self, release, difference):
        return release == self.release and difference.change in self.changes and self.where(difference)


def corrected(release, why, changes, *traits, where=lambda _: True):
    """A wrong result that the release gave for workloads with one of these traits."""
    return Allowed(release, why, changes, lambda one: one.has(*traits) and where(one))


def changed_default(release, why, key, changes, where):
    trait = key.replace(" ", "")
    return Allowed(release, why, changes, lambda one: not one.has(trait) and where(one), key)


SAMPLED = {("samples", False, True)}
RAISED = {("cpu", "not raised", "raised"), ("cpu", "not raised", "raised too little")}
RAISED_ENOUGH = {("cpu", "not raised", "raised"), ("cpu", "raised too little", "raised")}
GETS_LESS = {("cpu", ours, theirs) for _, theirs, ours in RAISED | RAISED_ENOUGH}
NOW_WELL, NOW_TOLD = {("status", 1, 0)}, {("status", 0, 1)}
NOTICED = RAISED | NOW_TOLD
"""A slow workload that went unnoticed is raised. If it may not be raised, `status` reports it."""

NAMED_METRICS = (
    "a named metric beside a fast probe",
    "a named metric beside a broken probe",
    "a named metric beside a chosen one",
    "only the metric shows the load",
    "a topic beside a fast probe",
)
REDIRECTS_TO_NO_PAGE = tuple(
    f"a redirect to {where}" for where in ("a stream", "a large page", "a login", "HTTPS", "localhost", "itself")
)


def had_a_peak(one):
    return one.had_a_peak


ALLOWED = [
    changed_default(
        "0.3.0",
        "A service keeps the CPU of its peak as headroom.",
        "restore_after_s = 60",
        RAISED,
        lambda one: one.has("on a full node") and one.had_a_peak and one.is_calm,
    ),
    changed_default(
        "0.3.0",
        "On a full node, that headroom is not available to a job.",
        "restore_after_s = 60",
        GETS_LESS | NOW_TOLD,
        lambda one: one.has("on a full node") and one.has("a job"),
    ),
    corrected(
        "0.3.0",
        "It timed a quick redirect, and missed the slow page behind it.",
        NOTICED,
        "a quick redirect to a slow page",
        where=had_a_peak,
    ),
    corrected(
        "0.3.0",
        "It read no histogram that is not well known, although 0.2.0 did.",
        SAMPLED | NOTICED | NOW_WELL,
        "a lone histogram",
    ),
    corrected(
        "0.3.0",
        "It took the pauses of a garbage collector for the latency, and ignored the slow probe.",
        NOTICED,
        "pauses beside a probe",
        where=had_a_peak,
    ),
    corrected(
        "0.3.0",
        "It left a saturated container alone whose probe had not answered yet.",
        RAISED,
        "a probe of a closed port",
        "a probe of a missing page",
        where=had_a_peak,
    ),
    corrected(
        "0.3.0",
        "It never asked a probe beside a named metric, so `status` did not report that the probe is broken.",
        NOW_TOLD,
        "a named metric beside a broken probe",
    ),
    corrected(
        "0.4.0",
        "A lender with headroom lent nothing.",
        RAISED_ENOUGH | NOW_WELL,
        "on a full node",
        where=lambda one: one.anybody_has("a lender that was helped once") and not one.is_calm,
    ),
    corrected(
        "0.4.0",
        "A lender did not get its headroom back after another service's peak.",
        RAISED,
        "a lender that was helped once",
        where=lambda one: one.is_calm,
    ),
    corrected("0.4.0", "It ignored a slow named metric beside another source.", SAMPLED | NOTICED, *NAMED_METRICS),
    corrected(
        "0.4.0",
        "It took a redirect that leads to no page for a fault, or for no sample.",
        SAMPLED | RAISED | NOW_WELL,
        *REDIRECTS_TO_NO_PAGE,
    ),
    corrected(
        "0.4.0",
        "It excluded all series by a route with a star.",
        SAMPLED | NOTICED | NOW_WELL,
        "an excluded route with a star and no series yet",
    ),
    corrected(
        "0.4.0",
        "It took a stalled first handshake for another protocol.",
        SAMPLED | RAISED | NOW_WELL,
        "an HTTPS probe",
        "an HTTPS probe whose first handshake stalls",
    ),
    corrected("0.4.0", "`status` failed for a job that is throttled on purpose.", NOW_WELL, "a job"),
]


def unexplained(release, setups, theirs, ours):
    """The differences that are not allowed. `theirs` and `ours` have each side's runs by seed."""
    played = (setup for setup in setups if setup["seed"] in theirs)
    found = (one for setup in played for one in between(setup, theirs[setup["seed"]], ours[setup["seed"]]))
    return [one for one in found if not any(allowed.covers(release, one) for allowed in ALLOWED)]
