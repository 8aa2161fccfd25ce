"""Whether the raises of an episode helped. Unless a case says otherwise, CPU went from 200m to 400m 30 s ago."""

from dataclasses import replace

from components.policy_manager.inputs.effect import Result
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, UNTIL_NEXT_RAISE, WEIGHT
from components.policy_manager.rules.conclusion import conclude
from components.policy_manager.rules.doubted_raise import OVERLOADED_OR_HUNG
from components.policy_manager.rules.ranges import cap
from components.policy_manager.rules.verdict import at_recovery, while_late
from schemas.enums import CauseType
from schemas.messages.diagnosis import Bottleneck, Diagnosis
from schemas.messages.performance import Ending, RaiseVerdict
from tests.policy_manager.rules.given import (
    CPU,
    FAST,
    MEMORY,
    NOW,
    SLOW,
    THROTTLED,
    WORKS,
    case,
    cpu_at,
    episode,
    facts,
    latency,
    memory_at,
    recovered,
    step,
    table,
    trend,
    using,
    weight_at,
)

HELPED, CANNOT_TELL = RaiseVerdict.HELPED, RaiseVerdict.CANNOT_TELL
DID_NOT_HELP, NEEDLESS = RaiseVerdict.DID_NOT_HELP, RaiseVerdict.NEEDLESS
BEFORE = latency(450, ago=30)
BY_KERNEL = replace(BEFORE, metric=THROTTLED.metric, value=90, threshold=10, from_kernel=True)
MORE_MEMORY = step(BEFORE, MEMORY_LIMIT, to=200)
IF_IT_POLLS = "if it polls, it takes all that it gets: give it a cpu-max"
REREADS = Diagnosis(bottleneck=Bottleneck.PAGE_CACHE, evidence="it rereads its files")


def verdict_of(before, record):
    """The verdict and its doubt; None: none is due."""
    concluded = conclude(replace(before, record=record))
    return concluded and (concluded[1], record.results[0].doubt)


def kept(before, record, name):
    """The limit that the workload may keep."""
    most = cap(replace(before, record=record), name)
    return most.limit if most else before.limits[name]


def result(*steps, ago=0, **others):
    return Result(
        **{"episode_id": "episode", "steps": steps, "after": latency(280, ago=ago), "better": True} | others
    )


def after(earlier, name=CPU_LIMIT, **others):
    return episode(steps=(step(earlier, name),), **others)


@table(
    case("a metric that is in time again was helped", (HELPED, "")),
    case("a metric that is as bad was not helped", (DID_NOT_HELP, ""), event=recovered(SLOW)),
    case("another metric gives no verdict", None, event=recovered(WORKS)),
    case("an episode without a raise gives no verdict", None, episode=episode()),
    case(
        "an unused raise of an unthrottled service was needless",
        (NEEDLESS, ""),
        episode=after(latency(450, throttled=False)),
    ),
    case(
        "a used raise of an unthrottled service has helped",
        (HELPED, ""),
        episode=after(latency(450, throttled=False)),
        event=recovered(FAST, cpu=300),
    ),
    case(
        "the end of the load proves nothing",
        (CANNOT_TELL, "the load ended"),
        event=recovered(FAST, ending=Ending.LOAD_ENDED),
    ),
    case(
        "single late samples prove nothing",
        (CANNOT_TELL, "only single samples were late, and those may be outliers"),
        event=recovered(FAST, sporadic=True),
    ),
    case("a gain beyond the noise counts", (HELPED, ""), event=recovered(FAST, trends=[trend(noise=100)])),
    case(
        "a gain within the noise proves nothing",
        (CANNOT_TELL, "a change of up to 440 is within its noise"),
        event=recovered(FAST, trends=[trend(noise=110)]),
    ),
    case(
        "a late gain may have another cause",
        (CANNOT_TELL, "it stayed as bad for 25 s after the last raise"),
        event=recovered(FAST, trends=[trend(improving_s=5)]),
    ),
    case(
        "a cache may take its time",
        (HELPED, ""),
        event=recovered(FAST, trends=[trend(improving_s=5)]),
        episode=episode(steps=(MORE_MEMORY,)),
    ),
    case(
        "a service that was as good at its earlier limit may poll",
        (CANNOT_TELL, f"it was as good at its earlier limit, so that may be noise ({IF_IT_POLLS})"),
        event=recovered(FAST, trends=[trend(before_at_limit=20)]),
    ),
    case(
        "a gain that the earlier limit cannot explain has another cause",
        (CANNOT_TELL, "it barely used the raise"),
        usage=using(100, limit=400),
    ),
    case("two runs are not compared", (CANNOT_TELL, "it was restarted in between"), running_since=NOW - 10),
    case(
        "less throttling shows that it helped",
        (HELPED, ""),
        episode=after(BY_KERNEL),
        event=recovered(THROTTLED.model_copy(update={"value": 0})),
    ),
    case(
        "waiting in place of throttling proves nothing",
        (CANNOT_TELL, "it still waited for a processor after the last raise"),
        episode=after(BY_KERNEL, short={WEIGHT}),
        event=recovered(THROTTLED.model_copy(update={"value": 0})),
    ),
    case("a recovery that names its ending counts", (HELPED, ""), event=recovered(FAST, ending=Ending.RECOVERED)),
    case("large bursts explain a gain", (HELPED, ""), usage=using(100, limit=400, cpu_peak=400)),
    case(
        "a raise after a kill waits for the next peak",
        None,
        episode=episode(steps=(MORE_MEMORY,)),
        memory=memory_at(200),
        killed_at_mib=100,
    ),
)
def test_the_verdict_at_a_recovery(given, expected):
    event = given.pop("event", recovered(FAST))
    before = facts(**{"cpu": cpu_at(400), "episode": after(BEFORE)} | given)
    assert verdict_of(before, at_recovery(before, event)) == expected


