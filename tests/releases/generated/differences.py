"""What differs between a release and this code, and the list of the differences that are allowed.

A label or file that gave a right result must still give it. So a difference is allowed for two reasons only: the
release gave a wrong result, or a default has changed and the upgrade page names the key that brings it back.
"""

from collections.abc import Callable
from dataclasses import dataclass

from tests.releases.generated.lives import AFTER_THE_PEAK, LONG_AFTER, PEAK
from tests.releases.generated.runs import GROWN, RESTARTED

ASPECTS = ("samples", "cpu", "memory", "status", "page", "failed runs", "advised cpu", "advised memory", "leak")
SETTLED_S = 14
FAILURES = {"scaling/status FAILED", "scaling/status INCONSISTENT"}
"""The only signs that must not be new. Any other may be new, but must not be missing."""
BY_CHANCE = (
    "REJECTED",
    "NOT_REQUIRED",
    "FAILED",
    "INCONSISTENT",
    "piriscale_reconcile_attempts_total",
    "status.instant",
)
"""No script can rely on signs that end like this. They depend on who has made a step, and at which moment."""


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
    def is_after_a_memory_peak(self):
        return self.phase >= PEAK and (self.has if self.workload else self.anybody_has)("a memory peak")

    @property
    def had_a_peak(self):
        """Whether the workload needed more than its own limit in this phase or an earlier one."""
        return self.workload is not None and max(self.workload["needs"][: self.phase + 1]) > self.workload["cpu"]

    @property
    def is_calm(self):
        return self.workload is not None and self.workload["needs"][self.phase] <= self.workload["cpu"]

    @property
    def follows_fewer_failures(self):
        """Whether a try that failed under the release survives now. All else then differs too."""
        return self.ours["failed runs"] < self.theirs["failed runs"]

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
            if before[name := one["name"]].get(aspect) != now[name].get(aspect)
            if aspect != "advised cpu" or max(one["needs"]) <= one["cpu"]  # else it follows the steps of a raise
        ]
        if before[""]["status"] != now[""]["status"] and not any(one.aspect == "status" for one in found):
            found.append(Difference(setup, None, phase, "status", before[""], now[""]))
        yield from found
        for one in (*setup["workloads"], None):
            was, seen = (side[one["name"] if one else ""] for side in (before, now))
            for sign in _changed_signs(was, seen, is_settled=setup["phases"][phase]["seconds"] >= SETTLED_S):
                had = sign in was["signs"]
                yield Difference(setup, one, phase, sign, was | {sign: had}, seen | {sign: not had})


def _changed_signs(before, now, *, is_settled):
    """A sign is a kind of final message, a counter that has counted, or a JSON key that is not null.

    Messages and counters add up, and may come some seconds late. So they are compared only after a long phase.
    """
    had, has = set(before.get("signs", ())), set(now.get("signs", ()))
    lost = {
        sign for sign in had - has if not sign.endswith(BY_CHANCE) and sign.rpartition(".")[0] not in had - has
    }
    if any(before.get(aspect) != now.get(aspect) for aspect in ("cpu", "memory")):
        lost = {sign for sign in lost if not sign.startswith("status")}  # they follow from that difference
    changed = lost | (has - had) & FAILURES
    return sorted(sign for sign in changed if is_settled or sign.startswith(("status", "why")))


@dataclass(frozen=True)
class Allowed:
    release: str
    why: str
    changes: set | None
    """Each is an aspect, its value under the release, and its value now. None: any."""
    where: Callable[[Difference], bool]
    key: str = ""
    """For a changed default: the line of the configuration that brings the earlier one back."""

    def covers(self, release, difference):
        is_named = self.changes is None or difference.change in self.changes
        return release == self.release and is_named and self.where(difference)


def corrected(release, why, changes, *traits, where=lambda _: True):
    """A wrong result that the release gave for workloads with one of these traits."""
    return Allowed(release, why, changes, lambda one: one.has(*traits) and where(one))


def changed_default(release, why, key, changes, where):
    trait = key.replace(" ", "")
    return Allowed(release, why, changes, lambda one: not one.has(trait) and where(one), key)


def missing(*signs):
    return {(sign, True, False) for sign in signs}


