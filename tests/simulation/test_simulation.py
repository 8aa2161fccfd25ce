"""The system keeps its invariants whatever fails.

Each run is a process of its own, as people start it, so that a seed means the same history everywhere.
"""

import subprocess
import sys
from argparse import Namespace
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest.mock import Mock

import pytest

from tests.simulation import command
from tests.simulation.simulation import Result

ROOT = Path(__file__).parents[2]


def simulation(*arguments: str) -> subprocess.CompletedProcess[str]:
    words = [sys.executable, "-m", "tests.simulation", *arguments]
    return subprocess.run(words, cwd=ROOT, capture_output=True, text=True, check=False)


def test_five_histories_keep_every_invariant() -> None:
    """`.ci/run` goes through more."""
    done = simulation("--seeds", "5", "--jobs", "1")

    assert done.returncode == 0, done.stdout + done.stderr
    assert "5 of 5 seeds" in done.stdout


def test_a_sweep_goes_on_after_a_violation_and_an_exception_and_names_both(monkeypatch, capsys) -> None:
    def simulate(seed):
        if seed == 14:
            raise KeyError("lost")
        return Result(seed, "invariant 2" if seed == 3 else None, (), 1, 0)

    monkeypatch.setattr(command, "simulate", simulate)
    monkeypatch.setattr(command, "gc", Mock())
    monkeypatch.setattr(command, "ProcessPoolExecutor", ThreadPoolExecutor)

    assert command.many(Namespace(first=1, seeds=25, jobs=1, keep_going=True, lines=0)) == 1
    said = capsys.readouterr().out
    assert "25 of 25 seeds" in said
    assert "KeyError('lost')" in said
    assert said.endswith("violated: 3 14\n")


@pytest.mark.thorough
@pytest.mark.parametrize(("seed", "speaks"), [("11", "client"), ("5", "monitoring_server")])
def test_a_seed_is_one_history(seed, speaks) -> None:
    first, again = simulation("--seed", seed, "-v"), simulation("--seed", seed, "-v")

    assert first.stdout.count("\n") > 100, first.stderr
    assert f"{speaks} says" in first.stdout
    assert first.stdout == again.stdout