WAITS, TAKEN_BACK = (None, 400), (DID_NOT_HELP, 200)
HUNG = latency(450, cpu=400)
GROWS = latency(450, ago=30, slope=100)
STILL_HUNG = {"reading": HUNG, "short": CPU}
NO_ROOM = {"cpu": cpu_at(400, need=800), "policy": {}}
DOUBTED = replace(result(step(BEFORE)), after=HUNG, doubt=OVERLOADED_OR_HUNG)


@table(
    case("a hang at its maximum loses the raise", TAKEN_BACK),
    case(
        "without undo a hang keeps the raise", (DID_NOT_HELP, 400), policy={"max": {"cpu": "400m"}, "undo": False}
    ),
    case("the verdict waits while another raise is possible", WAITS, policy={}),
    case("a queue has 20 s to drain", WAITS, episode=after(latency(450, ago=19), reading=HUNG, short=CPU)),
    case(
        "a slow metric has six samples to show it",
        WAITS,
        episode=after(BEFORE, reading=latency(450, cpu=400, interval_s=5.5), short=CPU),
    ),
    case(
        "a hang with a slow metric loses the raise after those",
        TAKEN_BACK,
        episode=after(BEFORE, reading=latency(450, cpu=400, interval_s=4.5), short=CPU),
    ),
    case(
        "the time to drain begins anew with the watcher's raise",
        (None, 800),
        cpu=cpu_at(800, instant_at=NOW - 5),
        policy={"max": {"cpu": "800m"}},
    ),
    case("the verdict waits while the metric moves", WAITS, previous=latency(600)),
    case(
        "it waits for a metric that is no longer reported",
        WAITS,
        episode=after(BY_KERNEL, reading=HUNG, short=CPU),
    ),
    case(
        "it waits for the recovery of a service that is in time", WAITS, episode=after(BEFORE, reading=latency(20))
    ),
    case(
        "it waits longer for a service that gets no processor",
        WAITS,
        episode=after(BEFORE, reading=HUNG, short=frozenset({WEIGHT})),
        weight=weight_at(4096),
        node_moves_cpu=True,
    ),
    case("a raise that a neighbour has taken is not judged", (None, 200), cpu=cpu_at(200)),
    case("a better metric keeps the raise", (HELPED, 400), episode=after(BEFORE, reading=latency(350, cpu=400))),
    case(
        "a queue that drains keeps the raise",
        (HELPED, 400),
        episode=after(GROWS, reading=latency(900, cpu=400, slope=-50)),
    ),
    case(
        "a mean that the raise has caught keeps it",
        (HELPED, 400),
        episode=after(GROWS, reading=latency(460, cpu=400, slope=0)),
    ),
    case(
        "a hang that has reached its time-out loses the raise",
        TAKEN_BACK,
        episode=after(GROWS, reading=latency(5000, cpu=400, slope=0)),
    ),
    case(
        "a queue that grows more slowly leaves a doubt",
        (CANNOT_TELL, 400),
        episode=after(GROWS, reading=latency(900, cpu=400, slope=40)),
    ),
    case(
        "a service that has enough now leaves a doubt",
        (CANNOT_TELL, 400),
        episode=after(BEFORE, reading=latency(450, cpu=300, throttled=False)),
    ),
    case(
        "a service that never used the raise loses it",
        TAKEN_BACK,
        episode=after(BEFORE, reading=latency(450, cpu=100, throttled=False)),
    ),
    case("a restart leaves a doubt", (CANNOT_TELL, 400), running_since=NOW - 10),
    case(
        "the kernel's counters take nothing back",
        (CANNOT_TELL, 400),
        episode=after(BY_KERNEL, reading=replace(BY_KERNEL, at=NOW)),
    ),
    case("a metric that stays the same does not put the verdict off", TAKEN_BACK, previous=HUNG),
    case("a need that the node cannot meet leaves a doubt", (CANNOT_TELL, 400), **NO_ROOM),
    case(
        "a full node leaves no doubt about a raise that was never used",
        TAKEN_BACK,
        episode=after(BEFORE, reading=latency(450, cpu=100, throttled=False), short=CPU),
        **NO_ROOM,
    ),
    case("that doubt is not reported again", WAITS, episode=episode(judged=DOUBTED, **STILL_HUNG), **NO_ROOM),
    *(
        case(
            f"it outlasts the moment after a neighbour's peak, with a usage of {used}m",
            WAITS,
            episode=episode(judged=DOUBTED, second_trial=True, reading=latency(450, cpu=used, throttled=False)),
            **NO_ROOM,
        )
        for used in (100, 300)
    ),
    case("it ends at the maximum", TAKEN_BACK, episode=episode(judged=DOUBTED, second_trial=True, **STILL_HUNG)),
    case(
        "all raises go back then",
        TAKEN_BACK,
        episode=episode(judged=DOUBTED, steps=(replace(step(BEFORE), came_from={CPU_LIMIT: 300}),), **STILL_HUNG),
    ),
    case(
        "it ends with a better metric",
        (HELPED, 400),
        episode=episode(judged=DOUBTED, reading=latency(350, cpu=400), short=CPU),
        **NO_ROOM,
    ),
    case(
        "a second trial does not wait for the neighbours' raises",
        (CANNOT_TELL, 400),
        episode=after(BEFORE, second_trial=True, **STILL_HUNG),
        others_hold_extra=lambda _name: True,
        **NO_ROOM,
    ),
    case(
        "a need that others may still give way to puts it off",
        WAITS,
        cpu=cpu_at(400, need=800),
        policy={},
        others_hold_extra=lambda _name: True,
    ),
    case(
        "a caught mean loses the raise after five minutes",
        TAKEN_BACK,
        episode=after(latency(450, ago=300, slope=100), reading=latency(460, cpu=400, slope=0)),
    ),
    case(
        "a raise that has helped is not reported again",
        WAITS,
        episode=episode(judged=result(step(BEFORE)), reading=latency(350, cpu=400)),
    ),
    case(
        "it is taken back when its gain is lost",
        TAKEN_BACK,
        episode=episode(judged=result(step(BEFORE)), reading=HUNG),
    ),
    case(
        "it stays if it has passed a second trial",
        WAITS,
        episode=episode(judged=result(step(BEFORE)), reading=HUNG, second_trial=True),
    ),
    case(
        "a hang that only waited at first loses its instant CPU with its weight",
        TAKEN_BACK,
        cpu=cpu_at(400, instant_at=NOW - 30),
        weight=weight_at(4096),
        peak_need=400,
        running_s=30,
        episode=episode(steps=(step(BEFORE, WEIGHT, to=4096),), reading=HUNG, short=CPU),
    ),
    case(
        "a hang loses its preallocated CPU",
        TAKEN_BACK,
        cpu=cpu_at(400, preallocated=True),
        episode=episode(preallocation=step(BEFORE), reading=HUNG, short=CPU),
    ),
)
def test_the_verdict_and_the_cpu_limit_of_a_service_that_stays_late(given, expected):
    previous = given.pop("previous", None)
    scene = {"cpu": cpu_at(400), "policy": {"max": {"cpu": "400m"}}}
    before = facts(**scene | {"episode": after(BEFORE, reading=HUNG, short=CPU)} | given)
    record = while_late(before, previous)
    judged = verdict_of(before, record)
    assert (judged and judged[0], kept(before, record, CPU_LIMIT)) == expected


