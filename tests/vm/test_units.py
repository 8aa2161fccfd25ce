"""Quadlets' units are scaled through a real systemd, the system's and a user's."""

from dataclasses import replace

import pytest

from tests.vm.columns import COLUMNS, DEBIAN_13
from tests.vm.fleet import RESULT_TIMEOUT_S, Job
from tests.vm.guest.units import STEPS
from tests.vm.test_whole import WHERE

pytestmark = [pytest.mark.slow, pytest.mark.timeout(RESULT_TIMEOUT_S)]

OWN_BOOT = replace(DEBIAN_13, kernel_arguments=f"{DEBIAN_13.kernel_arguments} systemd.hostname=units")
"""A machine of its own: a container that another job left would live outside the slice, and widen the node."""
JOBS = [
    pytest.param(Job(replace(one, boot=OWN_BOOT), "units"), id=one.name) for one in COLUMNS if one.name in WHERE
]


@pytest.mark.parametrize("step", STEPS)
@pytest.mark.parametrize("job", JOBS)
def test_a_quadlet_and_its_unit_are_one_workload(fleet, job, step):
    found = fleet.result(job)
    assert found["steps"][step] == STEPS[step][1], found["log"]
