"""A scaling changes nothing but the limits that it names: no other cgroup file, device rule or stored setting."""

import pytest

from tests.vm.columns import COLUMNS
from tests.vm.fleet import RESULT_TIMEOUT_S, Job
from tests.vm.guest.untouched import CASES, DEVICES, MODES

pytestmark = [pytest.mark.slow, pytest.mark.timeout(RESULT_TIMEOUT_S)]

JOBS = [
    pytest.param(Job(column, "untouched", tuple(column.options)), id=column.name)
    for column in COLUMNS
    if column.name.startswith("podman54-v2-rootful")
]
STORED = "stored.spec.linux.resources"
RULES = f"{STORED}.devices"
GPU_RULE = {"allow": True, "type": "c", "major": 10, "minor": 229, "access": "rwm"}
ALL_RULE = {"allow": True, "access": "rwm"}
GPU = ["/dev/fuse r", "/dev/fuse w"]
ACCESS = {
    "every_option": [*GPU, "/dev/kmsg r", "/dev/loop-control w"],
    "every_limit": [*GPU, "/dev/kmsg r", "/dev/loop-control w"],
    "no_device": [],
    "privileged": [f"{device} {mode}" for device in DEVICES for mode in MODES],
    "quadlet": GPU,
}
NAMED = {"cpu.max", "memory.max", f"{STORED}.cpu.quota", f"{STORED}.memory.limit", f"{STORED}.memory.swap"}
RARER = {"cpu.weight", "cpu.weight.nice", "cpuset.cpus", "pids.max", "cpu.max.burst"}
RARER_STORED = {f"{STORED}.cpu.shares", f"{STORED}.cpu.cpus", f"{STORED}.pids.limit"}


def changed(differences, case, job):
    """The names of the cgroup files and stored settings that differ, without two that have no effect."""
    left = dict(differences)
    if job.column.runtime == "crun":
        # The rules of the run are stored now. No other rule is, and none twice.
        before, after = left.pop(RULES, (None, None))
        assert after is None or after == [*(before or [ALL_RULE] * (case == "privileged")), GPU_RULE]
        if "inner/memory.max" in left:  # crun gives its scope memory and swap together; the inner cgroup binds
            left.pop("outer/memory.swap.max", None)
    return {key.rpartition("/")[2] for key in left}


@pytest.mark.parametrize("case", [case.__name__ for case in CASES])
@pytest.mark.parametrize("job", JOBS)
def test_a_scaling_its_rollback_and_a_restart_change_only_the_named_limits(fleet, job, case):
    found = fleet.result(job)[case]
    assert isinstance(found, dict), found
    named = NAMED | RARER | RARER_STORED if case == "every_limit" else NAMED
    steps = {step: changed(differences, case, job) for step, differences in found.items() if step != "access"}
    assert found["access"] == ACCESS[case]
    assert steps == {step: set() if step in ("rolled back", "restarted") else named for step in steps}


@pytest.mark.parametrize("job", JOBS)
def test_doctor_names_a_container_exactly_while_it_is_cut_off(fleet, job):
    found = fleet.result(job)["cut_off"]
    assert found["restarted"] == {"access": GPU, "doctor": []}
    assert found["scaled"] == found["updated"], "a scaling neither guesses the lost rule nor hides the loss"
    if job.column.runtime == "runc":
        assert found["updated"] == found["restarted"]
    else:
        (said,) = found["updated"]["doctor"]
        assert found["updated"]["access"] == []
        assert said.startswith("wrong: app cannot open /dev/fuse")
        assert said.endswith("podman restart app")
