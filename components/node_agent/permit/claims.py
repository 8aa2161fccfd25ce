"""The agent's side of the pool that it shares with its watcher. It stores the plan, and claims capacity for calls.

Its methods block. The watcher may take the pool's lock over, and the agent then repeats its turn. So the agent
keeps its turns short, and encodes plans and lists containers without the lock.

The agent and the watcher work together as follows:

1. The agent joins its permit with the running containers, and stores the result as the plan.
2. Before the watcher writes a limit, it notes the value. The agent's reports mark such a value as `instant`, so
   ResourceManager takes it neither for drift nor for the owner's change.
3. Before the agent updates a container, it claims the capacity. The watcher may raise a claimed container, but
   does not lower it. The update keeps each instant value, unless it was decided with knowledge of that value, or
   raises the limit further.
4. Podman may overwrite a raise that was made during its call. The agent then writes that raise again.
5. A value is recorded when Podman has accepted an update that names it as desired.
"""

import logging
import math
import threading
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Final, NamedTuple

from components.node_agent.errors import QueryFailedError
from components.node_agent.observing.observe import InstantPart
from components.node_agent.permit import recording
from components.node_agent.permit.supervisor import WatcherHandle
from components.node_agent.runtime import NO_LIMITS, Container
from components.node_agent.scheduler import plan as shared
from components.node_agent.scheduler.meters.memory_meter import STEADY_S
from components.node_agent.scheduler.notes import VALUES_KEPT, is_claimed, lasting_values
from components.node_agent.scheduler.plan import CPU, MEMORY, Amounts, Member, Plan, State, range_of
from components.node_agent.watcher.pool import Pool
from components.runtime.component import Refusal
from schemas.enums import Reason
from schemas.limits import ROOMS, Limits
from schemas.messages.instant import PERMITTED_MAX

_log = logging.getLogger(__name__)

CLAIM_S: Final = 120.0
"""The claim of an update ends after this long if nothing releases it."""
REWRITING_S: Final = 10.0
"""The claim of a call to systemd ends after this long, in case the agent dies during the call."""
SHORTEST_REWRITING_S: Final = 0.025
"""A call to systemd is assumed to take as long as the last one, and at least this long."""
OVERTAKES_S: Final = 120.0
"""An ordinary raise is written at most this long after its grant, so only a younger change can overtake it."""


class ClaimResult(NamedTuple):
    """What an update may write, given the instant changes of its container."""

    target: Limits
    """The update's target, with the instant values that it must not undo."""
    unrecorded: frozenset[str] = frozenset()
    """The limits that must be sent to Podman, even if they are in force."""
    recorded: Limits = NO_LIMITS
    """The part of the update's own target that it may write."""
    refusal: Refusal | None = None


def resolve(instant: int, target: int | None, replaces: int | None) -> int:
    """Return the value that an update writes in place of an instant one.

    The control plane saw the limit `replaces` when it decided on `target`.

    An update that only repeats a limit leaves it to the watcher. A decision that knew the instant value replaces
    it. An earlier decision can only raise it: an update from 200m to 400m leaves an instant 1000m in force.
    """
    if target is None or target == replaces:
        return instant
    return target if instant == replaces else max(target, instant)


def _written_maximums(plan: Plan) -> dict[str, Amounts]:
    """Return the maximums of each member of which the watcher writes a limit, and does not only propose it."""
    maximums = {}
    for container_id, member in plan["members"].items():
        moved = (*member["most"], *member["least"])
        written = {name for name in moved if not range_of(member, name).get("proposes")}
        if written:
            maximums[container_id] = {name: maximum for name, maximum in member["most"].items() if name in written}
    return maximums


