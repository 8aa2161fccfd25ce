"""Whatever hangs in a test, the run goes on and the failure shows the program's log."""

import subprocess
import sys
from pathlib import Path

import pytest

HANGING = """
import subprocess, time, pytest, tests.hangs
tests.hangs.HANG_S = 0.5

@pytest.fixture
def server(tmp_path):
    with (tmp_path / "log").open("w") as log:
        log.write("last words".upper())
        child = subprocess.Popen(["sleep", "100"], stderr=log)
    yield child
    child.kill()

@pytest.fixture
def stuck():
    yield
    time.sleep(100)

def test_program(server):
    server.wait()

def test_command():
    subprocess.run(["sleep", "101"], capture_output=True)

def test_teardown_after_a_failure(stuck, server):
    assert False

@pytest.mark.timeout(1)
def test_clean_up_after_a_time_out():
    try:
        time.sleep(100)
    finally:
        time.sleep(100)
"""


@pytest.mark.thorough
def test_each_kind_of_hang_becomes_a_failure_with_the_log(tmp_path):
    (file := tmp_path / "test_hanging.py").write_text(HANGING)
    command = [sys.executable, "-m", "pytest", "-p", "tests.hangs", "--timeout=100", "--tb=short", "-rN", file]
    told = subprocess.run(
        command, cwd=Path(__file__).parents[1], capture_output=True, text=True, check=False
    ).stdout
    assert "4 failed, 1 error" in told
    assert "['sleep', '101'] did not end within 0.5 s" in told
    assert "the teardown hung" in told
    of_the_killed, _, of_the_running = told.partition("logs of running programs")
    assert "LAST WORDS" in of_the_killed and "LAST WORDS" in of_the_running
