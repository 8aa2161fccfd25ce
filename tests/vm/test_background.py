"""Under systemd and cgroup v2, a service is raised and background jobs yield: as quadlets, then in pods.

Each test goes on from the last.
"""

import json
import re

import pytest

from tests.vm.owner import booted, container

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1800), pytest.mark.usefixtures("in_order")]

QUADLETS = {
    "navigation": ("service", "CPUQuota=100%"),
    "free-job": ("background", ""),
    "capped-job": ("background", "CPUQuota=20%"),
}
BUSY_AFTER_SIGNAL = "trap 'while :; do :; done' USR1; busybox sleep 100000 & wait"


@pytest.fixture(scope="module")
def owner(tmp_path_factory):
    yield from booted(tmp_path_factory.mktemp("background"), "root")


def pid(name):
    return f"$(pgrep -of '^busybox sh .* {name}$')"


def only_busy(owner, *names, among=QUADLETS):
    for name in among:
        owner.do(f"kill -USR1 {pid(name)}; kill -{'CONT' if name in names else 'STOP'} {pid(name)}")


def has_borrowed(owner, name):
    """Whether an action that lends idle CPU to the job has completed, and so was verified in the kernel."""
    lines = [line for line in owner.log().splitlines() if f"workload_id={name}" in line]
    asked = {
        re.search(r"action_id=\S+", line)[0]
        for line in lines
        if "it borrows the CPU" in line and "action_id=" in line
    }
    return any(action in line and "outcome=COMPLETED" in line for action in asked for line in lines)


def await_idle_marks(owner, *cgroups):
    owner.until("; ".join(f"test $(cat /sys/fs/cgroup/{cgroup}/cpu.idle) -eq 1" for cgroup in cgroups))


def shares(owner):
    """Each one's part of the CPU time that the three get while all are busy."""
    only_busy(owner, *QUADLETS)
    look = f"grep -h usage_usec /sys/fs/cgroup/system.slice/{{{','.join(QUADLETS)}}}.service/cpu.stat"
    times = [int(word) for word in owner.do(f"sleep 2; {look}; sleep 15; {look}").split()[1::2]]
    only_busy(owner)
    used = [after - before for before, after in zip(times[:3], times[3:], strict=True)]
    found = {name: time / sum(used) for name, time in zip(QUADLETS, used, strict=True)}
    print(found)
    return found


def test_without_piriscale_the_jobs_take_half_of_the_processor(owner):
    owner.set_up(overcommit=2)
    for name, (kind, limit) in QUADLETS.items():
        text = container(name, limit, f"--label piriscale.class={kind}", script=BUSY_AFTER_SIGNAL)
        owner.write(f"{owner.quadlets}/{name}.container", text)
    owner.systemctl("daemon-reload")
    owner.systemctl("start", *QUADLETS)
    assert shares(owner)["navigation"] < 0.5


def test_a_job_borrows_what_is_idle(owner):
    owner.start_piriscale()
    owner.eventually(lambda: owner.kernel("cpu.weight"), {"navigation": 100, "free-job": 1, "capped-job": 1})
    await_idle_marks(owner, "system.slice/free-job.service", "system.slice/capped-job.service")
    only_busy(owner, "capped-job")
    # On the one emulated processor, the test's own commands can starve the job. So the loan need not last.
    owner.eventually(lambda: {"borrowed": has_borrowed(owner, "capped-job")}, {"borrowed": True})


def test_the_service_gets_the_processor_when_it_wants_it(owner):
    """The capped job is starved, so it gets its own 200m back. The job without a limit keeps yielding."""
    only_busy(owner, *QUADLETS)
    owner.until("test $(cat /sys/fs/cgroup/system.slice/navigation.service/cpu.weight) -gt 150")
    found = shares(owner)
    assert found["navigation"] > 0.7 and found["free-job"] < 0.1


def test_without_its_label_a_job_has_its_own_limit_and_weight_again(owner):
    owner.write(f"{owner.quadlets}/capped-job.container", container("capped-job", "CPUQuota=20%"))
    owner.systemctl("daemon-reload")
    owner.systemctl("restart capped-job")
    owner.eventually(owner.cpu, {"capped-job": 200})
    owner.eventually(lambda: owner.kernel("cpu.weight"), {"capped-job": 100})
    owner.until(f"sleep 15; ! grep '^[A-Z]' {owner.control}/capped-job.service.d/*")


def deployment(name, kind, cpu):
    command = ["busybox", "sh", "-c", BUSY_AFTER_SIGNAL, name]
    app = {"name": "app", "image": "localhost/busybox", "imagePullPolicy": "Never", "command": command}
    app["resources"] = {"limits": {"cpu": cpu}}
    pod = {
        "metadata": {"labels": {"app": name, "piriscale.class": kind}},
        "spec": {"hostNetwork": True, "terminationGracePeriodSeconds": 0, "containers": [app]},
    }
    spec = {"selector": {"matchLabels": {"app": name}}, "template": pod}
    return json.dumps({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec})


def pod_slice(name):
    return f"$(grep -o 'machine-libpod_pod_[0-9a-f]*.slice' /proc/{pid(name)}/cgroup)"


def await_pod_weight(owner, name, condition):
    owner.until(f"test $(cat /sys/fs/cgroup/machine.slice/{pod_slice(name)}/cpu.weight) {condition}")


def test_under_kube_play_the_pod_of_a_job_gets_the_lowest_weight_and_the_job_borrows(owner):
    owner.systemctl("stop", *QUADLETS)
    pods = (deployment("web", "service", "1"), deployment("packer", "background", "200m"))
    owner.write("/root/shop.yaml", "\n---\n".join(pods))
    owner.do("podman kube play /root/shop.yaml")
    await_pod_weight(owner, "packer", "-eq 1")
    only_busy(owner, "packer", among=["packer"])
    owner.eventually(lambda: {"borrowed": has_borrowed(owner, "packer")}, {"borrowed": True})
    only_busy(owner, among=["packer"])


def test_the_weight_of_a_pod_is_corrected_as_drift(owner):
    owner.systemctl(f"set-property --runtime {pod_slice('packer')} CPUWeight=100")
    await_pod_weight(owner, "packer", "-eq 1")


def test_a_pod_gets_its_own_weight_back_while_it_has_another_member(owner):
    owner.do("podman create --name newcomer --pod packer-pod localhost/busybox busybox true")
    await_pod_weight(owner, "packer", "-eq 100")
    owner.do("podman rm newcomer")
    await_pod_weight(owner, "packer", "-eq 1")


def test_a_pod_gets_the_weight_again_after_it_was_stopped(owner):
    owner.do("podman pod stop --time 0 packer-pod; podman pod start packer-pod")
    await_pod_weight(owner, "packer", "-eq 1")


def test_the_pod_of_a_service_that_waits_gets_more_weight(owner):
    owner.do(
        f'podman run -d --name other --network none localhost/busybox busybox sh -c "{BUSY_AFTER_SIGNAL}" other'
    )
    only_busy(owner, "web", "other", among=("web", "other"))
    await_pod_weight(owner, "web", "-gt 150")
    only_busy(owner, among=("web", "other"))
