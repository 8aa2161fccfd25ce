"""Scenes about what is remembered: a ledger that is lost or old, and others who speak for us."""

from typing import Final

from tests.simulation.scenes.stage import TOLD, Scene, Script, Stage

_LEDGER: Final = "resource_manager"


def ledger_is_lost(stage: Stage) -> Script:
    """The ledger is lost before a report. What is retained is the only trace, and people go on asking."""
    yield from stage.scale(cpu=1500)
    stage.hold("resources/actual")
    yield from stage.scale("w2", cpu=1200)
    stage.system.lose_database(_LEDGER, old_copy=False)
    stage.kill(stage.agent)
    yield 4
    yield from stage.scale(cpu=1200)


def only_fences_remember(stage: Stage) -> Script:
    """Ledger and broker forget which generations were used, and the clock is set back."""
    yield from stage.scale(cpu=1500)
    stage.system.central.jump(-3600)
    yield from _forget_and_ask(stage)


def only_the_clock_remembers(stage: Stage) -> Script:
    """Ledger, broker and agent forget which generations were used."""
    yield from stage.scale(cpu=1500)
    stage.kill(stage.agent)
    yield from _forget_and_ask(stage)


def _forget_and_ask(stage: Stage) -> Script:
    stage.system.lose_database(_LEDGER, old_copy=False)
    stage.faults.broker("nothing", 0.2)
    yield 6
    yield from stage.scale(cpu=1200)
    yield 22
    yield from stage.scale(cpu=800)


def old_copy_corrects_again(stage: Stage) -> Script:
    """An old copy knows nothing of a reconcile, or of a later action that the broker forgot, too."""
    yield from stage.scale(cpu=1500)
    yield from stage.scale("w2", cpu=1500)
    stage.system.copy_database(_LEDGER)
    stage.restart()
    yield "actual/reply"
    yield from stage.scale("w2", cpu=1200)
    stage.system.lose_database(_LEDGER, old_copy=True)
    stage.faults.broker("nothing", 0.2)
    stage.restart()
    yield 5


def old_copy_is_rebuilt(stage: Stage) -> Script:
    """An old copy learns of a later state, and an action comes before that is confirmed."""
    yield from stage.scale(cpu=2000)
    stage.system.copy_database(_LEDGER)
    yield from stage.scale(cpu=800)
    yield 1
    stage.hold("resources/reconcile", *TOLD)
    stage.system.lose_database(_LEDGER, old_copy=True)
    yield 2
    stage.let_through(*TOLD)
    yield 25
    yield from stage.scale(cpu=1200)


def others_speak(stage: Stage) -> Script:
    """Others send the last command as theirs, write over a state, and leave one of a workload that never was."""
    yield from stage.scale(cpu=1500)
    for what in ("command", "state", "ghost"):
        stage.faults.people.forge((stage.kernel, "w1"), what)
        yield 1


def release_on_a_full_disk(stage: Stage) -> Script:
    """What is said only once comes while nothing can be written down."""
    yield from stage.scale(cpu=1500)
    stage.system.break_storage()
    stage.faults.people.release((stage.kernel, "w1"))
    yield 2


SCENES: Final = (
    Scene(ledger_is_lost),
    Scene(only_fences_remember),
    Scene(only_the_clock_remembers),
    Scene(old_copy_corrects_again, drift=("enforce",)),
    Scene(old_copy_is_rebuilt),
    Scene(others_speak),
    Scene(release_on_a_full_disk),
)
