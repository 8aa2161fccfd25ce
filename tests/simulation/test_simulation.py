"""The system keeps its invariants whatever fails.

Each run is a process of its own, as people start it, so that a seed means the same history everywhere.
"""

import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


def simulation(*arguments: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "tests.simulation", *arguments]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)


def test_five_histories_keep_every_invariant() -> None:
    """`.ci/run` goes through more."""
    done = simulation("--seeds", "5", "--jobs", "1")

    assert done.returncode == 0, done.stdout + done.stderr
    assert "5 of 5 seeds" in done.stdout


@pytest.mark.thorough
@pytest.mark.parametrize(("seed", "speaks"), [("11", "client"), ("5", "monitoring_server")])
def test_a_seed_is_one_history(seed, speaks) -> None:
    first, again = simulation("--seed", seed, "-v"), simulation("--seed", seed, "-v")

    assert first.stdout.count("\n") > 100, first.stderr
    assert f"{speaks} says" in first.stdout
    assert first.stdout == again.stdout
