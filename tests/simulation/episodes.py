"""What was done in vain in each episode: no more than a policy has patience for, over restarts too."""

from random import Random
from typing import Any, Final

from components.common.settings import PolicySettings
from components.policy_manager.history import History
from components.policy_manager.manager import PolicyManager
from components.policy_manager.messages import key_of
from components.policy_manager.shortage import is_rest
from schemas.enums import CauseType
from schemas.limits import Amount, Limits
from schemas.metrics import Strain
from schemas.performance import Indicator, PerfDegraded, PerfEvent, PerfRecovered
from tests.simulation.kernel import Kernel
from tests.simulation.world import Violation, World

PATIENCE: Final = PolicySettings().patience
STRAINS: Final = (None, Strain(), Strain(cpu_throttled_percent=40), Strain(oom_kills=1))


def event(world: World, number: int, kernel: Kernel, name: str, *, in_vain: bool) -> PerfEvent:
    """A workload performs badly, mostly because one of its limits is nearly reached. Or it does well again.

    `in_vain`: it uses all that it has, and is no better for it.
    """
    truth, rng = kernel.containers_by_name.get(name), world.rng
    limits = truth.limits if truth is not None else Limits()
    share, latency, episode = 0.95, 450, "in-vain"
    kind: type[PerfEvent] = PerfDegraded
    if not in_vain:  # several events of one episode, mostly no better than before
        share, latency = rng.choice((0.3, 0.95)), rng.choice((450, 450, 450, 200))
        episode, kind = rng.choice("1112"), PerfRecovered if rng.random() < 0.1 else PerfDegraded
    return kind(
        event_id=f"e{number}",
        episode_id=f"p-{name}-{episode}",
        node=kernel.node,
        workload_id=name,
        indicators=(Indicator(metric="latency_ms", value=latency, threshold=100),),
        usage=Amount(cpu=int((limits.cpu_limit or 0) * share), memory=int((limits.memory_limit or 0) * 0.3)),
        limits=limits,
        strain=Random(f"{number} strains {world.seed}").choice(STRAINS),
    )


class Episodes:
    """Compares what PolicyManager knows after each turn with what a new life of it reads."""

    def __init__(self) -> None:
        self._vain: dict[Any, tuple[str, int]] = {}
        """By workload: the episode, and how many of its scalings did not help."""
        self._histories: dict[Any, History] = {}
        self._in_turn = self._torn = False

    def forget(self) -> None:
        """The journal is lost, or an old copy: what is in it need not be what was known."""
        self._in_turn = True

    def before(self, item: object) -> None:
        """Note whether the last life died in the middle of a turn: nobody knows what of it was written down."""
        if item == "start":
            self._torn = self._in_turn
        self._in_turn = True

    def after(self, component: PolicyManager, item: object) -> None:
        """No episode gets more in vain than there is patience for, and a restart forgets none of it."""
        known, self._vain, self._in_turn = self._vain, _vain(component), False
        if item == "start" and known != self._vain and not self._torn:
            raise Violation("19 (patience)", f"in vain: {known} before a restart, {self._vain} after it")
        kept, self._histories = self._histories, dict(component.state.histories)
        if item == "start" and _lasting(kept) != _lasting(self._histories) and not self._torn:
            raise Violation(
                "19 (cooldown and baseline stay)", f"{kept} before a restart, {self._histories} after it"
            )
        actions = [one.action for one in component.state.open.values()]
        at_work = [key_of(one) for one in actions if not is_rest(one) and one.cause.type is not CauseType.RETURN]
        if len(at_work) != len(set(at_work)):
            raise Violation("5 (one scaling at a time)", f"PolicyManager scales {sorted(at_work)}")
        for key, (episode, count) in self._vain.items():
            if count > PATIENCE:
                raise Violation("19 (patience)", f"{key}: {count} scalings did not help in episode {episode}")


def _vain(component: PolicyManager) -> dict[Any, tuple[str, int]]:
    episodes = ((key, history.episode) for key, history in component.state.histories.items())
    return {key: (one.episode_id, len(one.ineffective)) for key, one in episodes if one and one.ineffective}


def _lasting(histories: dict[Any, History]) -> dict[Any, tuple[bool, Limits | None]]:
    return {key: (one.ended is not None, one.baseline) for key, one in histories.items()}
