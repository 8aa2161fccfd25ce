"""Carries out the part of an update that belongs to a container's systemd unit."""

from collections.abc import Collection, Iterator
from contextlib import contextmanager

from components.common.component import Refusal
from components.node_agent.cgroup.kernel import Kernel
from components.node_agent.cgroup.units import Properties, Unit
from components.node_agent.podman.quadlet import systemd
from components.node_agent.podman.quadlet.overrides import Overrides
from components.node_agent.runtime import (
    Container,
    RuntimeTimeoutError,
)
from schemas.enums import Reason
from schemas.limits import Limits


class UnitUpdates:
    """Thread-safe, for different containers at once."""

    def __init__(self, kernel: Kernel, overrides: Overrides, timeout_s: float) -> None:
        self._kernel, self._overrides, self._timeout_s = kernel, overrides, timeout_s
        self.unanswered: set[str] = set()
        """The ids of containers whose unit may still change, because systemd did not answer."""

    def keep_only(self, container_ids: Collection[str]) -> None:
        """Forget all other containers."""
        self.unanswered.intersection_update(container_ids)
        self._overrides.keep_only(container_ids)

    def refuse(self, container: Container, changes: Limits) -> Refusal | None:
        """Refuse changes that need systemd, if it is out of reach. Raises the errors of `Kernel`."""
        unit = self._kernel.plan_update(container, changes).unit
        if why := unit and systemd.why_unreachable(unit, self._timeout_s):
            text = f"{changes} takes effect only through the container's unit, and the agent {why}"
            return Refusal(Reason.UNSUPPORTED, text)
        return None

    @contextmanager
    def applying(self, container: Container, changes: Limits) -> Iterator[Limits]:
        """Change the unit around the block, which gets the changes of the container itself."""
        plan = self._kernel.plan_update(container, changes)
        self._set(container, plan.unit, plan.before)
        yield plan.container
        self._set(container, plan.unit, plan.after)

    def _set(self, container: Container, unit: Unit | None, properties: Properties) -> None:
        if unit is None or not properties:
            return
        try:
            self._overrides.write(container, unit, properties)
        except RuntimeTimeoutError:
            self.unanswered.add(container.id)
            raise
        self.unanswered.discard(container.id)
