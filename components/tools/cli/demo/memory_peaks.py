"""The second part of the demo: a memory peak takes the unused part of a neighbour's raise.

A twin of both services has fixed limits, and is killed by the same peak. A simulated node has no kernel whose
counters the watcher could read. So there the demo shows preallocation instead, and says so.
"""

import time
from collections.abc import Callable
from typing import Any, Final

from rich.console import Console

from components.tools.cli.connection import Session
from components.tools.cli.demo.twins import FREE_MIB, LABEL, LOOK_S, Twins
from components.tools.cli.errors import CliError
from components.tools.overview.instant import reason_of
from schemas.instant import InstantChange, PermitStatus
from schemas.resources import ResourceState

MESSAGES: Final = (PermitStatus, InstantChange, ResourceState)
"""The session of `MemoryPeaks` subscribes to these."""
WITHIN_S: Final = 90.0

_Fate = dict[str, Any]
"""What a peak did to one container, as `--json` prints it."""


class MemoryPeaks:
    """Gives each container its peak, and prints what piriscale and the kernel do."""

    def __init__(self, screen: Console, twins: Twins, session: Session) -> None:
        self._screen, self._twins, self._session = screen, twins, session
        self._permit: PermitStatus | None = None
        self._donors: dict[str, str] = {}
        """For each service, the neighbour that was lowered for it."""
        self._most_mib = dict.fromkeys(twins.names, twins.created_mib)
        """The highest limit of each container that was both recorded and in force."""

    def run(self) -> tuple[dict[str, Any], list[str]]:
        """Returns the result for `--json`, and the problems. Raises CliError and PrivatePodmanError."""
        twins = self._twins
        *turns, fixed = self._overlapping(twins.survives) if twins.survives else self._by_preallocation()
        result = {
            "created_mib": twins.created_mib,
            "peak_mib": twins.peak_mib,
            "instant": twins.survives is not None,
            "turns": turns,
            "preallocated": turns[0],  # the key that release 0.5.0 gave to the scaled service
            "plain": fixed,
        }
        lost = [one["workload"] for one in turns if not one["survived"]]
        return result, [f"{name} did not survive its memory peak" for name in lost]

    def _overlapping(self, survives: Callable[[str], bool]) -> list[_Fate]:
        twins, say = self._twins, self._screen.print
        say(f"• {' and '.join(twins.services)} have {twins.created_mib} MiB each, and the label {LABEL}")
        say(f"• each needs {twins.peak_mib} MiB in its peak, and the node has {FREE_MIB} MiB free")
        self._await(self._why_not_permitted)
        say("• the chain has granted the agent a permit to move both limits by itself")
        reached = {name: self._peak(name, survives) for name in twins.services}
        turns = [self._fate(name, survived=reached[name] and twins.runs(name)) for name in twins.services]
        say(f"• the same peak in {twins.fixed}, which has no label, so its {twins.created_mib} MiB are fixed")
        survived = survives(twins.fixed)
        say(f"• {twins.fixed} {'survived too' if survived else 'was OOM-killed'}", style="bold yellow")
        return [*turns, self._fate(twins.fixed, survived=survived)]

    def _peak(self, name: str, survives: Callable[[str], bool]) -> bool:
        say, peak_mib = self._screen.print, self._twins.peak_mib
        say(f"• memory peak of {name}")
        if not survives(name):
            self._listen()
            say(f"• {name} was OOM-killed: its memory grew faster than the agent could follow", style="bold red")
            return False
        self._await(lambda: None if self._most_mib[name] > peak_mib else f"no raise of {name} was recorded")
        if (donor := self._donors.get(name)) and self._twins.runs(donor):
            say(f"• {name} got the unused part of the raise of {donor}, whose peak goes on")
        say(f"• {name} survived, and keeps using {peak_mib} MiB", style="bold green")
        return True

    def _by_preallocation(self) -> list[_Fate]:
        twins, say = self._twins, self._screen.print
        (service,), created = twins.services, twins.created_mib
        say("• SIMULATED: instant raises need real containers, so this part shows preallocation instead")
        self._await(lambda: None if self._most_mib[service] > created else f"{service} got no memory in advance")
        say(f"• {service} and {twins.fixed} were created with {created} MiB; only {service} has preallocate set")
        fates = [self._fate(name, survived=self._most_mib[name] > twins.peak_mib) for name in twins.names]
        for one in fates:
            say(
                f"• {one['workload']} has {one['memory_limit']} MiB, and would "
                f"{'survive' if one['survived'] else 'be OOM-killed by'} a peak of {twins.peak_mib} MiB "
                "(SIMULATED: judged by its limit alone)",
                style="bold green" if one["survived"] else "bold yellow",
            )
        return fates

    def _fate(self, name: str, *, survived: bool) -> _Fate:
        return {"workload": name, "memory_limit": self._most_mib[name], "survived": survived}

    def _why_not_permitted(self) -> str | None:
        if (permit := self._permit) is None:
            return "the agent got no permit"
        watched = {one.workload_id for one in permit.workloads if one.most.memory_limit}
        for name in self._twins.services:
            if name not in watched:
                return f"{name} cannot be raised instantly: {permit.unwatched.get(name, 'it got no permit')}"
        return permit.problem

    def _await(self, missing: Callable[[], str | None]) -> None:
        """Listen until nothing is missing. Raises CliError with what is missing when the time is up."""
        give_up = time.monotonic() + WITHIN_S
        self._listen()
        while (why := missing()) is not None:
            if time.monotonic() > give_up:
                raise CliError(why)
            self._listen()

    def _listen(self) -> None:
        for delivery in self._session.until(time.monotonic() + LOOK_S):
            match delivery.decoded:
                case PermitStatus() as permit:
                    self._permit = permit
                case InstantChange(workload_id=name) as change if name in self._twins.names:
                    self._show(change)
                case ResourceState(workload_id=name) as state if name in self._twins.names:
                    self._follow(state)

    def _show(self, change: InstantChange) -> None:
        text = f"{change.before.memory_limit} → {change.after.memory_limit} MiB"
        if change.for_workload:
            self._donors[change.for_workload] = change.workload_id
            text += f", for {change.for_workload}"
        self._screen.print(f"  node/{change.node}/instant  {change.workload_id} {text}: {reason_of(change)}")

    def _follow(self, state: ResourceState) -> None:
        name, mib = state.workload_id, state.actual and state.actual.memory_limit
        if mib and state.desired and state.desired.memory_limit == mib:
            self._most_mib[name] = max(self._most_mib[name], mib)
