"""What the tests of the bus live in; each test has a broker of its own."""

from collections.abc import Iterator

import pytest

from tests.broker.started import Started
from tests.broker.worlds import MemoryWorld, RealWorld, World
from tests.fixtures.broker import RunningBroker, running_broker
from tests.fixtures.ejabberd import running_ejabberd

REAL = {"mosquitto": "real_world", "ejabberd": "ejabberd_world"}
ONE_AT_A_TIME = "ejabberd sends the next message when the last one was acknowledged"
FORGETS = "ejabberd keeps sessions in memory only"
UNLIMITED = "ejabberd does not tell how large a message may be"
LACKS = {
    "test_what_was_not_acknowledged_comes_again_and_what_was_does_not": ONE_AT_A_TIME,
    "test_acknowledging_twice_does_not_acknowledge_another_message": ONE_AT_A_TIME,
    "test_unacknowledged_messages_are_bounded": ONE_AT_A_TIME,
    "test_requests_wait_for_a_persistent_client_only": "ejabberd keeps QoS 0 for who is away, too",
    "test_a_broker_that_restarts_in_order_still_knows_all": FORGETS,
    "test_a_frame_above_the_brokers_limit_is_refused": UNLIMITED,
    "test_a_frame_queued_before_the_limit_was_known_does_not_block_the_others": UNLIMITED,
}
"""Tests of the bus that ejabberd cannot pass, and why."""


@pytest.fixture
def broker(real_processes: None) -> Iterator[RunningBroker]:
    with running_broker() as running:
        yield running


@pytest.fixture
def real_world(broker: RunningBroker) -> Iterator[RealWorld]:
    world = RealWorld(broker)
    yield world
    world.close()


@pytest.fixture
def ejabberd_world(real_processes: None) -> Iterator[RealWorld]:
    with running_ejabberd() as broker:
        world = RealWorld(broker)
        yield world
        world.close()


@pytest.fixture(
    params=[
        pytest.param("mosquitto", marks=pytest.mark.thorough),
        "memory",
        pytest.param("ejabberd", marks=pytest.mark.slow),
    ]
)
def world(request: pytest.FixtureRequest) -> World:
    """The fixture behind a parameter is known only when the test runs, so the parameters have marks."""
    if request.param == "ejabberd" and (why := LACKS.get(request.node.originalname)):
        pytest.xfail(why)
    found: World = MemoryWorld() if request.param == "memory" else request.getfixturevalue(REAL[request.param])
    return found


@pytest.fixture
def started() -> Iterator[Started]:
    all_started = Started()
    yield all_started
    for client in all_started.clients:
        client.bus.stop(drain_s=0)
