"""Preallocated memory under systemd, crun, cgroup v2 and Podman 5.4; as root and as a user."""

from dataclasses import replace

import pytest

from tests.vm.columns import COLUMNS, DEBIAN_13
from tests.vm.fleet import RESULT_TIMEOUT_S, Job
from tests.vm.guest.preallocation import STEPS
from tests.vm.test_whole import WHERE

pytestmark = [pytest.mark.slow, pytest.mark.timeout(RESULT_TIMEOUT_S)]

BOOT = replace(DEBIAN_13, kernel_arguments=f"{DEBIAN_13.kernel_arguments} systemd.hostname=preallocation")
"""A machine of its own: the containers of other jobs would take the node's free memory."""
JOBS = [
    pytest.param(Job(replace(column, boot=BOOT), "preallocation"), id=column.name)
    for column in COLUMNS
    if column.name in WHERE
]


@pytest.mark.parametrize("step", STEPS)
@pytest.mark.parametrize("job", JOBS)
def test_preallocated_memory_protects_a_service_and_kills_nothing(fleet, job, step):
    found = fleet.result(job)
    _, expected = STEPS[step]
    assert found["steps"][step] == expected, found["log"]
