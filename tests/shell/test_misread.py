"""What the shell adds so that nothing is misread in silence."""

from broker.bus import Delivery
from schemas.codec import Malformed
from schemas.topics import Role
from tests.shell.bench import SteppedDispatcher
from tests.shell.doubles import Probe
from tests.shell.stage import running, until


def test_doubts_about_the_configuration_stand_in_policy_managers_status() -> None:
    with running(Probe(Role.POLICY_MANAGER), warnings=["max.cpu: 16 is 16m", "two"]) as stage:
        told = b"configuration: max.cpu: 16 is 16m; two"
        until(lambda: any(told in frame.payload for frame in stage.bus.frames), "the status has them")


def test_a_component_that_asks_for_malformed_messages_gets_them() -> None:
    got = []
    bench = SteppedDispatcher(Probe(on_handle=lambda item: got.append(item) or []))
    garbage = Delivery("resources/validate", b"\xc1")
    bench.dispatcher.delivered(garbage)
    assert got == []
    bench.probe.handlers = {Malformed: None}
    bench.dispatcher.delivered(garbage)
    assert [(type(item), item.topic) for item in got] == [(Malformed, "resources/validate")]


def test_a_foreign_message_comes_undecoded_and_is_no_dead_letter() -> None:
    got = []
    bench = SteppedDispatcher(Probe(on_handle=lambda item: got.append(item) or []))
    theirs = Delivery("collectd/load", b"1:2\0", retained=True, qos=0, foreign=True)
    bench.dispatcher.delivered(theirs)
    assert (got, bench.bus.frames) == ([theirs], [])
