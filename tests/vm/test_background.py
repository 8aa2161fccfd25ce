"""Under cgroup v2, quadlets of the class background yield to a service's. Each test goes on from the last."""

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


def only_busy(owner, *names):
    for name in QUADLETS:
        pid = f"$(pgrep -of '^busybox sh .* {name}$')"
        owner.do(f"kill -USR1 {pid}; kill -{'CONT' if name in names else 'STOP'} {pid}")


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
    only_busy(owner, "capped-job")
    owner.eventually(lambda: {"borrows": owner.cpu()["capped-job"] > 700}, {"borrows": True})
    assert owner.states()["capped-job"]["cpu_baseline"] == 200


def test_the_service_gets_the_processor_when_it_wants_it(owner):
    assert shares(owner)["navigation"] > 0.93


def test_without_its_label_a_job_has_its_own_limit_and_weight_again(owner):
    owner.write(f"{owner.quadlets}/capped-job.container", container("capped-job", "CPUQuota=20%"))
    owner.systemctl("daemon-reload")
    owner.systemctl("restart capped-job")
    owner.eventually(owner.cpu, {"capped-job": 200})
    owner.eventually(lambda: owner.kernel("cpu.weight"), {"capped-job": 100})
    owner.until(f"sleep 15; ! grep '^[A-Z]' {owner.control}/capped-job.service.d/*")
