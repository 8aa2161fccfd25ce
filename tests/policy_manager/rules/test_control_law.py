"""The CPU limit that a workload asks for."""

from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, Search
from components.policy_manager.rules.control_law import Phase, next_need, phase_of, remember_peaks, step
from schemas.enums import CauseType
from tests.policy_manager.rules.given import (
    CPU,
    NOW,
    case,
    cpu_at,
    episode,
    facts,
    memory_at,
    refuses,
    saturated,
    table,
    using,
)

SEARCH = Search(from_limit=200)
LATE = {"episode": episode(), "usage": saturated(200)}
STILL_LATE = {"episode": episode(), "cpu": cpu_at(400), "search": SEARCH, "usage": saturated(400, threads=2)}
RELIEVED = {"cpu": cpu_at(800), "usage": using(400, limit=800)}
"""A load of 400m needs 550m."""


@table(
    case("an idle service is at its baseline", Phase.BASELINE),
    case("saturation alone begins no search", Phase.BASELINE, usage=saturated(200)),
    case("a late and saturated service searches", Phase.SEARCHING, **LATE),
    case("a raised service searches before it is late", Phase.SEARCHING, cpu=cpu_at(400), usage=saturated(400)),
    case("a search lasts until samples show relief", Phase.SEARCHING, cpu=cpu_at(800), search=SEARCH),
    case("relief ends a search", Phase.READY, **RELIEVED, search=SEARCH),
    case(
        "nothing is searched after giving up", Phase.GAVE_UP, usage=saturated(200), episode=episode(given_up=CPU)
    ),
)
def test_the_phase(given, expected):
    assert phase_of(facts(**given)) is expected


@table(
    case("the first step doubles the limit", 400, **LATE),
    case("the first step goes to a remembered peak", 700, **LATE, peak_need=700),
    case("the first step goes to the target of a preallocation", 800, **LATE, preallocates=CPU),
    case("the first step reaches the minimum", 900, **LATE, policy={"min": {"cpu": "900m"}}),
    case("the second step gives each busy thread a CPU", 2000, **STILL_LATE),
    case("the second step stays within a fair share", 900, **STILL_LATE, fair_share=lambda: 900),
    case("a job takes plain steps", 800, **STILL_LATE, serves=False),
    case("an explicit factor takes plain steps", 440, **STILL_LATE, policy={"factor": 1.1}),
    case("there is no step at the maximum", 400, **STILL_LATE, policy={"max": {"cpu": "400m"}}),
    case("with patience a step waits for an event", 400, **STILL_LATE, policy={"patience": 2}),
    case("the watcher makes the steps while it follows", 400, **STILL_LATE, node_moves_cpu=True),
    case(
        "a step that the watcher has refused is asked for",
        2000,
        **STILL_LATE,
        node_moves_cpu=True,
        refusal=refuses(CPU_LIMIT, 400),
    ),
    case("a saturated service that is in time gets one step", 800, cpu=cpu_at(400), usage=saturated(400)),
    case(
        "a saturated service that is in time gets no second step",
        400,
        cpu=cpu_at(400),
        usage=saturated(400),
        search=SEARCH,
    ),
    case("a boost needs no search", 200, **LATE, policy={"startup": {"cpu": "1"}}, boost_until=NOW + 1),
    case("a loan needs no search", 200, **LATE, yields=True, may_borrow=True),
    case("a job asks for its present need", 550, **RELIEVED, serves=False),
    case("a service asks for its peak need", 700, **RELIEVED, peak_need=700),
    case("a present need that is clearly higher counts", 550, **RELIEVED, peak_need=300),
    case("a need within the deadband stays", 580, cpu=cpu_at(580), usage=using(400, limit=580), serves=False),
    case("a need stays while nothing is measured", 800, cpu=cpu_at(800), serves=False),
    case("a peak just above the limit is not worth a raise", 800, **RELIEVED, peak_need=850),
    case("headroom that was given up is asked for again", 1500, **RELIEVED, peak_need=1500),
    case(
        "headroom is not asked for again if the watcher can raise it", 800, **RELIEVED, peak_need=1500, instant=CPU
    ),
    case(
        "after giving up the need does not rise",
        200,
        cpu=cpu_at(800, need=200),
        usage=using(400, limit=800),
        peak_need=700,
        episode=episode(given_up=CPU),
    ),
    case("a need that was never met ends with its episode", 200, cpu=cpu_at(200, need=400)),
    case("a boost that is over leaves no need", 200, cpu=cpu_at(900, need=200, cause=CauseType.STARTUP_BOOST)),
    case(
        "a first step that is not in force is not repeated",
        400,
        episode=episode(),
        cpu=cpu_at(200, need=400),
        search=SEARCH,
        usage=saturated(200, threads=2),
    ),
    case(
        "a search makes no step while it is not saturated", 400, episode=episode(), cpu=cpu_at(400), search=SEARCH
    ),
)
def test_the_next_need(given, expected):
    before = facts(**{"cpu": cpu_at(200)} | given)
    assert next_need(before).accounts[CPU_LIMIT].need == expected


def test_a_search_remembers_where_it_began():
    assert next_need(facts(**LATE, peak_need=700)).search == Search(from_limit=200, peak_need=700)


def test_what_a_search_found_beyond_the_need_stays_as_spare():
    record = next_need(facts(**RELIEVED, search=SEARCH, peak_need=550))
    account = record.accounts[CPU_LIMIT]
    assert (record.search, record.stepped_at) == (None, NOW)
    assert (account.need, account.with_spare, account.why) == (550, 800, "its peaks need 550m CPU")


@table(
    case("a step doubles the limit", 200),
    case("a step starts from a limit that has proved too low", 600, too_low=300),
    case("a tiny factor still makes a step", 101, policy={"factor": 1.001}),
    case("a higher need stays", 350, memory=memory_at(100, need=350)),
)
def test_a_step_of_memory(given, expected):
    too_low = given.pop("too_low", 0)
    assert step(facts(**given), MEMORY_LIMIT, "it is full", too_low).accounts[MEMORY_LIMIT].need == expected


@table(
    case("a raised service remembers its need", 550),
    case("a higher peak stays", 700, peak_need=700),
    case("a peak expires after an hour", 550, peak_need=700, running_s=3600),
    case(
        "a peak expires sooner with restore_after_s",
        550,
        peak_need=700,
        running_s=60,
        policy={"restore_after_s": 60},
    ),
    case("a peak is no higher than the maximum", 500, policy={"max": {"cpu": "500m"}}),
    case("a job remembers nothing", None, serves=False),
    case("a service at its baseline remembers nothing", None, cpu=None, usage=using(190)),
    case("a start is no peak", None, boost_until=NOW + 1),
    case("a hang is no peak", None, episode=episode(given_up=CPU)),
    case("the usage of a useless raise is no peak", None, useless_until=NOW),
    case("a stale sample is no peak", None, now=NOW + 60),
    case(
        "a peak need that has held it back is doubled",
        800,
        peak_need=400,
        search=Search(from_limit=400, peak_need=400),
        node_moves_cpu=True,
    ),
    case("the usage of a preallocation is a peak", 550, cpu=cpu_at(800, need=200, preallocated=True)),
    case(
        "a peak need is not doubled if the search began below it",
        500,
        peak_need=500,
        search=Search(from_limit=400, peak_need=500),
        node_moves_cpu=True,
    ),
)
def test_the_remembered_peak(given, expected):
    headroom = remember_peaks(facts(**RELIEVED | given)).headroom
    assert (headroom and headroom.peak_need) == expected
