"""systemd is told when the start is over. Without that, the page would never start."""

import socket
import threading

import pytest

from components.common.shell import readiness
from tests.cli.system import configuration


@pytest.fixture
def systemd(tmp_path, monkeypatch):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listening:
        listening.bind(str(tmp_path / "n"))
        listening.settimeout(60)
        monkeypatch.setenv("NOTIFY_SOCKET", str(tmp_path / "n"))
        yield listening


def test_it_is_told_after_the_start_and_not_before(systemd):
    started = threading.Event()
    readiness.notify_when(started.is_set)
    systemd.settimeout(0.1)
    with pytest.raises(TimeoutError):
        systemd.recv(64)
    started.set()
    systemd.settimeout(readiness.START_MAX_S / 2)
    assert systemd.recv(64) == b"READY=1"


def test_a_start_that_does_not_end_holds_nobody_up(systemd, monkeypatch):
    monkeypatch.setattr(readiness, "START_MAX_S", 0.1)
    readiness.notify_when(lambda: False)
    assert systemd.recv(64) == b"READY=1"


def test_the_real_program_tells(systemd, tmp_path):
    with configuration(tmp_path).child("up"):
        assert systemd.recv(64) == b"READY=1"