RETURNED = {("memory", "raised", "not raised")}
PREALLOCATED = {("memory", "lacks preallocation", "preallocated")}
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
    changed_default(
        "0.6.0",
        "The watcher raises a memory limit before the growth causes an event, an episode and a verdict.",
        "instant = false",
        missing(
            *(
                "perf/effect helped=True",
                "perf/effect helped=False",
                "why",
                "why.episode",
                "why.cause",
                "why.remedy",
            ),
            *("piriscale_perf_events_total", "piriscale_perf_outcomes_total COMPLETED"),
            *("piriscale_policy_decisions_total", "piriscale_scaling_effects_total"),
        ),
        lambda one: one.is_after_a_memory_peak and not one.anybody_has("late before its peak"),
    ),
    changed_default(
        "0.6.0",
        "A memory limit returns all the way to its baseline, although a higher peak is known.",
        'restore_after_s = "never"',
        RETURNED,
        lambda one: one.is_after_a_memory_peak and one.phase == LONG_AFTER,
    ),
    changed_default(
        "0.6.0",
        "A new run gets only as much of a raise as the last one needed, so there is nothing to restore.",
        'restore_after_s = "never"',
        RETURNED | missing("piriscale_drift_total"),
        lambda one: (
            one.anybody_has("a restart") and not one.anybody_has("restore_after_s=never") and one.phase > PEAK
        ),
    ),
    Allowed(
        "0.6.0",
        "A word for people has changed, and 0.7.0 has released the new one.",
        {("page", "SYNCHRONIZED, running", "SYNCHRONIZED, watched")},
        lambda one: one.has("a job"),
    ),
    Allowed(
        "0.6.0",
        "It kept memory free for a neighbour's next raise, instead of preallocating it.",
        PREALLOCATED,
        lambda one: one.has("preallocation"),
    ),
    *(
        Allowed(
            release,
            "A neighbour kept the memory of a preallocation long after its peak.",
            PREALLOCATED | RETURNED,
            lambda one: one.anybody_has("a tight preallocation") and one.phase >= AFTER_THE_PEAK,
        )
        for release in ("0.6.0", "0.7.0")
    ),
    corrected(
        "0.7.0",
        "A restart ended a raise that should never return.",
        {("memory", "not raised", "raised")},
        "restore_after_s=never",
    ),
    Allowed(
        "0.7.0",
        "A member of a pod was killed, although another member did not use its preallocation.",
        None,
        lambda one: one.anybody_has("a tight preallocation in a pod") and one.phase >= PEAK,
    ),
    corrected(
        "0.7.0",
        "It raised a killed member beyond the room in its pod. Now that member is reported as close to its limit.",
        None,
        "it needs what the others in its pod leave",
        where=lambda one: one.aspect == "page" or one.aspect.startswith("why.episode."),
    ),
    Allowed(
        "0.7.0",
        "The watcher raises such a member at its first try too. That may survive, and no action restores a limit.",
        None,
        lambda one: (
            one.anybody_has("it needs what the others in its pod leave")
            and (
                one.follows_fewer_failures
                or one.aspect == "piriscale_drift_total"
                or (one.aspect == "advised memory" and one.phase == GROWN)
            )
        ),
    ),
    corrected(
        "0.8.0",
        "It called a load a likely leak, although its created limit had killed it before it could level off.",
        NOW_WELL | missing("leak", "why.episode.leak"),
        "it is only observed, and killed",
    ),
    Allowed(
        "0.8.0",
        "It took growth for a leak, and advised the created limit.",
        None,
        lambda one: (
            one.aspect == "advised memory"
            and one.theirs[one.aspect] <= one.workload["memory"] < one.ours[one.aspect]
        ),
    ),
    Allowed(
        "0.8.0",
        "A run that had lacked memory got no more at its next try, and failed again.",
        None,
        lambda one: one.follows_fewer_failures,
    ),
    Allowed(
        "0.8.0",
        "It took back a raise that should never return, for a neighbour's preallocation.",
        {("memory", "not raised", "raised"), ("memory", "preallocated", "lacks preallocation")},
        lambda one: one.anybody_has("it keeps its raise beside a preallocation"),
    ),
    Allowed(
        "0.8.0",
        "It took a service that streams a file at its own pace for late, and raised its memory limit.",
        None,
        lambda one: (one.has if one.workload else one.anybody_has)("it streams a file at its own pace"),
    ),
    corrected(
        "0.8.0",
        "A restart of piriscale erased a likely leak.",
        NOW_TOLD | {("leak", False, True), ("page", "SYNCHRONIZED, in time", "SYNCHRONIZED, needs attention")},
        "a leak that pauses",
        "it loads data and holds it",
        where=lambda one: one.phase >= RESTARTED,
    ),
    *(
        Allowed(
            release,
            "A service that became late during an episode of its start was shown as late only 30 s afterwards.",
            {("page", "degraded, held back", "degraded, late")},
            lambda one: (
                one.had_a_peak or one.has("an HTTPS probe whose first handshake stalls", "a redirect to itself")
            ),
        )
        for release in ("0.6.0", "0.7.0", "0.8.0")
    ),
    *(
        corrected(
            release,
            "`why` blamed noise for an episode, although the metric has none, and only follows a lack of CPU.",
            missing("why.episode.noise"),
            *NAMED_METRICS,
            where=had_a_peak,
        )
        for release in ("0.7.0", "0.8.0")
    ),
    *(
        changed_default(
            release,
            "A service gets its CPU weight while lower priorities fill the node, so it has a desired state.",
            "instant = false",
            {("page", "watched, in time", "SYNCHRONIZED, in time")},
            lambda one: one.has("priority=100") and one.has("on a full node"),
        )
        for release in ("0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0")
    ),
]


def unexplained(release, setups, theirs, ours):
    """The differences that are not allowed. `theirs` and `ours` have each side's runs by seed."""
    played = (setup for setup in setups if setup["seed"] in theirs)
    found = (one for setup in played for one in between(setup, theirs[setup["seed"]], ours[setup["seed"]]))
    return [one for one in found if not any(allowed.covers(release, one) for allowed in ALLOWED)]
