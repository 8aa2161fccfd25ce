"""The vehicle parks and drives on: limits keep to its mode, and after it what was before is back."""

from collections.abc import Callable, Iterator
from random import Random
from typing import TYPE_CHECKING, Final

from components.common.settings import PolicySettings
from schemas.codec import Cleared
from schemas.enums import SyncState
from schemas.limits import Limits
from schemas.scaling import VehicleMode

if TYPE_CHECKING:
    from tests.simulation.system import System

MODED: Final = 0.2
"""In so many seeds the vehicle has a mode. Drawn apart, so that the others are the histories they were."""
MOST_CPU: Final = 700
PARKING: Final = PolicySettings(mode="parking", max=Limits(cpu_limit=MOST_CPU))


class Modes:
    """Says the mode, as the component of the vehicle that knows it."""

    def __init__(self, system: "System") -> None:
        self._system = system
        self._rng = Random(f"modes {system.world.seed}")
        self.drawn = not system.staged and self._rng.random() < MODED
        self.parked = False
        """Whether the vehicle parks now."""
        self._before: dict[tuple[str, str], int] = {}
        """CPU limits that come back after the mode, if there is still room."""

    def plan(self, until: float) -> None:
        """Change the mode now and then, whatever else goes wrong, and say it again after the last fault."""
        if not self.drawn:
            return
        for _ in range(self._rng.randint(1, 6)):
            self._system.world.at(self._rng.uniform(3, until), self.say, self._rng.random() < 0.6)
        self._system.world.at(until + 1, lambda: self.say(self.parked))

    def say(self, parked: bool) -> None:
        """Enter the mode, or end it."""
        self.parked = parked
        self._system.world.note("the vehicle {}", "parks" if parked else "drives")
        said = VehicleMode(mode="parking") if parked else Cleared(VehicleMode, {})
        self._system.client.perform(lambda: self._system.client.dispatcher.publish([said]))

    def come_and_go(self, rest: Callable[["System"], None]) -> None:
        """Park at rest, have the mode remain in PolicyManager's journal alone, and drive on."""
        if not self.drawn:
            return
        self.say(parked=False)
        rest(self._system)
        history = self._system.policy_manager.component.state.history
        there = {
            (node, name): truth.limits.cpu_limit or 0
            for node, kernel in self._system.kernels.items()
            for name, truth in kernel.containers_by_name.items()
            if truth.running and history((node, name)).before_mode is None  # else it waits for an earlier limit
        }
        self.say(parked=True)
        rest(self._system)
        self._system.broker.retained.pop("control/mode")
        for process in (self._system.policy_manager, self._system.resource_manager):
            process.starts_again, process.restart_after = True, 1.0  # it may be a second one that took over
            process.kill()
        rest(self._system)
        self._before = there
        self.say(parked=False)
        rest(self._system)

    def unrest(self) -> Iterator[str]:
        """Limits that are not as the mode wants them, though nothing is in the way."""
        ledger = self._system.monitor.ledger
        for (node, name), record in ledger.workloads.items():
            truth = self._system.kernels[node].containers_by_name.get(name)
            if truth is None or not truth.running or record.sync_state is SyncState.FAILED:
                continue
            cpu = truth.limits.cpu_limit or 0
            if self.parked and cpu > MOST_CPU:
                yield f"21: {node}/{name} has {cpu}m while the vehicle parks"
            before = self._before.get((node, name), 0)
            if not self.parked and 0 < before - cpu <= self._system.room(node).cpu:
                yield f"21: {node}/{name} has {cpu}m, and had {before}m before the mode"
