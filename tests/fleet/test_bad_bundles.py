"""A bundle is foreign input. A bad one is refused with its cause, and leaves nothing behind."""

import json
import random
import sqlite3
import tempfile
import zipfile
from contextlib import closing

import msgpack
import pytest

from components.cli.bundles.layout import (
    DOCTOR,
    FILE_BYTES_MAX,
    MANIFEST,
    MEMBER_BYTES_MAX,
    SIZING,
    STATE,
    VERSION,
)
from tests.fleet.vehicles import bundle_of, cli, members_of, repacked, steady

COMMANDS = (("status",), ("why", "app"), ("history",), ("recommend",))


@pytest.fixture
def file(tmp_path):
    return bundle_of(tmp_path / "car.zip", steady())


@pytest.fixture(autouse=True)
def temporary(tmp_path, monkeypatch):
    """The folder of temporary files, which must be empty afterwards."""
    (folder := tmp_path / "temporary").mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(folder))
    yield folder
    assert list(folder.iterdir()) == []


def with_members(file, more=(), **in_manifest):
    members = members_of(file) | dict(more)
    manifest = json.loads(members[MANIFEST]) | {"members": [*members]} | in_manifest
    repacked(file, members | {MANIFEST: json.dumps(manifest)})


def with_sql(file, script):
    (database := file.with_name("changed")).write_bytes(members_of(file)[SIZING])
    with closing(sqlite3.connect(database)) as connection:
        connection.executescript(script)
    with_members(file, {SIZING: database.read_bytes()})


def grow(file):
    with file.open("ab") as content:
        content.truncate(FILE_BYTES_MAX + 1)


SPOILED = {
    "it is empty": lambda file: file.write_bytes(b""),
    "it is no zip file": lambda file: file.write_text("<html>Not found</html>"),
    "it is truncated": lambda file: file.write_bytes(file.read_bytes()[:500]),
    "it is larger than 128 MiB": grow,
    "it has no manifest.json": lambda file: repacked(file, {"photo.jpg": b""}),
    f"it has no {SIZING}": lambda file: repacked(file, {MANIFEST: members_of(file)[MANIFEST]}),
    "is no JSON map": lambda file: repacked(file, {MANIFEST: "[" * 100_000}),
    "is malformed: vehicle": lambda file: with_members(file, vehicle="a\x1b[2J"),
    "is malformed: made_ms": lambda file: with_members(file, made_ms=10**20),
    "a newer piriscale wrote it": lambda file: with_members(file, version=VERSION + 1, vehicle=None),
    "is larger than 64 MiB": lambda file: with_members(file, {SIZING: bytes(MEMBER_BYTES_MAX[SIZING] + 1)}),
    "is not compressed with deflate": lambda file: repacked(file, members_of(file), zipfile.ZIP_LZMA),
    "is corrupt": lambda file: with_members(file, {SIZING: b"no database" * 100}),
    "has views or triggers": lambda file: with_sql(file, "CREATE VIEW other AS SELECT 1"),
}


@pytest.mark.parametrize("cause", SPOILED)
def test_each_command_refuses_it_with_its_cause(file, cause):
    SPOILED[cause](file)
    for command in COMMANDS:
        done = cli(*command, "--data", file)
        assert (done.exit_code, done.stdout) == (1, ""), command
        assert done.stderr.startswith(f"piriscale: {file}: ")
        assert cause in done.stderr


@pytest.mark.parametrize(
    ("state", "cause"),
    [
        (b"\xc1", "is no list of messages"),
        (msgpack.packb([1, "topic", b"payload", True])[:-3], "ends within a message"),
        (msgpack.packb([1, "scaling/recommendation/hpc-1/app", b"{}", True]), "has a damaged message on"),
    ],
)
def test_a_damaged_state_is_refused(file, state, cause):
    with_members(file, {STATE: state})
    for command in (("status",), ("why", "app"), ("recommend",)):
        done = cli(*command, "--data", file)
        assert done.exit_code == 1
        assert cause in done.stderr


@pytest.mark.parametrize(
    ("change", "cause"),
    [
        ("UPDATE records SET body = json_set(body, '$.modes.\"\".cpu.999999', 9)", "has impossible values"),
        ("UPDATE records SET body = '{'", "a row is damaged"),
        ("DROP TABLE records", "no such table"),
        ("PRAGMA user_version = 999", "a newer piriscale wrote it"),
    ],
)
def test_what_recommend_has_learnt_is_checked_too(file, change, cause):
    with_sql(file, change)
    done = cli("recommend", "--data", file)
    assert done.exit_code == 1
    assert cause in done.stderr


def test_status_repeats_what_doctor_found_wrong_as_plain_text(file):
    findings = [{"level": "wrong", "text": "the disk is full\x1b[2J"}, {"level": "ok", "text": "Podman answers"}]
    with_members(file, {DOCTOR: json.dumps(findings)})
    told = cli("status", "--data", file).stderr
    assert r"doctor found: the disk is full\x1b[2J" in told
    assert "Podman" not in told


def test_members_of_other_names_are_never_unpacked(file, tmp_path):
    with_members(file, {"../../outside": b"x", str(tmp_path / "absolute"): b"x"})
    assert cli("recommend", "--data", file).exit_code == 0
    assert sorted(one.name for one in tmp_path.iterdir()) == ["car.zip", "temporary"]


@pytest.mark.thorough
def test_no_changed_byte_ends_in_a_trace(file):
    whole, dice = file.read_bytes(), random.Random(1)
    for _ in range(150):
        content = bytearray(whole)
        content[dice.choice([dice.randrange(len(whole)), -dice.randrange(1, 160)])] = dice.randrange(256)
        file.write_bytes(content)
        done = cli("recommend", "--data", file)
        assert done.exception is None or isinstance(done.exception, SystemExit), done.exc_info
