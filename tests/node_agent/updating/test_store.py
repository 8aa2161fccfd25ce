"""What an agent keeps over its own death."""

import json
from pathlib import Path

import pytest

from components.node_agent.updating.store import SLOTS, FileStore, StoreError

NOW = 1_700_000_000


def test_the_boot_number_grows_even_if_the_clock_goes_back(tmp_path: Path) -> None:
    assert FileStore(tmp_path).next_boot(NOW) == NOW
    assert FileStore(tmp_path).next_boot(NOW - 5000) == NOW + 1
    assert FileStore(tmp_path).next_boot(0) == NOW + 2
    assert FileStore(tmp_path).next_boot(NOW + 100) == NOW + 100


def test_an_unreadable_boot_file_is_logged_and_the_clock_counts(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    (tmp_path / "boot").write_bytes(b"\xff\x00garbage")
    assert FileStore(tmp_path).next_boot(NOW) == NOW
    assert "boot is unreadable, and is set aside" in caplog.text
    assert FileStore(tmp_path).next_boot(NOW) == NOW + 1, "and the file is whole again"


def test_a_boot_file_that_cannot_be_written_does_not_stop_the_agent(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    store = FileStore(tmp_path)
    (tmp_path / "boot.new").mkdir()
    assert store.next_boot(NOW) == NOW
    assert "the next boot may be taken for an old one" in caplog.text


def test_a_directory_that_cannot_be_made_names_the_setting(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(StoreError, match=r"node_agent\.state_dir"):
        FileStore(tmp_path / "file" / "agent")


def test_intents_outlive_the_agent(tmp_path: Path) -> None:
    first = FileStore(tmp_path)
    first.begin("a" * 64, "here")
    first.begin("b" * 64, "here")
    first.end("a" * 64)
    assert FileStore(tmp_path).pending() == {"b" * 64: "here"}


def test_an_intent_of_an_older_version_is_of_unknown_origin(tmp_path: Path) -> None:
    FileStore(tmp_path)
    body = bytearray((tmp_path / "intents").read_bytes())
    record = json.dumps({"container": "a" * 64}).encode()
    body[: len(record)] = record
    (tmp_path / "intents").write_bytes(body)
    assert FileStore(tmp_path).pending() == {"a" * 64: ""}


def test_the_longest_origin_fits_a_slot(tmp_path: Path) -> None:
    """A socket's path has at most 107 bytes."""
    origin = "/" + "ü" * 53 + f" net:{2**64}"
    FileStore(tmp_path).begin("a" * 64, origin)
    assert FileStore(tmp_path).pending() == {"a" * 64: origin}


def test_an_intent_is_in_the_file_before_begin_returns(tmp_path: Path) -> None:
    store = FileStore(tmp_path)
    store.begin("a" * 64, "here")
    assert json.dumps({"container": "a" * 64, "origin": "here"}).encode() in (tmp_path / "intents").read_bytes()


def test_slots_are_used_again(tmp_path: Path) -> None:
    store = FileStore(tmp_path)
    for number in range(SLOTS + 5):
        store.begin(str(number), "here")
        store.end(str(number))
    assert list(store.pending()) == []
    assert (tmp_path / "intents").stat().st_size == SLOTS * 512


def test_too_many_open_ends_refuse_a_new_write(tmp_path: Path) -> None:
    store = FileStore(tmp_path)
    for number in range(SLOTS):
        store.begin(str(number), "here")
    with pytest.raises(StoreError, match="wait until some are settled"):
        store.begin("one more", "here")
    store.end("7")
    store.begin("one more", "here")


def test_a_spoilt_slot_is_logged_and_the_others_count(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    store = FileStore(tmp_path)
    store.begin("a" * 64, "here")
    store.begin("b" * 64, "here")
    body = bytearray((tmp_path / "intents").read_bytes())
    body[0:4] = b"\x00\xff\x00\xff"
    (tmp_path / "intents").write_bytes(body)
    assert list(FileStore(tmp_path).pending()) == ["b" * 64]
    assert "unreadable" in caplog.text


def test_ending_what_never_began_is_nothing(tmp_path: Path) -> None:
    store = FileStore(tmp_path)
    store.begin("b" * 64, "here")
    store.end("a" * 64)
    assert store.pending() == FileStore(tmp_path).pending() == {"b" * 64: "here"}


def test_the_next_boot_is_above_one_that_others_know_of(tmp_path: Path) -> None:
    store = FileStore(tmp_path)
    assert store.next_boot(10) == 10
    assert store.store_boot(2_000)
    store.close()

    again = FileStore(tmp_path)
    assert again.next_boot(10) == 2_001
    again.close()
