"""Joins a permit with the containers that run. The result is the watcher's plan."""

from collections.abc import Callable, Mapping
from typing import NamedTuple

from components.node_agent.observing.observe import ContainerSample, Observation
from components.node_agent.runtime import ContainerRuntime, ContainerRuntimeError, Enforced
from components.node_agent.watcher.plan import CPU, Member, Plan
from schemas.instant import InstantBounds, Permit
from schemas.limits import ROOMS, rooms


class Planned(NamedTuple):
    """A plan, and what it makes of the permit."""

    plan: Plan
    watched: tuple[InstantBounds, ...]
    """The permit's workloads, with only the limits that can be raised."""
    unwatched: dict[str, str]
    """Why a limit of a permitted workload cannot be raised, by the workload's name."""


class Planner:
    """Remembers the members of the last plan. Its method blocks, and must not run twice at once."""

    def __init__(self, runtime: ContainerRuntime, inherited: Callable[[], Mapping[str, Member]]) -> None:
        """`inherited` returns the members of an earlier agent's plan. They count while they cannot be read."""
        self._runtime, self._inherited = runtime, inherited
        self._members: Mapping[str, Member] | None = None
        self._ended: dict[str, int] = {}
        """The first snapshot that showed each member as no longer running."""
        self._started_at: dict[tuple[str, int], float] = {}

    def plan(self, permit: Permit, seen: Observation, epoch_ms: int) -> Planned:
        """The plan for the containers in `seen`. `epoch_ms` is the wall time of that observation."""
        permitted = {bounds.runtime_id: bounds for bounds in permit.workloads}
        members, watched, unwatched = {}, [], {}
        runs = {(one.id, one.pid): seen.at - max(0, epoch_ms - one.started_at) / 1000 for one in seen.containers}
        self._started_at = {run: self._started_at.get(run, at) for run, at in runs.items()}
        for sample in seen.samples:
            if sample.reading is None or (member := self._member(sample, sample.reading, permit)) is None:
                continue
            members[sample.container.id] = member
            if (bounds := permitted.get(sample.container.id)) and bounds.workload_id == sample.container.name:
                obstacles = self._obstacles(sample, sample.reading, bounds)
                if obstacles:
                    unwatched[bounds.workload_id] = "; ".join(dict.fromkeys(obstacles.values()))[:1000]
                if not (most := bounds.most.only(ROOMS.keys() - obstacles.keys())).empty:
                    watched.append(bounds.model_copy(update={"most": most}))
                    _permit(member, watched[-1])
        self._members = members = self._still_counted(members, permit, seen) | members
        plan = Plan(ceiling=rooms(permit.ceiling), grantable=rooms(permit.grantable), members=members)
        return Planned(plan, tuple(watched), unwatched)

    def _member(self, sample: ContainerSample, reading: Enforced, permit: Permit) -> Member | None:
        """None: the container has just ended."""
        container = sample.container
        try:
            place = self._runtime.place(container)
        except ContainerRuntimeError:
            return None
        borrows = permit.borrowers.get(container.name)
        return Member(
            name=container.name,
            place=place,
            limits=reading.limits.only(ROOMS).numbers,
            parents={parent.id: parent.limits.numbers for parent in reading.groups},
            counts_up_to={} if borrows is None else {CPU: borrows},
            most={},
            least={},
            factor=1.0,
            started_at=self._started_at[container.id, container.pid],
        )

    def _obstacles(self, sample: ContainerSample, reading: Enforced, bounds: InstantBounds) -> Mapping[str, str]:
        """Why the watcher must not write a limit, by the limit's name. An update must be able to follow it."""
        found = {}
        for name, most in bounds.most.only(ROOMS).numbers.items():
            try:
                why = reading.unchangeable.get(name) or self._runtime.why_not_instant(sample.container, name, most)
            except ContainerRuntimeError as error:
                why = str(error)
            if why:
                found[name] = why
        return found

    def _still_counted(
        self, running: Mapping[str, Member], permit: Permit, seen: Observation
    ) -> dict[str, Member]:
        """The earlier members that have no reading now.

        One that restarts keeps its capacity. One that has ended keeps it until ResourceManager knows of the end,
        because ResourceManager may hold that capacity, and then lowers the ceiling.
        """
        alive = {one.id for one in seen.containers if one.alive or one.restarting}
        earlier = self._inherited() if self._members is None else self._members
        unread = earlier.keys() - running.keys()
        ended = {key: self._ended.get(key, seen.seq) for key in unread - alive}
        self._ended = {key: at for key, at in ended.items() if at > permit.seq}
        return {
            key: earlier[key] | {"most": {}, "least": {}} for key in sorted(self._ended.keys() | unread & alive)
        }


def _permit(member: Member, bounds: InstantBounds) -> None:
    member["most"] = bounds.most.numbers
    member["least"] = {CPU: bounds.least_cpu} if bounds.least_cpu and CPU in member["most"] else {}
    member["factor"] = bounds.factor
