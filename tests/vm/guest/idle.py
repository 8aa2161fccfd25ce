"""Prints where a background job has the idle mark, as JSON: python -m tests.vm.guest.idle URL IMAGE PODMAN..."""

import json
import sys
from functools import partial

from tests.vm.guest import quadlet
from tests.vm.guest.bench import Bench, resource_limits, run
from tests.vm.guest.updates import pod


def marks(bench, name):
    """The kinds of the idle cgroups around a container, from the inside, and the shares that the agent reads."""
    idle = [level for level, text in bench.kernel(name).read("cpu", "cpu.idle").items() if text == "1"]
    shares = bench.runtime.read(bench.runtime.resolve(name)).limits.cpu_shares
    return [[level.rpartition(".")[2] for level in idle], shares]


def review(bench, name):
    """As the agent does for each snapshot."""
    bench.runtime.containers(fresh=True)
    return bench.runtime.review_unit(bench.runtime.resolve(name))


def update(bench, name, **target):
    result = bench.update(name, **target)
    assert result.success, result.message
    return marks(bench, name)


def play(bench, name, restart):
    review(bench, name)
    own = marks(bench, name)[1]
    found = {"lowered": update(bench, name, cpu_shares=2), "after a loan": update(bench, name, cpu_limit=800)}
    bench.cli("update", "--cpu-shares=2", "--cpus=0.6", name)  # it must not fail
    review(bench, name)
    found["after the owner's update"] = marks(bench, name)
    restart()
    review(bench, name)
    found["after a restart"] = update(bench, name, cpu_shares=2)  # Podman 4 forgets the weight
    restored = update(bench, name, cpu_shares=own)
    report = review(bench, name)
    left = [*marks(bench, name)[0], *(report.overrides if report else ())]
    return {"steps": found, "is_restored": restored == [[], own], "left": left}


def main(url, image, *command):
    bench = Bench(url, partial(run, *command), image, is_background=lambda container: not container.infra)
    bench.runtime.info()
    found = {}
    try:
        bench.start("job", **resource_limits(cpu=500))
        found["plain"] = play(bench, "job", partial(bench.call, "POST", "/containers/job/restart?t=0"))
        member = bench.lasting(pod)
        found["pod"] = play(bench, member, partial(bench.call, "POST", f"/containers/{member}/restart?t=0"))
        if quadlet.GENERATOR.exists():
            systemctl = bench.lasting(quadlet.running)
            found["quadlet"] = play(bench, "quadlet", partial(run, *systemctl, "restart", quadlet.SERVICE))
    finally:
        bench.remove("job")
        bench.close()
    return found


if __name__ == "__main__":
    print(json.dumps(main(*sys.argv[1:])))
