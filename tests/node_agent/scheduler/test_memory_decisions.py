"""The rules for memory, as a table of decisions."""

import pytest

from components.node_agent.scheduler.plan import MEMORY
from schemas.proposals import FLOOR_RANK
from tests.node_agent.scheduler.table import Container, Row

UNSCALED = {"most": {}, "least": {}}
IN_POD = {"parents": {"pod": {MEMORY: 120}}}


def peak(**fields):
    """It jumps from 50 to 60 of its 64 MiB. It then wants 128 MiB, and needs 86 with its two margins."""
    return Container(used=50, then_used=60, **fields)


def at_its_margin(**fields):
    """It has stopped growing, and has given all but its margin."""
    return Container(memory=122, used=110, **fields)


def with_range(**fields):
    return {"ranges": {MEMORY: fields}}


TABLE = {
    "steady usage close to the limit gets nothing": ({"app": Container(used=60)}, {}, []),
    "growth far from the limit gets nothing": ({"app": Container(used=10, then_used=20)}, {}, []),
    "a peak doubles its limit from free memory": ({"app": peak()}, {}, ["app 64 > 128"]),
    "the first raise goes as far as the permit says": (
        {"app": peak(terms=with_range(at_least=300))},
        {},
        ["app 64 > 300"],
    ),
    "a raise ends at the maximum": ({"app": peak(terms={"most": {MEMORY: 100}})}, {}, ["app 64 > 100"]),
    "a full node refuses": ({"app": peak(), "other": Container()}, {"memory": 128}, ["refuse app at 64 by NODE"]),
    "a neighbour gives for the need, but not for the doubling": (
        {"app": peak(), "other": Container(memory=200)},
        {"memory": 264},
        ["other 200 > 178", "app 64 > 86"],
    ),
    "free memory is written before a neighbour gives": (
        {"app": peak(), "other": Container(memory=100)},
        {"memory": 174},
        ["app 64 > 74", "other 100 > 88", "app 74 > 86", "refuse app at 110 by NODE"],
    ),
    "a neighbour keeps its usage and a margin": (
        {"app": peak(), "other": Container(memory=200, used=175)},
        {"memory": 264},
        ["other 200 > 187", "app 64 > 77", "refuse app at 77 by NODE"],
    ),
    "a need that is about to kill takes a third of the neighbours' margins": (
        {"app": Container(used=51, then_used=60), "a": at_its_margin(), "b": at_its_margin()},
        {"memory": 64 + 2 * 122},
        ["a 122 > 118", "b 122 > 118", "app 64 > 72", "refuse app at 72 by NODE"],
    ),
    "it takes a second third if the first leaves it too little, but never the last": (
        {"app": peak(), "other": at_its_margin()},
        {"memory": 64 + 122},
        ["other 122 > 118", "app 64 > 68", "other 118 > 114", "app 68 > 72", "refuse app at 72 by NODE"],
    ),
    "a slow need that is not about to kill yet takes no margin": (
        {"app": Container(used=55, then_used=57), "other": at_its_margin()},
        {"memory": 64 + 122},
        ["refuse app at 64 by NODE"],
    ),
    "a higher priority keeps its whole margin": (
        {"app": peak(), "other": at_its_margin(terms={"priority": 51})},
        {"memory": 64 + 122},
        ["refuse app at 64 by NODE"],
    ),
    "a service keeps its whole margin against a background job": (
        {"job": peak(terms={"most_borrowed": 1000, "cpu_role": "job"}), "other": at_its_margin()},
        {"memory": 64 + 122},
        ["refuse job at 64 by NODE"],
    ),
    "a container with a third of its margin left is raised before it has used that up": (
        {"app": Container(memory=404, used=400, then_used=402)},
        {},
        ["app 404 > 808"],
    ),
    "but not for the jitter of its usage": ({"app": Container(memory=404, used=400, then_used=401)}, {}, []),
    "a raise that was just made gives what it does not use, even to a lower priority": (
        {"high": peak(), "low": peak(terms={"priority": 10})},
        {"memory": 192},
        ["high 64 > 128", "high 128 > 106", "low 64 > 86", "refuse low at 119 by NODE"],
    ),
    "a neighbour keeps its floor": (
        {"app": peak(), "other": Container(memory=70)},
        {"memory": 134},
        ["other 70 > 64", "app 64 > 70", "refuse app at 70 by NODE"],
    ),
    "the largest surplus gives first": (
        {"app": peak(), "small": Container(memory=150), "large": Container(memory=200)},
        {"memory": 414},
        ["large 200 > 178", "app 64 > 86"],
    ),
    "the next neighbour gives if the kernel refuses a decrease": (
        {"app": peak(), "small": Container(memory=150), "large": Container(memory=200, refuses_writes=True)},
        {"memory": 414},
        ["small 150 > 128", "app 64 > 86"],
    ),
    "preallocation goes for the doubling too": (
        {"app": peak(), "other": Container(memory=200, terms=with_range(rest=200))},
        {"memory": 264},
        ["other 200 > 136", "app 64 > 128"],
    ),
    "a neighbour gives nothing while Podman writes its limits": (
        {"app": peak(), "other": Container(memory=200, in_call=True)},
        {"memory": 264},
        ["refuse app at 64 by NODE"],
    ),
    "going below a lender's floor is left to an action": (
        {"app": peak(), "lender": Container(terms=with_range(lowest=32))},
        {"memory": 128},
        ["propose lender 64 > 32 for ROOM", "refuse app at 64 by NODE"],
    ),
    "memory that is pending for another workload is not free": (
        {"app": peak(), "other": Container(terms={"owed": {MEMORY: 150}})},
        {"memory": 250},
        ["app 64 > 100", "refuse app at 100 by NODE"],
    ),
    "the higher priority is served first": (
        {"low": peak(), "high": peak(terms={"priority": 90, "least": {MEMORY: 128}})},
        {"memory": 192},
        ["high 64 > 128", "refuse low at 64 by NODE"],
    ),
    "in a pod, a member without a limit of its own keeps its usage and no more": (
        {"app": peak(terms=IN_POD), "infra": Container(memory=120, used=16, terms=IN_POD | UNSCALED)},
        {},
        ["app 64 > 100", "refuse app at 100 by PARENT"],
    ),
    "with a brake, a raise waits for the end of a call": ({"app": peak(in_call=True)}, {"brakes": True}, []),
    "without one, it cannot wait": ({"app": peak(in_call=True)}, {}, ["app 64 > 128"]),
    "an unused raise is halved after its time": (
        {"app": Container(memory=256, terms={"restore_after_s": 0.5})},
        {},
        ["app 256 > 128"],
    ),
    "a raise in use stays": ({"app": Container(memory=256, used=120, terms={"restore_after_s": 0.5})}, {}, []),
    "a raise goes back when a new container overdraws the node": (
        {"raised": Container(memory=256), "new": Container()},
        {"memory": 260},
        ["raised 256 > 196"],
    ),
    "a need of the permit gets room, and is proposed": (
        {"app": Container(terms=with_range(need=128)), "other": Container(memory=200)},
        {"memory": 264},
        ["other 200 > 136", "propose app 64 > 128 for NEED"],
    ),
    "an announced raise yields to a measured need": (
        {
            "app": Container(terms=with_range(need=128)),
            "other": Container(memory=200, terms=with_range(announced=200)),
        },
        {"memory": 264},
        ["other 200 > 136", "propose app 64 > 128 for NEED"],
    ),
    "an announcement gets only what an equal has not announced": (
        {
            "app": Container(terms=with_range(need=128, need_kind="ANNOUNCED")),
            "other": Container(memory=200, terms=with_range(announced=168)),
        },
        {"memory": 264},
        ["other 200 > 168", "propose app 64 > 96 for NEED", "refuse app at 96 by NODE"],
    ),
    "a container that keeps its raise is proposed to give it for a floor": (
        {
            "app": Container(memory=32, terms=with_range(need=64, need_kind="FLOOR")),
            "paused": Container(memory=200, terms=UNSCALED | with_range(lowest=64, lowest_for=FLOOR_RANK)),
        },
        {"memory": 232},
        ["propose paused 200 > 168 for ROOM", "propose app 32 > 64 for NEED"],
    ),
    "a limit below its target is proposed all but the reserve for peaks": (
        {"app": Container(terms=with_range(rest=300))},
        {"memory": 256, "for_peaks": 56},
        ["propose app 64 > 200 for REST"],
    ),
}


@pytest.mark.parametrize(("containers", "node", "expected"), TABLE.values(), ids=TABLE)
def test_memory(containers, node, expected):
    assert Row(containers, **node).first_decision() == expected
