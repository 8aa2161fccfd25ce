"""What the agent takes for true holds for a newer Podman and on cgroup v2, too."""

import pytest

from tests.vm.fleet import RESULT_TIMEOUT_S, Fleet, Job
from tests.vm.guest.cells import WORKS
from tests.vm.test_shrink import COLUMN

pytestmark = [pytest.mark.slow, pytest.mark.timeout(RESULT_TIMEOUT_S)]

TRUTHS = [pytest.param(Job(COLUMN, "truths"), id=COLUMN.name)]


@pytest.mark.parametrize("job", TRUTHS)
def test_an_update_that_lost_its_caller_is_seen_to_end_and_page_cache_is_no_use(fleet: Fleet, job: Job) -> None:
    assert fleet.result(job) == {"page_cache": WORKS, "orphaned": WORKS}
