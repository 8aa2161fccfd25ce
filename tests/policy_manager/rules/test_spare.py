"""When a limit above the need steps back. Unless a case says otherwise, it has been unused for a minute."""

from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, WEIGHT, Search
from components.policy_manager.rules.spare import release, step_back
from tests.policy_manager.rules.given import (
    NOW,
    case,
    cpu_at,
    episode,
    facts,
    latency,
    memory_at,
    step,
    table,
    using,
    weight_at,
)

NEVER = {"restore_after_s": "never"}
A_MINUTE, AN_HOUR = {"stepped_at": NOW - 60}, {"stepped_at": NOW - 3600}


@table(
    case("a raise becomes spare after its episode", (100, 200)),
    case("it is still needed for two seconds", (200, 0), recovered_at=NOW - 1),
    case("it is still needed during an episode", (200, 0), episode=episode()),
    case("a need that is not met yet stays", (400, 0), memory=memory_at(200, need=400)),
)
def test_the_need_and_the_spare_of_memory(given, expected):
    account = release(facts(**{"memory": memory_at(200)} | given)).accounts[MEMORY_LIMIT]
    assert (account.need, account.with_spare) == expected


def test_the_need_for_cpu_is_left_to_the_control_law():
    assert release(facts(cpu=cpu_at(400))).accounts[CPU_LIMIT].need == 400


@table(
    case("a job halves it after a minute", 400),
    case("a job keeps it for a minute", 800, stepped_at=NOW - 59),
    case("an episode begins the minute anew", 800, recovered_at=NOW - 59),
    case("a new run begins the minute anew", 800, running_since=NOW - 59),
    case("never means never", 800, **AN_HOUR, policy=NEVER),
    case("a step divides by the factor", 640, policy={"factor": 1.25}),
    case("it stops at the baseline", 200, policy={"factor": 10}),
    case("it stops at the recent need", 500, usage=using(400, limit=800)),
    case("a step of less than a tenth is not made", 800, usage=using(600, limit=800)),
    case("nothing steps back without samples", 800, usage=using(limit=800, until=NOW - 60)),
    case("a service keeps it for an hour", 800, serves=True, stepped_at=NOW - 3599),
    case("a service's hour may span several runs", 400, serves=True, **AN_HOUR, running_since=NOW - 10),
    case("restore_after_s replaces the hour", 400, serves=True, policy={"restore_after_s": 60}),
    case("a search keeps it", 800, search=Search(from_limit=200)),
    case("an episode alone does not keep it", 400, episode=episode()),
    case("a raise that awaits its verdict stays", 800, episode=episode(steps=(step(latency(450)),))),
    case(
        "a shortage during an episode keeps it",
        800,
        episode=episode(),
        usage=using(limit=800, cpu_pressure_percent=50),
    ),
)
def test_spare_cpu(given, expected):
    scene = {"cpu": cpu_at(800, need=200, with_spare=800), "usage": using(limit=800), "serves": False}
    assert step_back(facts(**scene | A_MINUTE | given)).accounts[CPU_LIMIT].with_spare == expected


@table(
    case("it is halved after a minute", 200),
    case("it stops at the known peak and its margin", 282, memory_peak=250),
    case("it leaves room above the recent usage", 276, usage=using(memory=200)),
    case("it stays while the peak is unknown", 400, memory_peak=None),
    case("it stays during an episode", 400, episode=episode()),
    case(
        "the agent returns its own raise",
        400,
        memory=memory_at(400, with_spare=400, instant_at=0),
        node_moves_memory=True,
    ),
)
def test_spare_memory(given, expected):
    scene = {
        "memory": memory_at(400, need=100, with_spare=400),
        "usage": using(),
        "memory_peak": 50,
        "margin_mib": 32,
    }
    assert step_back(facts(**scene | A_MINUTE | given)).accounts[MEMORY_LIMIT].with_spare == expected


@table(
    case("it returns in one step", 1024),
    case("it returns even with never", 1024, policy=NEVER),
    case("the class service keeps it longer", 4096, policy={"class": "service"}),
    case(
        "the class service keeps it no longer than an hour", 1024, **AN_HOUR, policy={"class": "service", **NEVER}
    ),
)
def test_spare_weight(given, expected):
    scene = {"weight": weight_at(4096, need=1024, with_spare=4096)}
    assert step_back(facts(**scene | A_MINUTE | given)).accounts[WEIGHT].with_spare == expected
