"""What a release has left on the broker is read whole, and replaces a lost ledger or journal."""

from schemas.codec import decode, unpack
from schemas.message import Message
from tests.stored import story
from tests.stored.conftest import since
from tests.stored.story import NODE
from tests.stored.test_databases import STATES, miss_threshold
from tests.stored.whole import losses, plain

EVERYTHING = ("",)


@since("0.0.0")
def test_each_retained_message_is_read_with_all_its_fields(stored):
    for topic, payload in stored.retained.items():
        message = decode(topic, payload)
        assert isinstance(message, Message), message
        assert losses(unpack(payload)[0], plain(message)) == [], topic


@since("0.0.0")
def test_a_lost_ledger_gets_the_desired_limits_from_the_retained_states(stored):
    (stored.folder / "resource_manager.sqlite3").unlink()
    driver = stored.start("resource_manager", hearing=EVERYTHING)
    driver.advance(3)
    for name in ("manual", "late"):
        desired = driver.retained[STATES + name].desired
        assert desired.by_name == stored.bodies(STATES)[name]["desired"]


@since("0.2.0")
def test_a_lost_journal_gets_the_pause_and_the_mode_from_the_broker(stored):
    (stored.folder / "policy_manager.sqlite3").unlink()
    driver = stored.start("policy_manager", hearing=EVERYTHING)
    driver.advance(3, run=True)
    assert miss_threshold(driver, "paused", "new").reason == "PAUSED"
    assert driver.retained[f"scaling/demand/{NODE}/media"].demand.cpu_limit == story.PARKED_CPU
