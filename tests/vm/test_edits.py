"""What the owner of a quadlet writes wins, wherever it stands. Each test goes on from the last."""

import json
import re

import pytest

from tests.vm.columns import USER
from tests.vm.owner import IDLE, booted, container
from tests.vm.reader import do

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1800), pytest.mark.usefixtures("in_order")]

MIB = 2**20
SCALED = "--label piriscale.scale-unit=true"
KUBE = """
apiVersion: v1
kind: Pod
metadata: {name: kube}
spec:
  hostNetwork: true
  terminationGracePeriodSeconds: 0
  containers:
    - name: app
      image: localhost/busybox
      imagePullPolicy: Never
      command: [busybox, sh, -c, "%s", kube-app]
      resources: {limits: {cpu: %dm}}
"""
PLACES = ("file", "quadlet-drop-in", "early-drop-in", "late-drop-in", "property", "args", "member", "kube-app")
"""A workload for each place where a limit can stand."""


def places(owner):
    """A user has one of each kind of quadlet, and one drop-in."""
    return PLACES if owner.root else ("file", "early-drop-in", "member", "kube-app")


def state_everywhere(owner, percent):
    quota = f"CPUQuota={percent}%"
    files = {
        "file.container": container("file", quota, SCALED),
        "quadlet-drop-in.container.d/limit.conf": f"[Service]\n{quota}\n",
        "args.container": container("args", options=f"--cpus {percent / 100}"),
        "member.container": container("member", quota, SCALED, "Pod=group.pod"),
        "kube.yaml": KUBE % (IDLE, percent * 10),
    }
    for name, text in files.items():
        owner.write(f"{owner.quadlets}/{name}", text)
    for name in ("early-drop-in.service.d/10-limit.conf", "late-drop-in.service.d/override.conf"):
        owner.write(f"{owner.units}/{name}", f"[Service]\n{quota}\n")
    owner.systemctl("daemon-reload")
    owner.systemctl("set-property property", quota)


def write_other(owner, limits="CPUQuota=50%\nMemoryMax=160M", options=""):
    owner.write(f"{owner.quadlets}/other.container", container("other", limits, f"{SCALED} {options}"))
    owner.systemctl("daemon-reload")


def overrides(owner, name):
    return owner.do(f"grep -hs '^[A-Z]' {owner.control}/{name}.service.d/* || :").split()


@pytest.fixture(scope="module", params=["root", USER])
def owner(request, tmp_path_factory):
    yield from booted(tmp_path_factory.mktemp("edits"), request.param)


def test_each_starts_with_what_its_owner_states(owner):
    owner.set_up(overcommit=10)
    for name in ("quadlet-drop-in", "early-drop-in", "late-drop-in", "property"):
        owner.write(f"{owner.quadlets}/{name}.container", container(name, "CPUQuota=35%", SCALED))
    owner.write(f"{owner.quadlets}/group.pod", "[Pod]\nNetwork=none\nPodmanArgs=--exit-policy=continue\n")
    owner.write(f"{owner.quadlets}/kube-app.kube", "[Kube]\nYaml=kube.yaml\n")
    write_other(owner)
    state_everywhere(owner, 20)
    owner.systemctl("start other", *places(owner))
    owner.start_piriscale()
    owner.until_told(places(owner), None, 200)


def test_an_edit_ends_a_raise_and_is_told(owner):
    owner.scale([*places(owner), "other"], cpu_limit=800)
    state_everywhere(owner, 90)
    owner.systemctl("restart other", *places(owner))
    owner.until_told(places(owner), None, 900)
    owner.until_told(["other"], 800, 800)
    assert [line for name in places(owner) for line in overrides(owner, name)] == []
    assert "file.service now states CPUQuota=90% (before: CPUQuota=20%)" in owner.piriscale("history")


def test_an_edit_while_piriscale_is_stopped_holds_when_it_is_back(owner):
    owner.scale(places(owner), cpu_limit=950)
    owner.systemctl("stop piriscale-agent")
    state_everywhere(owner, 60)
    owner.systemctl("restart", *places(owner))
    owner.start_piriscale()
    owner.until_told(places(owner), None, 600)


