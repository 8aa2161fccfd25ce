"""A flood of one sender costs the others their turn and nothing else; what it costs is counted."""

from broker.bus import Delivery
from broker.thinning import PER_TOPIC, TOPICS_MAX
from components.common.shell.fair import CHECK_S, CROWDED, PER_SENDER, FairQueue, Noise
from tests.shell.doubles import delivery


def sample(node: str, app: str = "nav", number: int = 0) -> Delivery:
    return delivery(f"metrics/{node}/app/{app}", b"%d" % number, qos=0)


def taken(waiting: FairQueue) -> list[Delivery]:
    return [waiting.take() for _ in range(len(waiting))]


def test_what_comes_in_a_short_stall_is_all_handled_in_its_order() -> None:
    waiting = FairQueue()
    for number in range(100):
        waiting.put(sample("a", number=number))
    assert [int(one.payload) for one in taken(waiting)] == list(range(100))
    assert waiting.thinned.total == 0


def test_a_flood_on_one_topic_keeps_its_newest_and_the_others_come_in_their_turn() -> None:
    waiting = FairQueue()
    for number in range(20_000):
        waiting.put(sample("noisy", number=number))
    waiting.put(sample("quiet", number=7))

    found = taken(waiting)
    assert found.index(sample("quiet", number=7)) <= 1, "after one of the flood"
    assert int(found[-1].payload) == 19_999, "the newest counts"
    assert len(found) <= CROWDED + 1
    assert waiting.thinned.by_topic == {"metrics/noisy/app/nav": 20_001 - len(found)}
    assert not waiting


def test_a_flood_on_many_topics_is_one_senders_still() -> None:
    waiting = FairQueue()
    for number in range(20_000):
        waiting.put(sample("noisy", f"x{number}"))
    for number in range(PER_TOPIC):
        waiting.put(sample("quiet", number=number))

    found = taken(waiting)
    of_quiet = [place for place, one in enumerate(found) if "/quiet/" in one.topic]
    assert of_quiet == [1 + 2 * number for number in range(PER_TOPIC)], "by turns"
    assert len(found) == PER_SENDER + PER_TOPIC
    assert sum(waiting.thinned.by_topic.values()) <= waiting.thinned.total == 20_000 - PER_SENDER
    assert len(waiting.thinned.by_topic) <= TOPICS_MAX


def test_the_noisiest_are_named_for_as_long_as_they_are() -> None:
    waiting = FairQueue()
    noise = Noise(waiting.thinned)
    assert noise.report(0.0) is None
    for number in range(2000):
        waiting.put(sample("noisy", number=number))
    said = noise.report(CHECK_S)
    assert said is not None
    assert said.startswith("1488 messages left out in 10 s")
    assert said.endswith("most: metrics/noisy/app/nav (1488)")
    assert noise.report(CHECK_S + 1) == said, "not anew before the next look"
    assert noise.report(2 * CHECK_S) is None
    assert noise.named == {"metrics/noisy/app/nav": 1488, "": 0}


def test_what_is_retained_comes_once_and_so_all_of_it() -> None:
    waiting = FairQueue()
    topics = [f"resources/state/a/x{number}" for number in range(3000)]
    for topic in topics:
        waiting.put(delivery(topic, b"", qos=0, retained=True))
    assert [one.topic for one in taken(waiting)] == topics