@table(
    case("a small gain loses the raise", 100, value=900),
    case("a metric that is twice as good keeps it", 200, value=500),
)
def test_the_memory_of_files_that_never_fit(given, expected):
    raised = step(latency(1200, ago=30), MEMORY_LIMIT, to=200)
    late = episode(steps=(raised,), reading=latency(given["value"]), short=MEMORY, diagnoses=(REREADS,))
    before = facts(memory=memory_at(200), policy={"max": {"memory": "200Mi"}}, episode=late, memory_peak=50)
    assert kept(before, while_late(before, None), MEMORY_LIMIT) == expected


@table(
    case("preallocated CPU is", True, cpu=cpu_at(400, preallocated=True)),
    case("an instant raise is", True, cpu=cpu_at(400, instant_at=NOW)),
    case("a raise that the event knows before the state is", True, node_moves_cpu=True),
    case(
        "what an earlier peak needed is not",
        False,
        cpu=cpu_at(400, instant_at=NOW),
        peak_need=400,
        running_s=60,
        episode=episode(reading=HUNG, short=CPU, peak_need=400),
    ),
    case("a peak of this episode is", True, cpu=cpu_at(400, instant_at=NOW), peak_need=400, running_s=60),
    case("a lowered limit is not", False, cpu=cpu_at(100, instant_at=NOW, cause=CauseType.LEND)),
    case(
        "CPU that is not used up is not", False, cpu=cpu_at(800, preallocated=True), episode=episode(reading=HUNG)
    ),
)
def test_which_cpu_is_judged_although_no_event_asked_for_it(given, expected):
    record = while_late(facts(**{"episode": episode(reading=HUNG, short=CPU)} | given), None)
    assert (record.episode.preallocation is not None) is expected