def test_after_a_reboot_an_edit_holds_and_so_does_a_raise_without_one(owner):
    owner.scale(places(owner), cpu_limit=800)
    owner.systemctl("stop piriscale-agent")
    state_everywhere(owner, 90)
    owner.machine.reboot()
    owner.until(f"systemctl {'' if owner.root else '--user'} is-active default.target")
    owner.systemctl("start other", *places(owner))
    owner.start_piriscale()
    owner.until_told(places(owner), None, 900)
    owner.until_told(["other"], 800, 800)


def test_at_the_owners_value_no_override_is_left(owner):
    assert overrides(owner, "other")
    owner.scale(["other"], cpu_limit=500)
    owner.eventually(lambda: {"other": overrides(owner, "other")}, {"other": []})
    assert "CPUQuota=50%" in owner.systemctl("cat other")
    assert owner.systemctl("show --value --property=NeedDaemonReload other") == "no\n"


def test_edits_of_memory_and_weight_need_no_restart_and_leave_the_other_raise(owner):
    owner.scale(["other"], cpu_limit=700, memory_limit=300, cpu_shares=8192)
    owner.eventually(lambda: {"other": owner.states()["other"]["sync_state"]}, {"other": "SYNCHRONIZED"})
    write_other(owner, "CPUQuota=50%\nMemoryMax=0.25G\nCPUWeight=40")
    owner.eventually(lambda: owner.states()["other"], {"desired": {"cpu_limit": 700}})
    in_force = [owner.kernel(file)["other"] for file in ("cpu.max", "memory.max", "cpu.weight")]
    assert in_force == [70_000, 256 * MIB, 40]


def test_other_limits_of_the_container_end_the_override_of_its_unit_too(owner):
    write_other(owner, options="--memory 400m")
    owner.systemctl("restart other")
    owner.until_told(["other"], None, 500)


def test_an_automatic_raise_starts_from_the_edited_value(owner):
    labels = f"{SCALED} --label piriscale.latency-ms=300"
    script = "trap 'busybox timeout 45 busybox yes >/dev/null' USR1; while :; do busybox sleep 9999 & wait; done"
    late = """mosquitto_pub -t metrics/hpc-1/app/late --repeat 3 -m '{"latency_ms": 450}'"""
    for percent in (20, 30):
        owner.write(
            f"{owner.quadlets}/late.container", container("late", f"CPUQuota={percent}%", labels, "", script)
        )
        owner.systemctl("daemon-reload")
        owner.systemctl("restart late")
        owner.until_told(["late"], None, percent * 10)
        owner.do("podman kill --signal USR1 late")
        owner.until(f"{late}; grep ^CPUQuota {owner.control}/late.service.d/*")
        demand = json.loads(owner.do("mosquitto_sub -t scaling/demand/hpc-1/late -C 1 -W 60"))
        assert demand["baseline"]["cpu_limit"] == percent * 10
    owner.systemctl("stop late")


def test_release_and_status_name_the_override_and_their_command_ends_it(owner):
    owner.scale(["other"], cpu_limit=700)
    told = owner.piriscale("release other")
    assert "hides the CPUQuota=50% of other.service" in told
    assert "hides the CPUQuota=50% of other.service" in owner.piriscale("status || :")
    owner.do(re.search(r"rm .*", told)[0])
    owner.until_told(["other"], None, 500)


def test_a_purge_removes_only_our_overrides_and_names_those_that_stay(owner):
    owner.scale(["file"], cpu_limit=700)
    owner.scale(["other"], cpu_limit=500, memory_limit=300)
    owner.systemctl("set-property --runtime early-drop-in CPUQuota=33%")
    owner.systemctl("stop piriscale-agent")
    told = do(owner.machine, "dpkg --purge piriscale")
    named = set(re.findall(r"piriscale: (\S+)\.service keeps", told)) - {"late"}
    assert named == {"other", "early-drop-in", *([] if owner.root else ["file"])}
    owner.systemctl("restart file")
    owner.eventually(owner.cpu, {"file": 900 if owner.root else 700, "early-drop-in": 330})
    assert owner.kernel("memory.max")["other"] == 300 * MIB
    owner.do("\n".join(set(re.findall(r"rm '.*", told))))
    owner.eventually(owner.cpu, {"file": 900, "early-drop-in": 900})
    assert owner.kernel("memory.max")["other"] == 160 * MIB
