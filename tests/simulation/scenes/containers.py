"""Scenes about containers that go, and come back at a bad moment."""

from typing import Final

from schemas.limits import Limits
from tests.simulation.scenes.stage import TOLD, Scene, Script, Stage
from tests.simulation.truth import Mood


def _let_go(stage: Stage) -> Script:
    """w1 is given 2 CPUs, and stops for longer than they are held."""
    yield from stage.scale(cpu=2000)
    stage.kernel.stop("w1")
    stage.kernel.events()
    yield 40


def restart_before_the_report(stage: Stage) -> Script:
    """A container loses its new limits, and that is seen before the report that it had them."""
    stage.hold("resources/actual")
    stage.ask(cpu=1500)
    yield "resources/actual"
    stage.restart()
    yield 6


def created_anew_in_an_action(stage: Stage) -> Script:
    """A container is created anew before a failure is reported: as it was, with other limits, of another image."""
    yield from stage.scale(cpu=1500)
    stage.create(Limits(cpu_limit=800, memory_limit=512))  # and once when nothing is under way
    yield 5
    stage.runtime(Mood.FAILING)
    for cpu, image in ((800, "image-a"), (600, "image-a"), (600, "image-b")):
        stage.hold("resources/actual")
        yield from stage.scale(cpu=2000)
        stage.create(Limits(cpu_limit=cpu, memory_limit=512), image)
        yield 5
        stage.let_through()
        yield 1


def back_before_the_echo(stage: Stage) -> Script:
    """A container is back before its deletion is; ResourceManager may have restarted in between."""
    stage.hold("state/n1/w1")
    yield from _let_go(stage)
    if stage.world.chance(0.7):
        stage.kill(stage.system.resource_manager)
        yield 2
    stage.kernel.begin("w1")
    yield 12


def _back_without_room(stage: Stage) -> Script:
    yield from _let_go(stage)
    stage.by_hand("w2", 2200)
    yield 5
    stage.kernel.begin("w1")
    stage.kernel.events()
    yield 5


def less_than_before(stage: Stage) -> Script:
    """A container comes back when its room is taken, and is asked to have less."""
    yield from _back_without_room(stage)
    yield from stage.scale(cpu=800)


def room_comes_and_goes(stage: Stage) -> Script:
    """Its room is free for a moment: when an action is validated, but no more at its RECORD."""
    yield from _back_without_room(stage)
    stage.system.resource_manager.pause()
    stage.hold("resources/desired")
    stage.by_hand("w2", 1000)
    yield "n1/actual"
    stage.hold("n1/actual")
    stage.ask(memory=600)
    stage.ask("w2", cpu=2200)
    yield 0.1
    stage.system.resource_manager.resume()
    yield 1


def name_is_used_again(stage: Stage) -> Script:
    """A workload is released and removed, and its agent restarts: only the ledger knows its generations."""
    yield from stage.scale(cpu=1500)
    stage.faults.people.release((stage.kernel, "w1"))
    yield 1
    stage.kernel.remove("w1")
    stage.kernel.events()
    yield 6
    stage.kill(stage.agent)
    stage.create()
    yield 3
    yield from stage.scale(cpu=1200)


def node_is_away(stage: Stage) -> Script:
    """A container stops, and then its agent is away for longer than the hold."""
    yield from stage.scale(cpu=1500)
    stage.kernel.stop("w1")
    yield 6
    stage.kill(stage.agent, 40)
    yield 40


def without_limits(stage: Stage) -> Script:
    """Beside a container without limits, a new ResourceManager is asked before it has heard of any use."""
    stage.create(Limits())
    yield 6
    stage.hold(*TOLD)
    stage.kill(stage.system.resource_manager)
    yield from stage.scale("w2", cpu=1500)
    stage.by_hand("w1", stage.kernel.total.cpu)


def rival_insists(stage: Stage) -> Script:
    """Somebody else changes a limit again as soon as it is corrected."""
    yield from stage.scale(cpu=1500)
    stage.by_hand("w1", 700)
    yield "actual/reply"
    yield 0.2
    stage.by_hand("w1", 700)


SCENES: Final = (
    Scene(restart_before_the_report, drift=("report", "adopt")),
    Scene(created_anew_in_an_action),
    Scene(back_before_the_echo),
    Scene(less_than_before),
    Scene(room_comes_and_goes),
    Scene(name_is_used_again),
    Scene(node_is_away),
    Scene(without_limits),
    Scene(rival_insists, drift=("enforce",)),
)
