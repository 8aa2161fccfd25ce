"""Instant raises under systemd, cgroup v2 and Podman 5.4: as root with crun and with runc, and as a user."""

from dataclasses import replace

import pytest

from tests.vm.checkout import ROOT
from tests.vm.columns import COLUMNS, DEBIAN_13
from tests.vm.fleet import RESULT_TIMEOUT_S, Job
from tests.vm.guest.instant import ROOT_STEPS, STEPS
from tests.vm.test_whole import WHERE

pytestmark = [pytest.mark.slow, pytest.mark.timeout(RESULT_TIMEOUT_S)]

BOOT = replace(DEBIAN_13, kernel_arguments=f"{DEBIAN_13.kernel_arguments} systemd.hostname=instant")
"""A machine of its own: the containers of other jobs would take the node's free memory."""
AGENT_UNIT = (ROOT / "compose/systemd/piriscale-agent.service").read_text()
CASES = [
    pytest.param(
        Job(replace(one, boot=BOOT), "instant", (AGENT_UNIT, *one.options)),
        step,
        expected,
        id=f"{one.name}-{step}",
    )
    for one in COLUMNS
    if one.name in WHERE or one.runtime == "runc"
    for step, (_, expected) in (STEPS | ({} if one.rootless else ROOT_STEPS)).items()
]


@pytest.mark.parametrize(("job", "step", "expected"), CASES)
def test_an_instant_raise_comes_in_time_and_lasts(fleet, job, step, expected):
    found = fleet.result(job)
    assert found["steps"][step] == expected, found["log"]
