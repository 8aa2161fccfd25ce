"""The page "Getting started", word for word. After each step the kernel is asked what the containers have."""

import re
from typing import NamedTuple

import pytest

from tests.system.test_readme_example import typed
from tests.test_readme import MANUAL, blocks

PAGE = MANUAL / "getting-started.md"
KERNEL = r"""
limits() {  # millicores, weight and MiB
    cd /proc/$(podman inspect --format '{{.State.Pid}}' $1)/root/sys/fs/cgroup  # `podman exec` would be a load
    files="cpu.max cpu.weight memory.max"
    [ -e cpu.max ] || files="cpu/cpu.cfs_quota_us cpu/cpu.shares memory/memory.limit_in_bytes"
    awk '{ value[NR] = $1 } END { print value[1] / 100, value[2], value[3] / 1048576 }' $files
}
kernel() {  # waits for a condition, as a reader would
    for _ in $(seq 30); do
        read -r web_cpu web_weight web_memory job_cpu job_weight job_memory <<<"$(limits web) $(limits job)"
        (( $1 )) && break
        sleep 1
    done
    echo "kernel: $web_cpu $web_weight $web_memory $job_cpu $job_weight $job_memory"
}
"""
STEPS = {
    "start": "1",
    "check": "1",
    "up": "1",
    "observe": "1",
    "recommend": "1",
    "scale": "1",
    "message": "web_cpu == 250",
    "switch on": "web_cpu > 250",
    "borrow": "job_cpu > 100 && job_weight <= 2",
    "preallocate": "web_memory == 256",
    "undo": "1",
    "remove": None,
}
"""Each block of commands, and what to wait for after it."""


class Limits(NamedTuple):
    cpu: int
    weight: int
    memory: int


def in_kernel(output):
    numbers = [int(word) for word in re.search(r"^kernel: (.*)", output, re.MULTILINE)[1].split()]
    return Limits(*numbers[:3]), Limits(*numbers[3:])


def test_the_page_starts_piriscale_only_once():
    """A second `up` would find the ports taken."""
    assert sum("piriscale up" in step for step in blocks(PAGE, "sh")) == 1


@pytest.mark.alone
@pytest.mark.extended
@pytest.mark.timeout(300)
def test_each_step_has_its_effect_in_the_kernel_and_the_last_one_undoes_them(tmp_path):
    steps = zip(blocks(PAGE, "sh"), STEPS.values(), strict=True)
    script = [f"{step}kernel '{awaited}'\n" if awaited else step for step, awaited in steps]
    *outputs, afterwards = typed([KERNEL + script[0], *script[1:], "command piriscale status || true\n"], tmp_path)
    printed = dict(zip(STEPS, outputs, strict=True))
    web, job = ({step: in_kernel(printed[step])[one] for step in STEPS if STEPS[step]} for one in (0, 1))

    created = web["start"]
    assert (created.cpu, created.memory) == (100, 64)
    assert "piriscale.toml is valid" in printed["check"]
    assert "would" in printed["observe"]
    assert re.search(r"web .*CPU", printed["recommend"])
    assert web["observe"] == web["recommend"] == job["observe"] == job["message"] == created
    assert (web["scale"].cpu, web["message"].cpu) == (200, 250)
    assert web["switch on"].cpu > 250
    assert job["switch on"] == created
    assert job["borrow"].cpu > 100
    assert job["borrow"].weight <= 2
    assert (web["preallocate"].memory, job["preallocate"].memory) == (256, 64)
    assert (web["undo"], job["undo"]) == (created._replace(cpu=250), created)
    assert "paused" not in afterwards
