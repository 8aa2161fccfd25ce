"""A flood of one ECU silences no other, and is named."""

import signal
import subprocess

import pytest

from tests.security.floods import PROGRAM, flood, watched

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("topics", [1, 5000])
def test_a_degradation_is_told_beside_a_flood(topics, tmp_path) -> None:
    with watched(tmp_path) as (client, port, _, _), flood(port, 5000, topics):
        client.publish("metrics/quiet/app/nav", b'{"latency_ms": 450}', 0)
        client.await_message("perf/degraded", lambda body: body["workload_id"] == "nav", timeout_s=30)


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
