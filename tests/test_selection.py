"""A test with real processes leaves the everyday run by its fixture, and cannot stay there by mistake."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

TESTS = """
import subprocess, pytest

def start(tmp_path):
    (program := tmp_path / "mosquitto").symlink_to("/bin/true")
    subprocess.run([program])

@pytest.fixture
def broker(tmp_path, real_processes):
    start(tmp_path)

@pytest.fixture
def forgetful(tmp_path):
    start(tmp_path)

def test_pure():
    subprocess.run(["/bin/true"])

def test_with_a_broker(broker):
    pass

@pytest.mark.smoke
def test_short_path(broker):
    pass

def test_forgets(tmp_path):
    start(tmp_path)

def test_its_fixture_forgets(forgetful):
    pass
"""


@pytest.mark.parametrize(
    ("selected", "outcomes"),
    [
        ("thorough", {"with_a_broker": "PASSED"}),
        (
            "not thorough",
            {"pure": "PASSED", "short_path": "PASSED", "forgets": "FAILED", "its_fixture_forgets": "ERROR"},
        ),
    ],
)
def test_the_fixture_decides_where_a_test_runs(tmp_path, monkeypatch, selected, outcomes):
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    (file := tmp_path / "test_some.py").write_text(TESTS)
    command = [sys.executable, "-m", "pytest", "-p", "tests.selection", "-v", "-m", selected, file]
    told = subprocess.run(command, cwd=Path(__file__).parents[1], capture_output=True, text=True, check=False)
    assert dict(re.findall(r"::test_(\w+) ([A-Z]+)", told.stdout)) == outcomes
