"""What another user of the machine can do to the package as installed."""

import json
import subprocess

from tests.vm.guest.board.stage import IMAGE
from tests.vm.guest.board.system import AS_USER, SOCKET, USER, cgroup_of_process, limit_in_force, run, until


def play(stage):
    name = stage.name("plain")
    run("podman", "run", "-d", f"--name={name}", "--network=none", "--cpus=0.2", IMAGE, "busybox", "sleep", "1000")
    stage.release_at_end()
    cgroup = cgroup_of_process(run("podman", "inspect", "--format={{.State.Pid}}", name))
    until(lambda: stage.last(f"resources/state/piriscale/{name}"), "the container is known")

    def attempt(*command, as_user=AS_USER):
        done = subprocess.run((*as_user, *command), capture_output=True, text=True, check=False)
        return [done.returncode, "as root" in " ".join((done.stdout + done.stderr).split())]

    action = {"action_id": name, "node": "piriscale", "workload_id": name, "target": {"cpu_limit": 10}}
    found = {
        "scale": attempt("piriscale", "scale", name, "--cpu", "10m"),
        "pause": attempt("piriscale", "pause"),
        "socket": attempt("mosquitto_pub", "--unix", SOCKET, "-t", "scaling/action", "-m", json.dumps(action))[0],
        "reads": name in run(*AS_USER, "piriscale", "status", "--json"),
        "cpu": limit_in_force(cgroup, "cpu"),
    }
    member = ("runuser", "-u", USER, "-g", USER, "-G", "piriscale", "--")
    found["member"] = attempt("piriscale", "scale", name, "--cpu", "100m", as_user=member)[0]
    return found | {"cpu_of_member": limit_in_force(cgroup, "cpu")}
