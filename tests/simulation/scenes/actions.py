"""Scenes about the life of an action: crashes of ActionController, leases, a full disk, rollbacks."""

from typing import Final

from schemas.enums import OnShortage
from tests.simulation.scenes.stage import Scene, Script, Stage
from tests.simulation.truth import Mood


def crashes_at_the_end(stage: Stage) -> Script:
    """ActionController dies before it hears a verdict, and before an ending has left. Nobody asks again."""
    stage.ask(cpu=1500, once=True)
    yield "resources/actual"
    stage.kill(stage.system.action_controller)
    yield 3
    stage.hold("actual/reply")
    stage.ask(cpu=1200, once=True)
    yield 0.5
    stage.let_through()
    stage.system.action_controller.kill_after(2, 0.5)
    yield 3


def crashes_while_waiting(stage: Stage) -> Script:
    """An action waits for room over two crashes. A third comes when its command is out, with a high attempt."""
    stage.by_hand("w2", 2500)
    yield "capacity/n1"
    stage.ask(cpu=2000, on_shortage=OnShortage.WAIT, wait_s=60.0)
    yield 10
    stage.kill(stage.system.action_controller, 3)
    yield 13
    stage.kill(stage.system.action_controller, 6)
    stage.by_hand("w2", 500)
    yield "/update"
    stage.kill(stage.system.action_controller)
    yield 2


def queue_after_a_crash(stage: Stage) -> Script:
    """An action that gave an id is recorded. After a crash it stands behind another, and a third comes."""
    truth = stage.kernel.containers_by_name.get("w1")
    stage.hold("n1/actual", "/update")
    stage.kill(stage.system.action_controller)
    yield 1
    stage.ask(truth.id if truth else "w1", cpu=1500)
    yield "/update"
    yield from stage.scale(cpu=1200)
    stage.kill(stage.system.action_controller)
    yield 1
    yield from stage.scale(cpu=800)
    yield 5


def disk_full_between_attempts(stage: Stage) -> Script:
    """The disk fills when an action is recorded, and has to be tried again."""
    stage.runtime(Mood.FAILING)
    stage.ask(cpu=1500)
    yield "actual/reply"
    stage.system.break_storage()
    yield 15
    stage.system.mend_storage()


def full_disk_loses_the_ledger(stage: Stage) -> Script:
    """The same, and the action is abandoned to a ledger that never knew it."""
    yield from disk_full_between_attempts(stage)
    stage.system.lose_database("resource_manager", old_copy=False)


def refused_action_comes_again(stage: Stage) -> Script:
    """An action is refused for a full disk. A broker with an old memory brings its validation and RECORD again."""
    stage.hold("resources/validate", "resources/desired")
    yield from stage.scale(cpu=1500)
    stage.system.broker.save()
    stage.system.break_storage()
    stage.let_through("resources/validate")
    yield 10
    stage.system.mend_storage()
    yield 5
    stage.faults.broker("saved", 0.2)
    yield 4


def id_meets_name(stage: Stage) -> Script:
    """An action gives an id that ActionController cannot place. Before it can, a newer one gives the name."""
    truth = stage.kernel.containers_by_name.get("w1")
    stage.hold("n1/actual", "validate/reply", "resources/desired")
    stage.kill(stage.system.action_controller)
    yield 1
    yield from stage.scale(truth.id if truth else "w1", cpu=1500)
    stage.let_through("resources/desired")
    yield from stage.scale(cpu=1200)


def record_comes_late(stage: Stage) -> Script:
    """A RECORD comes just after its lease. Another comes half way through, and then nobody reports."""
    stage.hold("resources/desired")
    stage.ask(cpu=1500)
    yield "validate/reply"
    stage.system.resource_manager.pause()
    stage.let_through()
    yield 20
    stage.system.resource_manager.resume()
    stage.hold("resources/desired")
    stage.ask("w2", cpu=1500)
    yield 10
    stage.kill(stage.system.action_controller, 28)


def success_comes_late(stage: Stage) -> Script:
    """A lease ends unanswered. Before the rollback is sent, the report comes that all went well."""
    stage.hold("resources/actual", "status/get", "resources/reconcile")
    stage.ask(cpu=2000)
    yield "resources/reconcile"
    stage.let_through("resources/actual")
    yield 1


def action_during_rollback(stage: Stage) -> Script:
    """An action fails though its target is in force, and the next comes before that is taken back."""
    stage.hold("update/reply", "resources/reconcile")
    stage.ask(cpu=2000)
    yield "resources/reconcile"
    stage.let_through("update/reply")
    yield from stage.scale(cpu=1500)


def refusals(stage: Stage) -> Script:
    """An action is refused without a look at the kernel, and another while a rollback is still to be sent."""
    yield from stage.scale(cpu=1500)
    stage.use(400)
    stage.hold("resources/reconcile")
    stage.runtime(Mood.AWAY)
    stage.ask(cpu=2000)
    yield "resources/reconcile"
    stage.runtime(Mood.WELL)
    yield from stage.scale(memory=256)


def refusal_of_an_earlier_boot(stage: Stage) -> Script:
    """One boot refuses an action, the next carries it out, and only then the refusal is reported."""
    stage.use(400)
    stage.hold("resources/actual")
    stage.ask(memory=256)
    yield "resources/actual"
    stage.kill(stage.system.action_controller, 3)
    stage.kill(stage.agent)
    stage.use(100)
    yield "resources/actual"


SCENES: Final = (
    Scene(crashes_at_the_end),
    Scene(crashes_while_waiting),
    Scene(queue_after_a_crash),
    Scene(disk_full_between_attempts),
    Scene(full_disk_loses_the_ledger),
    Scene(refused_action_comes_again),
    Scene(id_meets_name),
    Scene(record_comes_late),
    Scene(success_comes_late),
    Scene(action_during_rollback),
    Scene(refusals),
    Scene(refusal_of_an_earlier_boot),
)
