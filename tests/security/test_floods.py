"""A flood of one ECU silences no other, and is named."""

import signal
import subprocess

import pytest

from tests.fixtures.waiting import eventually
from tests.security.floods import PROGRAM, flood, watched

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("rate", "topics"), [(5000, 1), (5000, 5000), (40_000, 1)])
def test_a_degradation_is_told_beside_a_flood(rate, topics, tmp_path) -> None:
    with watched(tmp_path) as (client, port, _, _), flood(port, rate, topics):

        def is_told():
            client.publish("metrics/quiet/app/nav", b'{"latency_ms": 450}', 0)
            return client.payloads("perf/degraded", 0)

        eventually(is_told, "the degradation is told", within_s=30)


def test_status_and_doctor_name_who_floods(tmp_path) -> None:
    with watched(tmp_path) as (client, port, server, configuration):
        with flood(port, 60_000, 1):
            pass
        client.await_message("component/monitoring_server/main", lambda body: body.get("noisy"), timeout_s=60)
        server.send_signal(signal.SIGSTOP)  # its report stays until its next check
        for command in ("status", "doctor"):
            said = subprocess.run(
                [PROGRAM, command, "-c", str(configuration)], capture_output=True, text=True, check=False
            ).stdout
            assert "metrics/noisy/app/x0" in " ".join(said.split()), said