class SharedPool:
    """The agent's access to the shared state. It is thread-safe.

    Its methods raise QueryFailedError if the shared files cannot be used.
    """

    def __init__(self, pool: Pool, watcher: WatcherHandle, clock: Callable[[], float], *, in_use: bool) -> None:
        """Unless the files are `in_use` from an earlier agent, they are not touched before the first permit."""
        self.maximums: Mapping[str, Amounts] = {}
        """The limits that the watcher may raise, each with its maximum, by container id.

        A container whose limits it may only lower has an empty entry.
        """
        self.revertible: set[str] = set()
        """The containers whose raises systemd may undo. Podman must learn of those at once."""
        self._pool = pool
        self._watcher = watcher
        self._clock = clock
        self._in_use = in_use
        self._lock = threading.RLock()
        self._reported: dict[str, list[int]] = {}
        """The last instant memory limits that observations have shown, by container id. An update can be late."""
        self._updated_cpu: dict[str, int] = {}
        """The CPU limit of each container's last update, by container id."""
        self._rewritten: str | None = None
        """The container whose limits systemd is writing."""
        self._rewriting_s = SHORTEST_REWRITING_S
        self._early_claims: dict[str, shared.WriteClaim] = {}
        """The claims from before the files were in use."""

    @contextmanager
    def _files(self) -> Iterator[None]:
        try:
            with self._lock:
                yield
        except OSError as error:
            raise QueryFailedError(
                f"the agent cannot use the files that it shares with its watcher: {error}"
            ) from error

    def _transact[T](self, turn: Callable[[State], T]) -> T:
        with self._files():
            return self._pool.transact(turn)

    def _read_noted[T](
        self, read: Callable[[State, str], T], only: Collection[str] | None = None
    ) -> tuple[State, dict[str, T]]:
        """Apply `read` to each container that has notes. Return the results and the state that they agree with.

        Reading many containers takes long, so it is done without the lock. The watcher notes each change before
        the write, so a result holds if the container's notes are the same afterwards.
        """

        def noted(state: State) -> Iterator[str]:
            return (container_id for container_id in state["notes"] if only is None or container_id in only)

        def read_changed(state: State) -> tuple[State, dict[str, T]]:
            results = {}
            for container_id in noted(state):
                is_unchanged = state["notes"][container_id] == before["notes"].get(container_id)
                results[container_id] = (
                    unlocked_results[container_id] if is_unchanged else read(state, container_id)
                )
            return state, results

        with self._files():
            before = self._pool.latest()
            unlocked_results = {container_id: read(before, container_id) for container_id in noted(before)}
            if not unlocked_results:
                return before, unlocked_results
            after = self._pool.latest()
            if after["notes"] == before["notes"]:
                return after, unlocked_results
            return self._pool.transact(read_changed)

    # The plan.

    def members(self) -> Mapping[str, Member]:
        """Return the members of the plan in force, which may be from an earlier agent."""
        with self._lock, suppress(OSError):  # A plan that cannot be read is about to be replaced.
            self._pool.refresh()
        return self._pool.plan["members"]

    def highest(self, container_id: str) -> Limits:
        """Return the highest limits that the watcher may write, including the CPU that a job may borrow."""
        limits = dict(self.maximums.get(container_id, {}))
        member = self._pool.plan["members"].get(container_id)
        if member and member.get("most_borrowed"):
            limits[CPU] = member["most_borrowed"]
        return Limits.model_validate(limits)

    def bases(self, name: str = MEMORY) -> dict[str, int]:
        """Return the limit `name` from before the watcher changed it, for each container with a valid note."""
        with suppress(QueryFailedError):
            _, notes = self._read_noted(lambda state, container_id: self._pool.note(state, container_id, name))
            return {container_id: note["base"] for container_id, note in notes.items() if note}
        return {}

    def updated_cpu(self, running: Collection[str]) -> dict[str, int]:
        """Return the CPU limit of each running container's last update, and forget the other containers."""
        with self._lock:
            self._updated_cpu = {
                container_id: limit for container_id, limit in self._updated_cpu.items() if container_id in running
            }
            return dict(self._updated_cpu)

    def install(self, plan: Plan, *, stand_by: bool = False) -> None:
        """Replace the plan. The watcher is started only when it has something to watch, or must `stand_by`."""
        with self._files():
            maximums: Mapping[str, Amounts] = {}  # If the plan cannot be stored, no limit counts as watched.
            try:
                self._store_plan(plan)
                maximums = _written_maximums(plan)
            finally:
                # Other threads read this without the lock, so it must never be empty in between.
                self.maximums = maximums
            self.revertible &= self.maximums.keys()
        if self.maximums or stand_by or any("ranges" in member for member in plan["members"].values()):
            self._watcher.start()
        self._watcher.wake()

    def _store_plan(self, plan: Plan) -> None:
        if self._early_claims:
            self._pool.transact_without_plan(self._store_early_claims)
        self._in_use = True
        self._early_claims = {}
        self._pool.install(plan, self._clock())

    def _store_early_claims(self, state: State) -> None:
        state["claims"] |= self._early_claims
        self._pool.store.save(state)

    def is_watched(self, container: Container, name: str) -> bool:
        """Return whether the watcher would raise this limit again at the moment of need."""
        with self._lock:
            return name in self.maximums.get(container.id, ())

    def close(self) -> None:
        """End the watcher."""
        self._watcher.close()
        with self._lock:
            self._pool.close()

    # Observations.

    def instant_parts(self, read: Mapping[str, Limits]) -> dict[str, InstantPart]:
        """Return the unrecorded instant changes of the containers whose limits were just `read`.

        They have their present values, because the watcher may have moved on since the reading.
        """
        if not (read and self._in_use):
            return {}
        with self._lock:
            state, parts = self._read_noted(
                lambda state, container_id: self._unrecorded(state, container_id, read[container_id]), read
            )
            self._remember_reported(parts)
            order = recording.RecordingOrder(state)
            return {
                container_id: InstantPart(
                    Limits.model_validate(limits), self._waits_s(order, container_id, limits)
                )
                for container_id, limits in parts.items()
                if limits
            }

    def _remember_reported(self, parts: Mapping[str, Amounts]) -> None:
        for container_id, limits in parts.items():
            if MEMORY in limits:
                earlier = [value for value in self._reported.pop(container_id, ()) if value != limits[MEMORY]]
                self._reported[container_id] = [*earlier, limits[MEMORY]][-VALUES_KEPT:]
        self._reported = dict(list(self._reported.items())[-PERMITTED_MAX:])

    def _unrecorded(self, state: State, container_id: str, read: Limits = NO_LIMITS) -> Amounts:
        """Return the limits of a container that the watcher has set, and that Podman does not know yet."""
        unrecorded = {}
        for name, note in state["notes"].get(container_id, {}).items():
            # If the run has ended since it was read, the reading may show any of the watcher's steps.
            last = note["values"][-1] if read.number(name) not in (None, note["base"]) else None
            for limit in (self._pool.limit(container_id, name) or last, read.number(name)):
                if limit and limit in note["values"] and not note["recorded"]:
                    unrecorded[name] = limit
                    break
        return unrecorded

    def _waits_s(self, order: recording.RecordingOrder, container_id: str, limits: Amounts) -> float:
        """Return how much longer these instant limits must stand before they are reported to Podman."""
        if container_id in self.revertible or container_id not in self.maximums:
            return 0.0
        return max(0.0, order.due_at(container_id, limits) - self._clock())

    # Calls that write limits.

    def could_outgrow(self, container: Container, memory: int | None, call_s: float) -> bool:
        """Return whether a container may pass this memory limit during a call that takes up to twice `call_s`.

        From Podman 5.1 on, every call writes the memory limit, even a call that changes another limit. If the
        watcher raises it meanwhile and the container uses that room, the call kills it under cgroup v2.
        """
        if memory is None or not self.is_watched(container, MEMORY):
            return False
        with self._files():
            growth = self._pool.latest()["growth"].get(container.id)
            permitted = self.maximums.get(container.id, {}).get(MEMORY, 0)
            maximum = max(permitted, self._pool.limit(container.id, MEMORY) or 0)
        if growth is None or self._clock() - growth["at"] > max(STEADY_S, call_s):
            return False
        growing_s = 2 * call_s + self._clock() - growth["at"]
        expected_use = growth["used"] + growth["mib_s"] * growing_s
        return memory < min(maximum, expected_use)

    def claim(
        self, container: Container, target: Limits, replaces: Limits = NO_LIMITS, *, automatic: bool = False
    ) -> ClaimResult:
        """Take the capacity for an update. Unless the claim has a refusal, `release` must follow."""
        container_id = container.id
        limits = target.only(ROOMS).numbers
        try:
            with self._lock:
                if not self._in_use:
                    self._early_claims[container_id] = self._new_claim(container_id, limits, {})
                    return ClaimResult(target)
                return self._pool.transact(
                    lambda state: self._claim(state, container_id, target, replaces, automatic=automatic)
                )
        except OSError as error:
            return ClaimResult(target, refusal=Refusal(Reason.STORAGE_ERROR, f"nothing was written: {error}"))

    def _claim(
        self, state: State, container_id: str, target: Limits, replaces: Limits, *, automatic: bool
    ) -> ClaimResult:
        memory = target.memory_limit
        if memory and memory == replaces.memory_limit and memory in self._reported.get(container_id, ()):
            self._note_lost_raise(state, container_id, memory)
        noted = self._tidy_notes(state, container_id)
        instant = self._unrecorded(state, container_id)
        limits = target.only(ROOMS).numbers
        limits = limits | {
            name: resolve(value, limits.get(name), replaces.number(name)) for name, value in instant.items()
        }
        for name, wanted in limits.items():
            lacks = self._lacks(state, container_id, name, wanted, automatic=automatic)
            if lacks and name in instant:
                limits[name] = instant[name]
            elif lacks:
                kind = ROOMS[name]
                text = f"needs {kind.show(lacks)} {kind.lack}: an instant raise has taken it since it was granted"
                return ClaimResult(target, refusal=Refusal(kind.shortage or Reason.OVERLOADED, text))
        state["claims"][container_id] = self._new_claim(container_id, limits, noted)
        if CPU in limits:
            self._updated_cpu[container_id] = limits[CPU]
        if automatic and MEMORY in self.maximums.get(container_id, ()):
            base = self._pool.base(state, container_id)
            if base:
                state["claims"][container_id]["base"] = base
        self._pool.store.save(state)
        if limits.get(MEMORY, math.inf) < (self._pool.limit(container_id, MEMORY) or 0):
            self._watcher.wake()  # A brake must move below the new limit.
        kept = {name for name, value in limits.items() if value != target.number(name)}
        return ClaimResult(
            target.merged(Limits.model_validate(limits)),
            frozenset(instant),
            target.only(target.by_name.keys() - kept),
        )

    def _note_lost_raise(self, state: State, container_id: str, raised_to: int) -> None:
        """Note a new run's limit as the watcher's, if a restart has ended the raise that an update repeats."""
        if MEMORY not in self.maximums.get(container_id, ()):
            return
        limit = self._pool.limit(container_id, MEMORY)
        if limit and limit < raised_to and not self._pool.note(state, container_id, MEMORY):
            note = shared.Note(values=[limit], base=limit, at=self._clock(), recorded=False)
            state["notes"].setdefault(container_id, {})[MEMORY] = note

    def write_cpu_ahead(self, container: Container) -> bool:
        """Raise the CPU limit to that of the container's claim. Returns whether that was done."""
        has_written = False

        def write(state: State) -> None:
            nonlocal has_written
            wanted = state["claims"][container.id]["limits"].get(CPU, 0)
            with suppress(OSError):  # Podman writes it later anyway.
                if wanted > (self._pool.limit(container.id, CPU) or wanted):
                    self._pool.cgroups[container.id].set_limit(CPU, wanted)
                    has_written = True

        self._transact(write)
        return has_written

    def _new_claim(
        self, container_id: str, limits: Amounts, found: Amounts, lasts_s: float = CLAIM_S
    ) -> shared.WriteClaim:
        return shared.WriteClaim(
            container_id=container_id, limits=limits, found=found, until=self._clock() + lasts_s
        )

    def _tidy_notes(self, state: State, container_id: str) -> Amounts:
        """Forget the notes that are no longer valid, and return the present values of the others."""
        notes = state["notes"].get(container_id, {})
        present = {}
        for name, note in list(notes.items()):
            limit = self._pool.limit(container_id, name)
            values = note["values"]
            if limit is None:  # The kernel shows no limit, as between two runs.
                present[name] = values[-1]
            elif limit in values:
                # A call that is under way may write an earlier value again, so those stay valid until it ends.
                earlier = values if is_claimed(state, container_id, self._clock()) else lasting_values(note, limit)
                values[:] = [*(value for value in earlier if value != limit), limit]
                present[name] = limit
            else:
                del notes[name]
        return present

    def _lacks(self, state: State, container_id: str, name: str, wanted: int, *, automatic: bool) -> int:
        """Return how much capacity an update to the limit `wanted` lacks."""
        now = self._clock()
        plan = self._pool.plan
        if container_id not in plan["members"]:
            return 0
        # ResourceManager has checked the raise, so only an instant change since then can stand in its way.
        if state["changed_at"] is None or now - state["changed_at"] > OVERTAKES_S:
            return 0
        # Only a raise needs a budget, which reads every container while the watcher waits.
        if wanted <= (self._pool.limit(container_id, name) or 0):
            return 0
        budget = self._pool.budget(state, name, now)
        grantable = plan["grantable"][name]
        if automatic and name == MEMORY:
            grantable -= plan["kept_for_host"]
        on_node = budget.having({container_id: wanted}).total - max(budget.total, grantable)
        # An owner may overcommit a set of processors, but an automatic update may not.
        in_sets = budget.lacks_in_sets(container_id, wanted) if automatic else 0
        return max(on_node, in_sets)

    def release(self, container_id: str, recorded: Limits = NO_LIMITS, *, ended: bool = True) -> None:
        """End an update's claim. `recorded` has the desired limits that Podman has accepted.

        If the call has not `ended`, it may still take effect, and the claim stays until it is released again.
        """
        with self._lock:
            if self._in_use:
                self._release(container_id, recorded, ended=ended)
            elif ended:
                self._early_claims.pop(container_id, None)

    @contextmanager
    def rewriting(self, container: Container) -> Iterator[Limits | None]:
        """Claim a container's unrecorded limits for a call that writes them once more. An update comes first.

        Yields None if the call must wait, because the container could outgrow its memory limit during it.
        """
        claim_id = f"{container.id} again"
        limits = self._transact(lambda state: self._claim_unrecorded(state, container.id, claim_id))
        in_scope = NO_LIMITS
        try:
            # systemd writes the memory limit whichever limit it is given.
            with self._files():
                memory = limits.get(MEMORY) or self._pool.limit(container.id, MEMORY)
            if limits and self.could_outgrow(container, memory, self._rewriting_s):
                yield None
                return
            claimed = Limits.model_validate(limits)
            began_at = self._clock()
            yield claimed
            in_scope = claimed
            if limits:
                self._rewriting_s = max(SHORTEST_REWRITING_S, self._clock() - began_at)
        finally:
            self._release(claim_id, NO_LIMITS, ended=True, in_scope=in_scope)
            self._rewritten = None

    def _claim_unrecorded(self, state: State, container_id: str, claim_id: str) -> Amounts:
        state["claims"].pop(claim_id, None)  # A turn that has lost the lock may have left it.
        limits = {} if is_claimed(state, container_id, self._clock()) else self._unrecorded(state, container_id)
        if limits:
            found = self._tidy_notes(state, container_id)
            state["claims"][claim_id] = self._new_claim(container_id, limits, found, REWRITING_S)
            self._pool.store.save(state)
            self._rewritten = container_id
        return limits

    def is_rewriting(self, container: Container) -> bool:
        """Return whether such a call is under way. It could end after an update that begins now, and undo it."""
        return self._rewritten == container.id

    def _release(self, claim_id: str, recorded: Limits, *, ended: bool, in_scope: Limits = NO_LIMITS) -> None:
        """Release a claim. `in_scope` has what systemd has accepted. Without the files, the claim just expires."""
        try:
            self._transact(lambda state: self._end_claim(state, claim_id, recorded, in_scope, ended=ended))
        except QueryFailedError as error:
            _log.warning("%s", error)
        self._watcher.wake()

    def _end_claim(self, state: State, claim_id: str, recorded: Limits, in_scope: Limits, *, ended: bool) -> None:
        claim = state["claims"].get(claim_id)
        if claim is None:
            return
        container_id = claim["container_id"]
        for name, note in state["notes"].get(container_id, {}).items():
            newest = note["values"][-1]
            note["recorded"] |= newest == recorded.number(name)
            if given := in_scope.number(name):
                note["in_scope"] = given
            elif "in_scope" in note:  # Podman passes its updates on to systemd.
                note["in_scope"] = recorded.number(name) or note["in_scope"]
            was_set_during_call = newest != claim["found"].get(name)
            if was_set_during_call and newest > (self._pool.limit(container_id, name) or newest):
                # The call has overwritten this raise, so it is written again.
                with suppress(OSError):
                    self._pool.cgroups[container_id].set_limit(name, newest)
        if ended:
            del state["claims"][claim_id]
            self._tidy_notes(state, container_id)
            self._keep_base(state, claim, recorded.memory_limit)
        self._pool.store.save(state)

    def _keep_base(self, state: State, claim: shared.WriteClaim, memory: int | None) -> None:
        """Note an automatic memory raise. It sets no baseline, so a neighbour may be given it at once."""
        if memory and memory > claim.get("base", memory):
            note = shared.Note(values=[memory], base=claim["base"], at=self._clock(), recorded=True)
            state["notes"].setdefault(claim["container_id"], {}).setdefault(MEMORY, note)
