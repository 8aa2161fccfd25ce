"""The idle marks of running jobs, when the package is removed."""

from tests.vm.guest.board import ways
from tests.vm.guest.board.system import CGROUPS, cgroup_of_process, run, until

JOB = ("--cpus=0.1", "--label=piriscale.class=background")
SLEEP = ("busybox", "sleep", "100000")


def _marks(cgroup):
    """The kinds of the idle cgroups around a container, from the inside."""
    levels = (one for one in (cgroup, *cgroup.parents) if CGROUPS in one.parents)
    return [one.suffix[1:] for one in levels if (one / "cpu.idle").read_text() == "1\n"]


def remove_package(stage):
    def start(role, way, *options):
        return cgroup_of_process(ways.start(stage, way, stage.name(role), (*JOB, *options), SLEEP))

    pod = run("podman", "pod", "create", "--infra=false", "--share=")
    jobs = {
        "plain": start("plain", "crun", "--network=none"),
        "pod": start("pod", "crun", "--network=none", f"--pod={pod}"),
        "quadlet": start("quadlet", "quadlet", "--network=none"),
        "owners": start("owners", "quadlet", "--network=none", "--label=piriscale.enabled=false"),
    }
    run("systemctl", "set-property", jobs["owners"].parent.name, "CPUWeight=idle")
    marked = [["scope"], ["scope", "slice"], ["service"], ["service"]]
    until(lambda: list(map(_marks, jobs.values())) == marked, "all jobs are marked")
    stage.note(run("dpkg", "--remove", "piriscale"))
    units = {"plain": jobs["plain"].parent, "pod": jobs["pod"].parents[1]}
    return {
        "marks": {role: _marks(cgroup) for role, cgroup in jobs.items()},
        "weights": {role: int((unit / "cpu.weight").read_text()) for role, unit in units.items()},
    }
