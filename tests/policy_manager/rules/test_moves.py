"""Which actions a workload gets. Unless a case says otherwise, its node is full."""

import pytest

from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, WEIGHT
from components.policy_manager.inputs.reported import ForeignAction
from components.policy_manager.rules.moves import next_moves, plan_for
from schemas.enums import CauseType
from schemas.limits import Amount
from schemas.messages.instant import Proposal
from schemas.messages.labels import OwnPolicy
from schemas.messages.scaling import Cause, ScalingAction
from schemas.proposals import NeedKind, Purpose
from tests.policy_manager.rules.given import (
    CPU,
    NOW,
    bounds,
    case,
    cpu_at,
    episode,
    facts,
    lent,
    loan,
    memory_at,
    node,
    preallocated,
    saturated,
    table,
    using,
    weight_at,
    workload,
)

PERF, RESTORE, MODE, LEND = CauseType.PERF, CauseType.RESTORE, CauseType.MODE, CauseType.LEND
ASKS = {"cpu": cpu_at(200, need=400)}
PARKED = {"mode": "parked", "max": {"cpu": "100m"}}


def proposal(purpose, before, after, limit=CPU_LIMIT, runtime_id="id of nav"):
    return Proposal(
        workload_id="nav", runtime_id=runtime_id, limit=limit, before=before, after=after, purpose=purpose
    )


def plan(free_cpu=0, free_mib=0, proposed=None, of_workload=None, **given):
    known = facts(**given)
    nav = workload(limits=known.limits, record=known.record, **of_workload or {})
    status = {"permitted": [bounds()], "proposals": proposed and [proposed]}
    return plan_for(node(nav, free_cpu=free_cpu, free_mib=free_mib, **status), nav, known)


def cpu_move(made):
    move = made.moves.get(CPU_LIMIT)
    return move and (move.limit, move.cause.type)


@table(
    case("a workload at its baseline gets none", None, free_cpu=1000),
    case("a need gets free capacity at once", (400, PERF), **ASKS, free_cpu=1000),
    case("the maximum caps a need", (300, PERF), **ASKS, free_cpu=1000, policy={"max": {"cpu": "300m"}}),
    case("a need waits during a pause", None, **ASKS, free_cpu=1000, paused="everywhere"),
    case(
        "a lender gets its baseline even then",
        (200, CauseType.RETURN),
        cpu=lent(cpu_at, 100),
        free_cpu=1000,
        paused="everywhere",
    ),
    case(
        "a boost lowers no need",
        (1500, PERF),
        cpu=cpu_at(200, need=1500),
        free_cpu=2000,
        policy={"startup": {"cpu": "1"}},
        boost_until=NOW + 1,
    ),
    case("a mode comes before a need", (100, MODE), **ASKS, free_cpu=1000, policy=PARKED),
    case(
        "what a mode leaves of a loan is still a loan",
        (700, LEND),
        cpu=loan(1200),
        yields=True,
        may_borrow=True,
        policy={"mode": "parked", "max": {"cpu": "700m"}},
    ),
    case(
        "a mode lowers a borrower's own limit",
        (100, MODE),
        cpu=loan(900),
        yields=True,
        may_borrow=True,
        policy=PARKED,
    ),
    case("a protected container gets none", None, policy=PARKED, of_workload={"labels": OwnPolicy(enabled=False)}),
    case(
        "another sender's action ends first",
        None,
        policy=PARKED,
        of_workload={"foreign": {"a": ForeignAction(NOW + 9, None)}},
    ),
)
def test_the_move_for_a_range_or_an_event(given, expected):
    assert cpu_move(plan(**given)) == expected


@pytest.mark.parametrize(
    ("raised", "counted", "free_cpu", "expected"),
    [
        (CPU_LIMIT, ["other a"], 200, (400, PERF)),
        (CPU_LIMIT, ["other a"], 199, None),
        (CPU_LIMIT, ["other earlier"], 1000, None),
        (MEMORY_LIMIT, [], 200, (400, PERF)),
    ],
)
def test_a_raise_goes_at_once_only_if_the_free_capacity_counts_the_open_raises(
    raised, counted, free_cpu, expected
):
    known = facts(**ASKS)
    nav, other = workload(limits=known.limits, record=known.record), workload("other")
    change = {"target": {raised: 600}, "before": {raised: 200}, "cause": Cause(type=PERF)}
    other.actions["a"] = ScalingAction(action_id="a", node=other.node, workload_id="other", **change)
    shared = node(nav, other, free_cpu=free_cpu, permitted=[bounds()])
    shared.capacity = shared.capacity.model_copy(update={"reservations": tuple(counted)})
    made = plan_for(shared, nav, known)
    assert (cpu_move(made), made.awaits_node) == (expected, expected is None)


@table(
    case("it gets all if there is room", (200, False), for_starts=Amount(memory=500)),
    case("it gets a part", (130, False), for_starts=Amount(memory=30)),
    case("it gets nothing on a full node", (None, False), for_starts=Amount()),
    case(
        "its own hold is no room for it",
        (130, False),
        for_starts=Amount(memory=130),
        yielding={"nav": Amount(memory=100)},
    ),
    case("it waits until ResourceManager knows that it has stopped", (None, True)),
)
def test_the_memory_raise_of_a_container_that_does_not_run(given, expected):
    known = facts(memory=memory_at(100, need=200))
    nav = workload(limits=known.limits, record=known.record)
    nav.report = nav.report.model_copy(update={"running": False})
    full = node(nav)
    full.capacity = full.capacity.model_copy(update=given)
    made = plan_for(full, nav, known)
    move = made.moves.get(MEMORY_LIMIT)
    assert (move and move.limit, made.awaits_node) == expected


