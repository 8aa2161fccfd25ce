"""The idle mark of a background job, under each Podman, OCI runtime and cgroup manager."""

import pytest

from tests.requirements import require
from tests.vm.board import booted
from tests.vm.columns import COLUMNS, DEBIAN_13
from tests.vm.fleet import RESULT_TIMEOUT_S, Job, can_build

pytestmark = [pytest.mark.slow, pytest.mark.timeout(RESULT_TIMEOUT_S)]

JOBS = [
    pytest.param(Job(one, "idle", tuple(one.command)), id=one.name)
    for one in COLUMNS
    if one.boot == DEBIAN_13 and not (one.rootless and one.manager == "cgroupfs")
]


def expected(column):
    """The kinds of cgroup that are marked, for each way to run a job."""
    scope = ["scope"] if column.manager == "systemd" and column.runtime == "crun" else []
    pod = ["slice"] if column.manager == "systemd" else []
    return {"plain": scope, "pod": [*scope, *pod], "quadlet": ["service"]}


@pytest.mark.parametrize("way", ["plain", "pod", "quadlet"])
@pytest.mark.parametrize("job", JOBS)
def test_the_mark_comes_and_goes_with_the_lowest_weight_and_fails_no_update(fleet, job, way):
    found = fleet.result(job)[way]
    assert found["steps"] == {step: [expected(job.column)[way], 2] for step in found["steps"]}
    assert (found["is_restored"], found["left"]) == (True, [])


def test_removing_the_package_ends_our_marks_and_leaves_the_owners(tmp_path):
    require(can_build() is None, can_build() or "")
    with booted(tmp_path) as board:
        found = board.play("marks.remove_package")
    assert found["marks"] == {"plain": [], "pod": [], "quadlet": [], "owners": ["service"]}, found["log"]
    assert found["weights"] == {"plain": 1, "pod": 1}, found["log"]
