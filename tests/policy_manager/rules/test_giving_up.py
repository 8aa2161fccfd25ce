"""Which raises are taken back, and when they are tried again."""

from components.policy_manager.inputs.effect import Result
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, GaveUp
from components.policy_manager.rules.giving_up import after_event, give_up, reconsider, takes_all
from tests.policy_manager.rules.given import (
    CPU,
    MEMORY,
    NOW,
    case,
    cpu_at,
    episode,
    facts,
    latency,
    memory_at,
    saturated,
    step,
    table,
    using,
)

BEFORE = latency(450, ago=30)
STEPS = (step(BEFORE), step(BEFORE, MEMORY_LIMIT, to=200))
RAISED = {"cpu": cpu_at(400), "memory": memory_at(200), "episode": episode(short=CPU)}


@table(
    case("it does if it is throttled at its limit", True, reading=latency(450, cpu=400)),
    case("throttled bursts do not", False, reading=latency(450, cpu=100)),
    case("a thread that never sleeps does", True, reading=latency(450, cpu=1000, throttled=False)),
    case(
        "several threads that sleep do not",
        False,
        reading=latency(450, cpu=1000, throttled=False),
        usage=using(busy_threads=0),
    ),
    case(
        "a thread that runs or waits does",
        True,
        reading=latency(450, cpu=300, throttled=False),
        usage=using(300, limit=400, cpu_pressure_percent=70),
    ),
)
def test_whether_a_workload_takes_all_that_it_gets(given, expected):
    reading = given.pop("reading")
    assert takes_all(facts(**RAISED | given), reading) is expected


def given_up(*, undo=True, killed_at_mib=0, used=400, **given):
    result = Result(
        episode_id="episode", steps=STEPS, after=latency(450, cpu=used), better=False, killed_at_mib=killed_at_mib
    )
    return give_up(facts(**RAISED | given), result, undo=undo)


@table(
    case("both limits return", ([200, 100], CPU | MEMORY)),
    case("without undo they only stop rising", ([400, 200], CPU | MEMORY), undo=False),
    case("they return no further than the minimum", ([300, 100], CPU | MEMORY), policy={"min": {"cpu": "300m"}}),
    case("memory stays after a kill", ([200, 200], CPU), killed_at_mib=100),
)
def test_the_limits_after_giving_up(given, expected):
    record = given_up(**given)
    back_to = record.episode.gave_up.back_to
    assert ([back_to.get(CPU_LIMIT, 400), back_to.get(MEMORY_LIMIT, 200)], record.episode.given_up) == expected


@table(
    case("a workload that uses up its raise is hung", True),
    case("a workload that leaves its raise unused is not hung", False, used=100),
    case("a workload that was not short of CPU is not hung", False, episode=episode()),
)
def test_who_counts_as_hung(given, expected):
    assert given_up(**given).episode.gave_up.spins is expected


@table(
    case("the peaks of a useless raise are forgotten", 300),
    case("without undo they stay", 550, undo=False),
)
def test_the_peak_need_after_giving_up(given, expected):
    assert given_up(peak_need=550, episode=episode(peak_need=300), **given).headroom.peak_need == expected


STAYS, RESUMES, SECOND_TRIAL = "stays", "resumes", "second trial"
LEVEL = latency(450, ago=2, slope=0)


@table(
    case("an unchanged metric changes nothing", STAYS, reading=latency(460)),
    case(
        "a metric that gets worse at once earns a second trial", SECOND_TRIAL, reading=latency(600), previous=LEVEL
    ),
    case(
        "a metric that begins to rise at once earns a second trial", SECOND_TRIAL, reading=latency(480, slope=20)
    ),
    case("a metric that begins to rise later changes nothing", STAYS, reading=latency(480, ago=-20, slope=20)),
    case("there is no third trial", STAYS, reading=latency(600), previous=LEVEL, second_trial=True),
    case("memory alone gets no second trial", STAYS, reading=latency(600), previous=LEVEL, given_up=MEMORY),
    case(
        "a metric that gets worse later changes nothing", STAYS, reading=latency(600), previous=latency(450, ago=1)
    ),
    case(
        "a metric that is twice as bad gets raises again",
        RESUMES,
        reading=latency(900),
        previous=latency(450, ago=1),
    ),
)
def test_an_event_after_giving_up(given, expected):
    reading, previous = given.pop("reading"), given.pop("previous", None)
    before = episode(**{"given_up": CPU, "gave_up": GaveUp(at=LEVEL.at, reading=LEVEL)} | given)
    after = after_event(facts(episode=before), reading, previous).episode
    assert (STAYS if after.given_up else SECOND_TRIAL if after.second_trial else RESUMES) == expected


@table(
    case("a hang gets nothing for five minutes", CPU, ago=299, used=400),
    case("a hang is tried again after five minutes", set(), ago=300, used=400),
    case("a workload that had needed less is tried at once", set(), ago=1, used=100),
)
def test_time_and_saturation_after_giving_up(given, expected):
    before = episode(given_up=CPU, gave_up=GaveUp(at=NOW - given["ago"], cpu=given["used"]))
    assert reconsider(facts(episode=before, usage=saturated(200))).episode.given_up == expected


@table(
    case("a clear drop of the usage ends the suspicion", (100, False), usage=using(100)),
    case("a small drop leaves the suspicion", (200, True), usage=using(150)),
    case("a drop while it waits leaves the suspicion", (200, True), usage=using(100, cpu_pressure_percent=50)),
)
def test_a_hang_whose_usage_drops(given, expected):
    before = episode(given_up=CPU, gave_up=GaveUp(at=NOW, cpu=200, spins=True))
    after = reconsider(facts(episode=before, **given)).episode.gave_up
    assert (after.cpu, after.spins) == expected
