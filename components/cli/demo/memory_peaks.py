"""The second part of the demo: a memory peak takes the unused part of a neighbour's raise.

A twin of both services has fixed limits, and is killed by the same peak. A simulated node has no kernel whose
counters the watcher could read. So there the demo shows preallocation instead, and says so.
"""

from functools import partial
from typing import Any

from components.cli import screen
from components.cli.demo.private_podman import PrivatePodman
from components.cli.demo.stage import Stage
from components.cli.demo.twins import FREE_MIB, LABEL, SIMULATED_TWINS, TWINS, exit_code, survives_its_peak
from schemas.messages.instant import InstantChange, PermitStatus
from schemas.messages.resources import ResourceState

type _Fate = dict[str, Any]
"""What a peak did to one container, as `--json` prints it."""


class MemoryPeaks:
    """Gives each container its peak, and prints what piriscale and the kernel do."""

    def __init__(self, stage: Stage, podman: PrivatePodman | None) -> None:
        """Without Podman, the twins are simulated."""
        self._stage = stage
        self._say = partial(screen.say, stage.screen)
        self._podman = podman
        twins = TWINS if podman else SIMULATED_TWINS
        self._twins = twins
        self._donors: dict[str, str] = {}
        """For each service, the neighbour that was lowered for it."""
        self._highest_mib = dict.fromkeys(twins.names, twins.created_mib)
        """The highest limit of each container that was both recorded and in force."""
        stage.follow = self._follow
        for name in twins.names:  # a preallocation may be older than this scene
            self._follow(stage.latest(ResourceState, name))

    def run(self) -> dict[str, Any]:
        """Play the peaks, and return the result for `--json`."""
        *turns, fixed = self._overlapping(self._podman) if self._podman else self._by_preallocation()
        lost = [fate["workload"] for fate in turns if not fate["survived"]]
        self._stage.missed += [f"{name} did not survive its memory peak" for name in lost]
        return {
            "created_mib": self._twins.created_mib,
            "peak_mib": self._twins.peak_mib,
            "instant": self._podman is not None,
            "turns": turns,
            "preallocated": turns[0],
            "plain": fixed,
        }

    def _overlapping(self, podman: PrivatePodman) -> list[_Fate]:
        twins = self._twins
        say = self._say
        say(
            f"• {' and '.join(twins.services)} began with {twins.created_mib} MiB each, and have the label {LABEL}"
        )
        say(f"• each needs {twins.peak_mib} MiB in its peak, and the node has {FREE_MIB} MiB free")
        if self._stage.expect(self._why_not_permitted):
            say("• piriscale's agent on this node may now move both limits by itself, at the moment of need")
        for name in twins.services:
            self._peak(name, podman)
        turns = [self._fate(name, survived=exit_code(podman, name) is None) for name in twins.services]
        say(f"• the same peak in {twins.fixed}, which has no label, so its {twins.created_mib} MiB are fixed")
        survived = survives_its_peak(podman, twins.fixed, lasting=True)
        say(f"• {twins.fixed} {'survived too' if survived else 'was OOM-killed'}", style="bold yellow")
        return [*turns, self._fate(twins.fixed, survived=survived)]

    def _peak(self, name: str, podman: PrivatePodman) -> None:
        say = self._say
        peak_mib = self._twins.peak_mib
        say(f"• memory peak of {name}")
        if not survives_its_peak(podman, name, lasting=True):
            self._stage.listen()
            say(f"• {name} was OOM-killed", style="bold red")
            return
        self._stage.expect(
            lambda: None if self._highest_mib[name] > peak_mib else f"no raise of {name} was recorded"
        )
        if (donor := self._donors.get(name)) and exit_code(podman, donor) is None:
            say(f"• {name} got the unused part of the raise of {donor}, whose peak goes on")
        say(f"• {name} survived, and keeps using {peak_mib} MiB", style="bold green")

    def _by_preallocation(self) -> list[_Fate]:
        twins = self._twins
        say = self._say
        (service,) = twins.services
        created = twins.created_mib
        say("• SIMULATED: instant raises need real containers, so this part shows preallocation instead")
        self._stage.expect(
            lambda: None if self._highest_mib[service] > created else f"{service} got no more memory"
        )
        say(f"• {service} and {twins.fixed} were created with {created} MiB; only {service} has preallocate set")
        fates = [self._fate(name, survived=self._highest_mib[name] > twins.peak_mib) for name in twins.names]
        for fate in fates:
            say(
                f"• {fate['workload']} has {fate['memory_limit']} MiB, and would "
                f"{'survive' if fate['survived'] else 'be OOM-killed by'} a peak of {twins.peak_mib} MiB "
                "(SIMULATED: judged by its limit alone)",
                style="bold green" if fate["survived"] else "bold yellow",
            )
        return fates

    def _fate(self, name: str, *, survived: bool) -> _Fate:
        return {"workload": name, "memory_limit": self._highest_mib[name], "survived": survived}

    def _why_not_permitted(self) -> str | None:
        if (permit := self._stage.latest(PermitStatus)) is None:
            return "the agent got no permit"
        watched = {permitted.workload_id for permitted in permit.workloads if permitted.most.memory_limit}
        for name in self._twins.services:
            if name not in watched:
                return f"{name} cannot be raised instantly: {permit.unwatched.get(name, 'it got no permit')}"
        return permit.problem

    def _follow(self, message: object) -> None:
        match message:
            case InstantChange(workload_id=name) as change if name in self._twins.names:
                if change.for_workload:
                    self._donors[change.for_workload] = name
                self._stage.show_instant(change)
            case ResourceState(workload_id=name) as state if name in self._twins.names:
                mib = state.actual and state.actual.memory_limit
                if mib and state.desired and state.desired.memory_limit == mib:
                    self._highest_mib[name] = max(self._highest_mib[name], mib)
