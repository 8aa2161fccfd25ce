"""The whole of piriscale where people run it: systemd, crun, cgroup v2, Podman 5.4; as root and as a user."""

from dataclasses import replace

import pytest

from tests.vm.columns import COLUMNS, DEBIAN_13
from tests.vm.fleet import RESULT_TIMEOUT_S, Fleet, Job
from tests.vm.guest.whole import STEPS

pytestmark = [pytest.mark.slow, pytest.mark.timeout(RESULT_TIMEOUT_S)]

WHERE = ("podman54-v2-rootful-systemd", "podman54-v2-rootless-systemd")
BOOT = replace(DEBIAN_13, kernel_arguments=f"{DEBIAN_13.kernel_arguments} systemd.hostname=whole")
"""A machine of its own, without the containers of other jobs."""
JOBS = [
    pytest.param(Job(replace(column, boot=BOOT), "whole", tuple(column.command)), id=column.name)
    for column in COLUMNS
    if column.name in WHERE
]


@pytest.mark.parametrize("step", STEPS)
@pytest.mark.parametrize("job", JOBS)
def test_a_vehicle_gets_what_was_promised(fleet: Fleet, job: Job, step: str) -> None:
    found = fleet.result(job)
    _, expected = STEPS[step]
    assert found["steps"][step] == expected, found["log"]