@table(
    case("the late metric judges a raise that came before it", HUNG, policy={"raise_on": "throttling"}),
    case("by default the kernel's counters do", BY_KERNEL),
)
def test_what_an_early_raise_is_compared_with(given, expected):
    before = facts(cpu=cpu_at(400), episode=after(BY_KERNEL, reading=HUNG, short=CPU), **given)
    assert while_late(before, None).episode.steps[0].before == expected


@table(
    case("noise that explains the gain puts it in doubt", CANNOT_TELL, ago=10, noise=50),
    case("less noise leaves the verdict", None, ago=10, noise=10),
    case("a relapse after a minute leaves the verdict", None, ago=61, noise=50),
)
def test_the_last_verdict_after_a_relapse(given, expected):
    relapse = episode(reading=latency(320, noise=given["noise"], crosses_by_chance=True))
    before = facts(cpu=cpu_at(400), last_help=result(step(BEFORE), ago=given["ago"]), episode=relapse)
    judged = verdict_of(before, while_late(before, None))
    assert (judged and judged[0]) == expected


KILLED = result(MORE_MEMORY, killed_at_mib=100)
FOR_USAGE = (result(step(replace(BEFORE, metric="memory_percent", value=95, threshold=80), MEMORY_LIMIT, to=200)),)


@table(
    case("after a kill it waits for the next peak", None, results=(KILLED,)),
    case("it has helped when the usage passes the kill", HELPED, results=(KILLED,), usage=using(memory=120)),
    case("nobody can tell once it is taken back", CANNOT_TELL, results=(KILLED,), memory=memory_at(100)),
    case("nobody can tell after the next kill", CANNOT_TELL, results=(KILLED, KILLED)),
    case("a raise for high usage waits while that grows", None, results=FOR_USAGE, usage=using(memory=95)),
    case(
        "it has helped when the usage passes the earlier limit", HELPED, results=FOR_USAGE, usage=using(memory=120)
    ),
    case(
        "it was needless if the usage stays below for 20 s",
        NEEDLESS,
        results=FOR_USAGE,
        usage=using(memory=95, seconds=20),
    ),
    case("a raise that made a service faster has helped", HELPED),
)
def test_the_verdict_on_memory(given, expected):
    concluded = conclude(facts(**{"memory": memory_at(200), "results": (result(MORE_MEMORY),)} | given))
    assert (concluded and concluded[1]) == expected


@table(
    case("a raise that helped keeps its peak", (550, False), better=True),
    case("a useless raise loses its peak, and its usage makes no new one", (0, True), better=False),
    case("an earlier peak stays", (300, False), better=False, peak_need=300),
)
def test_the_remembered_peak_after_a_verdict(given, expected):
    record, _ = conclude(facts(cpu=cpu_at(400), peak_need=550, results=(result(step(BEFORE), **given),)))
    assert (record.headroom.peak_need, record.useless_until == UNTIL_NEXT_RAISE) == expected
    assert record.results == ()
