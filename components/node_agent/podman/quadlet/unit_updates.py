"""Carries out the part of an update that belongs to a container's systemd unit."""

from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from threading import Lock
from typing import TYPE_CHECKING

from components.common.component import Refusal
from components.node_agent.cgroup.kernel import Kernel
from components.node_agent.cgroup.units import Properties, Unit
from components.node_agent.runtime import (
    Container,
    ContainerRuntimeError,
    RuntimeTimeoutError,
    RuntimeUnavailableError,
)
from schemas.enums import Reason
from schemas.limits import Limits
from schemas.node import UnitReport

if TYPE_CHECKING:
    from components.node_agent.podman.quadlet.overrides import Overrides


class UnitUpdates:
    """Thread-safe, for different containers at once. The D-Bus library is loaded when a unit first needs it."""

    def __init__(self, kernel: Kernel, timeout_s: float, scales_unit: Callable[[Container], bool]) -> None:
        self._kernel, self._timeout_s, self._scales_unit = kernel, timeout_s, scales_unit
        self._loaded: Overrides | None = None
        self._lock = Lock()
        self.unanswered: set[str] = set()
        """The ids of containers whose unit may still change, because systemd did not answer."""

    def _overrides(self) -> "Overrides":
        from components.node_agent.podman.quadlet.overrides import Overrides  # noqa: PLC0415

        with self._lock:
            self._loaded = self._loaded or Overrides(self._kernel, self._timeout_s, self._scales_unit)
            return self._loaded

    def review(self, container: Container) -> UnitReport | None:
        """See `ContainerRuntime.review_unit`."""
        with suppress(ContainerRuntimeError):  # the reading that follows tells of it
            if unit := self._kernel.unit(container):
                return self._overrides().review(container, unit)
        return None

    def keep_only(self, container_ids: Collection[str]) -> None:
        """Forget all other containers."""
        self.unanswered.intersection_update(container_ids)
        if self._loaded is not None:
            self._loaded.keep_only(container_ids)

    def refuse(self, container: Container, changes: Limits) -> Refusal | None:
        """Refuse changes that need systemd, if it is out of reach. Raises the errors of `Kernel`."""
        if (unit := self._kernel.plan_update(container, changes).unit) is None:
            return None
        from components.node_agent.podman.quadlet import systemd  # noqa: PLC0415

        try:
            systemd.check_access(unit, self._timeout_s)
        except RuntimeUnavailableError as error:
            text = f"{changes} takes effect only through the container's unit, and the agent {error}"
            return Refusal(Reason.UNSUPPORTED, f"{text}; {systemd.remedy(unit)}")
        return None

    def is_scaled(self, container: Container) -> bool:
        """Whether the container has a unit whose limits count as its own."""
        return self._kernel.unit(container) is not None and self._scales_unit(container)

    def follow(self, container: Container, limits: Limits) -> None:
        """Give a scaled unit the limits that the watcher has written to its cgroup."""
        if self._scales_unit(container) and (unit := self._kernel.unit(container)):
            self._overrides().follow(container, unit, limits)

    def mark_idle(self, container: Container, set_idle: Callable[[Unit], bool]) -> None:
        """See `Overrides.mark_idle`."""
        if unit := self._kernel.unit(container):
            self._overrides().mark_idle(unit, set_idle)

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
            self._overrides().write(container, unit, properties)
        except RuntimeTimeoutError:
            self.unanswered.add(container.id)
            raise
        self.unanswered.discard(container.id)
