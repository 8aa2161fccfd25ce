"""Observes containers: the blocking work, and its results."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace

from components.node_agent.runtime import (
    Container,
    ContainerRuntime,
    ContainerRuntimeError,
    ContainerState,
    Enforced,
    NotRunningError,
)
from schemas.enums import Reason
from schemas.limits import Amount


@dataclass(frozen=True, slots=True)
class ContainerSample:
    """One container and its kernel reading. A stopped or unreadable container has no reading."""

    container: Container
    reading: Enforced | None = None


@dataclass(frozen=True, slots=True)
class Observation:
    """Containers, read after the stamp was taken."""

    seq: int
    at: float
    """Monotonic seconds."""
    samples: tuple[ContainerSample, ...]
    total: Amount
    """What the machine has."""
    problem: str | None = None
    """Something that could not be read, and what to do."""
    complete: bool = True
    """Whether these are all containers. If not, the runtime could not be asked, and they are as last seen."""

    @property
    def containers(self) -> Sequence[Container]:
        """All observed containers."""
        return [sample.container for sample in self.samples]


@dataclass(frozen=True, slots=True)
class FailedObservation:
    """Nothing could be observed, and why."""

    reason: Reason
    text: str


class Observer:
    """Reads containers. Thread-safe."""

    def __init__(self, runtime: ContainerRuntime, stamp: Callable[[], int], clock: Callable[[], float]) -> None:
        """`stamp` numbers observations. It is called right before the kernel is read, and always increases."""
        self._runtime = runtime
        self._stamp = stamp
        self._clock = clock

    def all(self, *, fresh: bool) -> Observation | FailedObservation:
        """Every container. Not `fresh`: the runtime is asked only if what it said last turns out to be stale.

        If the runtime cannot be asked, the containers that were seen last are still read from the kernel.
        """
        try:
            observation, stale = self._look(self._runtime.containers(fresh=fresh))
            if stale and not fresh:
                observation, _ = self._look(self._runtime.containers(fresh=True))
        except ContainerRuntimeError as error:
            return self._last_seen(f"cannot tell which containers there are: {error}")
        return observation

    def _last_seen(self, problem: str) -> Observation | FailedObservation:
        try:
            observation, _ = self._look(self._runtime.containers(fresh=False))
        except ContainerRuntimeError:
            return FailedObservation(Reason.QUERY_FAILED, problem)
        living = tuple(sample for sample in observation.samples if sample.reading is not None)
        return replace(observation, samples=living, problem=problem, complete=False)

    def some(self, containers: Iterable[Container]) -> Observation:
        """These containers, as they were seen last; one that is gone has no reading."""
        return self._look(containers)[0]

    def one(self, workload: str) -> Observation | FailedObservation:
        """One container, by exact name or full id."""
        try:
            observation, _ = self._look([self._runtime.resolve(workload)])
        except ContainerRuntimeError as error:
            unknown = error.reason is Reason.UNKNOWN_WORKLOAD
            return FailedObservation(error.reason if unknown else Reason.QUERY_FAILED, str(error))
        if observation.problem is not None:
            return FailedObservation(Reason.QUERY_FAILED, observation.problem)
        return observation

    def _look(self, containers: Iterable[Container]) -> tuple[Observation, bool]:
        """Read each live container. Also returns whether any was dead although the runtime listed it as alive."""
        seq, at = self._stamp(), self._clock()
        samples, stale, problem = [], False, None
        for container in containers:
            try:
                sample = ContainerSample(container, self._runtime.read(container) if container.alive else None)
            except NotRunningError:
                state = ContainerState.RESTARTING if container.restarts else ContainerState.STOPPED
                stale, sample = True, ContainerSample(replace(container, state=state))
            except ContainerRuntimeError as error:
                problem, sample = str(error), ContainerSample(container)
            samples.append(sample)
        return Observation(seq, at, tuple(samples), self._runtime.host().total, problem), stale
