"""Scenes in a pod with a memory limit, an infra container, and a member that has no limits of its own."""

from typing import Final

from schemas.limits import Amount, Limits
from tests.simulation.pods import Pod
from tests.simulation.scenes.stage import Scene, Script, Stage
from tests.simulation.truth import Mood

LIMITED: Final = ("w3", "w4")


def _peaks_in(stage: Stage, pod: Pod, *born_with_mib: int) -> Script:
    kernel, rng = stage.kernel, stage.rng
    kernel.pods = dict.fromkeys(("infra", "store", *LIMITED), pod)
    kernel.create("infra", "pause", Limits(), Amount(memory=1))
    store = kernel.create("store", "image-a", Limits(), Amount(cpu=10, memory=rng.choice((20, 200))))
    for name, mib in zip(LIMITED, born_with_mib, strict=True):
        kernel.create(name, "image-a", Limits(cpu_limit=300, memory_limit=mib), Amount(cpu=100, memory=100))
    kernel.events()
    yield 5
    for turn in range(6):
        if turn == 2:
            kernel.use(store, Amount(cpu=10, memory=rng.choice((20, 100, 300))))
        elif turn == 3:
            stage.runtime(rng.choice((Mood.WELL, Mood.SLOW)))
            kernel.stop(restarted := rng.choice(("store", *LIMITED)))
            kernel.begin(restarted)
        stage.system.peaks.overlap("n1", (*LIMITED, *rng.sample(("w1", "w2"), rng.randint(0, 2))), within_s=3)
        yield rng.uniform(4, 12)
    stage.runtime(Mood.WELL)


def peaks_share_a_pod(stage: Stage) -> Script:
    """The members of a pod grow beside containers outside it. Not all their peaks fit into the pod together."""
    yield from _peaks_in(stage, Pod("shop", stage.rng.choice((1100, 1500, 2200))), 300, 400)


def peaks_in_an_overcommitted_pod(stage: Stage) -> Script:
    """The same, in a pod whose members were created with more than it has."""
    yield from _peaks_in(stage, Pod("shop", 1400), 300, 1200)


SCENES: Final = tuple(Scene(script, instant=True) for script in (peaks_share_a_pod, peaks_in_an_overcommitted_pod))
