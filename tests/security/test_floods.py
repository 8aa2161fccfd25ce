"""A flood of one ECU silences no other, and is named. How soon is measured in tests/bench/beside_flood.py."""

import math
import subprocess
import sys
from pathlib import Path

import pytest

from tests.bench.beside_flood import flood, told_after, watched

pytestmark = pytest.mark.slow

PROGRAM = str(Path(sys.executable).with_name("piriscale"))


@pytest.mark.parametrize("topics", [1, 5000])
def test_a_degradation_is_told_beside_a_flood(topics: int) -> None:
    with watched() as (client, running, _), flood(running.broker.port, 5000, topics):
        assert told_after(client, 0) < math.inf


def test_status_and_doctor_name_who_floods() -> None:
    with watched() as (client, running, configuration):
        with flood(running.broker.port, 60_000, 1):
            pass
        client.await_message("component/monitoring_server/main", lambda body: body.get("noisy"), timeout_s=60)
        running.pause("monitoring_server", paused=True)  # its report stays until its next check
        for command in ("status", "doctor"):
            said = subprocess.run(
                [PROGRAM, command, "-c", str(configuration)], capture_output=True, text=True, check=False
            ).stdout
            assert "metrics/noisy/app/x0" in " ".join(said.split()), said
