"""Load shedding: under overload each topic keeps its newest messages, and each sender gets its share."""

import os
import signal

from broker.bus import Identity, Subscription
from broker.link import BEHIND_AFTER
from broker.loop import on_loop
from broker.options import BrokerOptions
from broker.thinning import PER_SENDER, PER_TOPIC, OverloadFilter, Thinned
from schemas.codec import Frame


def kept(messages):
    """What is left of pairs of topic and payload, and what was counted. A topic of None may not be dropped."""
    thinned = Thinned()
    return OverloadFilter(thinned).keep(messages, lambda message: message[0]), thinned


def test_the_newest_of_each_topic_come_through_and_all_that_may_not_be_dropped():
    noisy = [("metrics/n/app/x", number) for number in range(1000)]
    quiet = [("metrics/q/app/y", number) for number in range(3)]
    others = [(None, number) for number in range(300)]
    left, thinned = kept([*noisy[:500], *quiet, *others, *noisy[500:]])
    assert left == [*quiet, *others, *noisy[-PER_TOPIC:]]
    assert thinned.by_topic == {"metrics/n/app/x": 1000 - PER_TOPIC}


def test_a_sender_of_many_topics_gets_its_share():
    noisy = [(f"metrics/n/app/x{number}", 0) for number in range(1000)]
    quiet = [(f"metrics/q/app/y{number}", 0) for number in range(100)]
    left, thinned = kept([*quiet, *noisy])
    assert left == [*quiet, *noisy[-PER_SENDER:]]
    assert thinned.total == 1000 - PER_SENDER


def test_topics_of_two_levels_that_differ_in_the_last_letter_are_different_senders():
    messages = [(f"perf/x{letter}", 0) for letter in "abcdefghijklmnopqrstuvwxyz"] * PER_TOPIC
    assert len(kept(messages)[0]) == len(messages) > PER_SENDER


def burst(broker, started, frames):
    """A listener that got these frames all at once.

    They are published in one call to the event loop. With a call for each, a busy machine keeps the broker stopped
    for longer than the keep-alive time, and a lost connection rightly drops all QoS 0 messages.
    """
    patient = BrokerOptions(keepalive_s=600)
    listener = started.client(broker, Identity("listener", (Subscription("#"),)), patient)
    sender = started.client(broker, Identity("sender"), patient)
    listener.wait_connected()
    sender.wait_connected()
    listener.takes_s = 0.0001  # so that it is slower than the broker
    os.kill(broker.pid, signal.SIGSTOP)
    try:
        assert on_loop(lambda: all(map(sender.bus.publish, (*frames, Frame("end", b"end")))))
    finally:
        os.kill(broker.pid, signal.SIGCONT)
    listener.wait_messages(b"end")
    return listener


def test_a_short_burst_arrives_whole(broker, started):
    listener = burst(broker, started, [Frame("metrics/n/app/x", b"", qos=0)] * (BEHIND_AFTER - 10))
    assert len(listener.messages) == BEHIND_AFTER - 9


def test_a_flood_is_shed_and_counted_and_requests_and_quiet_senders_come_through(broker, started):
    noise = [Frame("metrics/n/app/x", b"", qos=0)] * 3000
    others = [Frame("metrics/q/app/y", b"quiet", qos=0), Frame("metrics/n/app/x", b"request")]
    listener = burst(broker, started, [*noise, *others, *noise])
    assert [payload for _, payload in listener.messages if payload] == [b"quiet", b"request", b"end"]
    assert listener.bus.counts.thinned.total == 6003 - len(listener.messages) > 0