@table(
    case("it waits for the answer", (None, True, set())),
    case(
        "it takes the room that the node has made",
        ((400, PERF), False, set()),
        proposed=proposal(Purpose.NEED, 200, 400),
    ),
    case(
        "it takes no more than it asked for",
        ((400, PERF), False, set()),
        proposed=proposal(Purpose.SHORTAGE, 200, 900),
    ),
    case("it takes a part", ((300, PERF), False, CPU), proposed=proposal(Purpose.NEED, 200, 300)),
    case("it accepts that there is none", (None, False, CPU), proposed=proposal(Purpose.NEED, 200, 200)),
    case(
        "after a second of silence ResourceManager decides",
        ((400, PERF), False, set()),
        of_workload={"asked_at": NOW - 1},
    ),
)
def test_a_need_on_a_full_node(given, expected):
    made = plan(**ASKS | given)
    assert (cpu_move(made), made.awaits_node, made.denied) == expected


@table(
    case("an event asks for its need", (400, None), **ASKS),
    case(
        "a late and saturated service has a queue",
        (400, NeedKind.QUEUE),
        **ASKS,
        episode=episode(),
        usage=saturated(200),
    ),
    case("a floor comes before a need", (200, NeedKind.FLOOR), cpu=cpu_at(100, need=400)),
)
def test_what_the_node_is_asked_for(given, expected):
    assert plan(**given).asks == {CPU_LIMIT: expected}


SHORT, ROOM = proposal(Purpose.SHORTAGE, 400, 800), proposal(Purpose.ROOM, 400, 60)
RETURN, REST = proposal(Purpose.RETURN, 400, 200), proposal(Purpose.REST, 400, 900)


@table(
    case("a shortage is raised", (800, PERF), proposed=SHORT),
    case("it stays within the maximum", (500, PERF), proposed=SHORT, policy={"max": {"cpu": "500m"}}),
    case("it is not raised during a pause", None, proposed=SHORT, paused="everywhere"),
    case("it is not raised after that did not help", None, proposed=SHORT, episode=episode(given_up=CPU)),
    case("one for an earlier limit is ignored", None, proposed=proposal(Purpose.SHORTAGE, 200, 800)),
    case(
        "one for an earlier container is ignored",
        None,
        proposed=proposal(Purpose.SHORTAGE, 400, 800, runtime_id="gone"),
    ),
    case("room is made down to the floor", (200, RESTORE), proposed=ROOM),
    case("a lender goes below that", (60, LEND), proposed=ROOM, policy={"lend": True}, usage=using(seconds=60)),
    case("an observed workload gives nothing", None, proposed=ROOM, policy={"observe": True}),
    case("an unused raise returns", (200, RESTORE), proposed=RETURN),
    case("with never it does not", None, proposed=RETURN, policy={"restore_after_s": "never"}),
    case("preallocation is filled up to its target", (800, RESTORE), proposed=REST, preallocates=CPU),
    case("without it there is nothing to fill", None, proposed=REST),
    case(
        "a background job borrows",
        (900, LEND),
        proposed=proposal(Purpose.LOAN, 400, 900),
        cpu=loan(400),
        yields=True,
        may_borrow=True,
    ),
    case("nobody else does", None, proposed=proposal(Purpose.LOAN, 400, 900)),
)
def test_the_move_for_a_proposal(given, expected):
    assert cpu_move(plan(**{"cpu": cpu_at(400)} | given)) == expected


@table(
    case("it goes if it was never used", 100, memory_peak=50),
    case("it stays above the peak", 182, memory_peak=150),
    case("it stays while the peak is unknown", None),
)
def test_memory_that_the_node_proposes_to_take(given, expected):
    made = plan(
        memory=memory_at(400), margin_mib=32, proposed=proposal(Purpose.ROOM, 400, 100, MEMORY_LIMIT), **given
    )
    assert (made.moves[MEMORY_LIMIT].limit if made.moves else None) == expected


@table(
    case("its raise is only tried", ((400, PERF), True), **ASKS, free_cpu=1000),
    case("its preallocation really returns", ((200, RESTORE), False), cpu=preallocated(cpu_at, 800)),
)
def test_an_observed_workload(given, expected):
    made = plan(policy={"observe": True}, **given)
    assert (cpu_move(made), made.dry_run) == expected


@table(
    case(
        "the same cause shares one", {CPU_LIMIT, WEIGHT}, **ASKS, weight=weight_at(1024, need=4096, why="it waits")
    ),
    case("a decrease goes first", {CPU_LIMIT}, policy=PARKED, memory=memory_at(100, need=200)),
    case(
        "a decrease of memory may fail, so it goes alone and late",
        {CPU_LIMIT},
        policy={"mode": "parked", "max": {"cpu": "100m", "memory": "80Mi"}},
    ),
    case(
        "preallocation goes last",
        {MEMORY_LIMIT},
        preallocates=CPU,
        proposed=proposal(Purpose.REST, 200, 800),
        memory=memory_at(100, need=200),
    ),
)
def test_which_of_two_moves_are_in_the_next_action(given, expected):
    made = plan(free_cpu=1000, free_mib=1000, memory_peak=50, **given)
    assert (len(made.moves), next_moves(made).keys()) == (2, expected)
