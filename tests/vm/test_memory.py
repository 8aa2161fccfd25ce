"""Notices of written limits, memory.high, tight limits and OOM kills, under systemd, as root and as a user."""

import pytest

from tests.vm.columns import COLUMNS
from tests.vm.fleet import RESULT_TIMEOUT_S, Job
from tests.vm.guest.memory import EXPECTED
from tests.vm.test_whole import WHERE

pytestmark = [pytest.mark.slow, pytest.mark.timeout(RESULT_TIMEOUT_S)]

JOBS = [pytest.param(Job(column, "memory"), id=column.name) for column in COLUMNS if column.name in WHERE]


@pytest.mark.parametrize("step", EXPECTED)
@pytest.mark.parametrize("job", JOBS)
def test_the_agent_sees_what_the_kernel_does(fleet, job, step):
    assert fleet.result(job)[step.__name__] == EXPECTED[step]
