"""Scenes about agents: calls that hang, and boots that end."""

from typing import Final

from tests.simulation.scenes.stage import TOLD, Scene, Script, Stage
from tests.simulation.truth import Mood


def agent_dies_in_a_call(stage: Stage) -> Script:
    """It dies after a call broke, and in the middle of the next; then it comes back from elsewhere."""
    stage.runtime(Mood.HANGING)
    stage.ask(cpu=1500)
    yield "update/reply"
    stage.kill(stage.agent, 0.1)
    yield 2
    yield from stage.scale("w2", cpu=1500)
    stage.kill(stage.agent, 0.1)
    stage.kernel.origin += "'"
    yield 5


def commands_meet(stage: Stage) -> Script:
    """Further commands come while a call hangs, and the proof that it has ended is late."""
    stage.kernel.tells_ends = stage.kernel.tells_late = True
    stage.runtime(Mood.HANGING)
    yield from stage.scale(cpu=1500)
    for _ in range(8):
        stage.faults.people.tool((stage.kernel, "w1"), stage.rng.randint(500, 900))
        yield 4


def renamed_in_a_call(stage: Stage) -> Script:
    """A container gets another name while a call hangs."""
    stage.runtime(Mood.HANGING)
    stage.ask(cpu=1500)
    yield 0.5
    if "w1" in stage.kernel.containers_by_name:
        stage.kernel.rename("w1", "w5")
    yield 5


def lease_ends_in_a_call(stage: Stage) -> Script:
    """Nobody reports, and a late command hangs when the agent is asked what is in force."""
    stage.hold("/update", "status/get")
    stage.ask(cpu=1500)
    yield "/update"
    stage.kill(stage.system.action_controller, 30)
    stage.runtime(Mood.HANGING)
    yield "status/get"
    stage.let_through("/update")
    yield 0.5


def boot_ends_in_a_reconcile(stage: Stage) -> Script:
    """Twice the agent restarts while a reconcile is on its way: first it tells so at once, then late."""
    yield from stage.scale(cpu=1500)
    stage.hold("/update")
    stage.restart()
    yield "/update"
    stage.agent.machine.jump(-30)
    stage.kill(stage.agent)
    yield "resources/reconcile"
    stage.let_through("/update")
    stage.hold(*TOLD)
    stage.kill(stage.agent)
    yield 20


def reports_come_late(stage: Stage) -> Script:
    """A snapshot from before a write comes after its report. Then both come after the next boot has spoken."""
    stage.hold("n1/actual")
    yield "n1/actual"
    yield from stage.scale(cpu=1500)
    stage.let_through()
    stage.hold("resources/actual", "n1/actual", "status/reply")
    stage.ask(cpu=1200)
    yield "resources/actual"
    stage.kill(stage.agent)
    yield 3
    stage.let_through("n1/actual")
    yield 1


SCENES: Final = (
    Scene(agent_dies_in_a_call),
    Scene(commands_meet),
    Scene(renamed_in_a_call),
    Scene(lease_ends_in_a_call),
    Scene(boot_ends_in_a_reconcile),
    Scene(reports_come_late),
)
