"""The agent's access to the pool that it shares with its watcher. All of it blocks."""

import logging
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Final, NamedTuple

from components.common.component import Refusal
from components.node_agent.permit.supervisor import WatcherHandle
from components.node_agent.runtime import NO_LIMITS, Container, QueryFailedError
from components.node_agent.watcher.plan import Amounts, Member, Plan
from components.node_agent.watcher.pool import Pool
from schemas.enums import Reason
from schemas.limits import ROOMS, Limits

_log = logging.getLogger(__name__)

CLAIM_S: Final = 120.0
"""A claim ends after this long if its update never does, as when the agent dies in it."""
STEADY_S: Final = 0.5
"""Memory is steady if it has not grown for this long, or for as long as the last Podman call took, if longer."""
POLL_S: Final = 0.05


class Claim(NamedTuple):
    """What an update may write, given the instant changes of its container."""

    target: Limits
    """The update's target, with the instant values that it must not undo."""
    unrecorded: frozenset[str] = frozenset()
    """The limits that Podman must be told of, even if they are in force."""
    recorded: Limits = NO_LIMITS
    """The part of the update's own target that it may write."""
    refusal: Refusal | None = None


class SharedPool:
    """Thread-safe. Its methods raise QueryFailedError if the shared files cannot be used."""

    def __init__(
        self,
        pool: Pool,
        watcher: WatcherHandle,
        clock: Callable[[], float],
        *,
        in_use: bool,
        sleep: Callable[[float], None] = time.sleep,
    ) -> None:
        """Unless the files are `in_use` from an earlier agent, they are not touched before the first permit."""
        self._pool, self._watcher, self._clock, self._in_use = pool, watcher, clock, in_use
        self._sleep = sleep
        self._lock = threading.Lock()
        self._watched: dict[str, frozenset[str]] = {}
        self._expires_at = 0.0
        self._early_claims: dict[str, tuple[Amounts, float]] = {}
        """The limits and the end of each claim from before the files were in use, by container id."""

    @contextmanager
    def _shared(self) -> Iterator[Pool]:
        try:
            with self._lock:
                yield self._pool
        except OSError as error:
            raise QueryFailedError(
                f"the agent cannot use the files that it shares with its watcher: {error}"
            ) from error

    def members(self) -> Mapping[str, Member]:
        """The members of the plan in force, which may be from an earlier agent."""
        with self._lock, suppress(OSError):  # a plan that cannot be read is about to be replaced
            self._pool.refresh()
        return self._pool.plan["members"]

    def install(self, plan: Plan) -> None:
        """Replace the watcher's plan. When this returns, the watcher no longer acts on the earlier one."""
        self._watched = {}
        with self._shared() as pool:
            for key, (limits, until) in self._early_claims.items():
                pool.claim(key, limits, self._clock(), until)
            self._early_claims.clear()
            if plan != pool.plan:
                pool.install(plan, self._clock())
            self._in_use = True
        self._watched = {key: frozenset(member["most"]) for key, member in plan["members"].items()}

    def permit_until(self, expires_at: float) -> None:
        """Let the watcher act on the plan until this time. It is started only when it has something to watch."""
        self._expires_at = expires_at
        if any(self._watched.values()):
            self._watcher.permit_until(expires_at)

    def is_watched(self, container: Container, name: str) -> bool:
        """Whether the watcher would raise this limit again at the moment of need."""
        return name in self._watched.get(container.id, ()) and self._clock() < self._expires_at

    def instant_parts(self, read: Mapping[str, Limits]) -> dict[str, Limits]:
        """Of the limits that were just read, those that the watcher has written and Podman was not told of."""
        if not (read and self._in_use):
            return {}
        with self._shared() as pool:
            noted = pool.unrecorded()
        parts = {
            key: read[key].only([name for name, values in noted[key].items() if read[key].number(name) in values])
            for key in noted.keys() & read.keys()
        }
        return {key: part for key, part in parts.items() if not part.empty}

    def await_steady_memory(self, container: Container, target: Limits, *, call_s: float, until: float) -> None:
        """Hold an update back while the container's memory grows, at most until this time.

        From Podman 5.1 on, every call writes the memory limit, even a call that changes another limit. If the
        watcher raises it meanwhile and the container uses that room, the call kills it under cgroup v2.
        An update that gives more memory is needed at once, and does not wait.
        """
        while self._in_use and self._clock() < until:
            since = self._clock() - max(STEADY_S, call_s)
            with self._shared() as pool:
                if not pool.may_outgrow(container.id, target.memory_limit, since=since):
                    return
            self._sleep(POLL_S)

    def claim(self, container: Container, target: Limits, *, is_reconcile: bool = False) -> Claim:
        """Take the capacity for an update. Unless the claim has a refusal, `release` must follow."""
        now, limits = self._clock(), target.only(ROOMS).numbers
        try:
            with self._lock:
                if not self._in_use:
                    self._early_claims[container.id] = (limits, now + CLAIM_S)
                    return Claim(target)
                found = self._pool.claim(container.id, limits, now, now + CLAIM_S, is_reconcile=is_reconcile)
        except OSError as error:
            return Claim(target, refusal=Refusal(Reason.STORAGE_ERROR, f"nothing was written: {error}"))
        for name, amount in found.lacks.items():
            kind = ROOMS[name]
            text = f"needs {kind.show(amount)} {kind.lack}: an instant raise has taken it since it was granted"
            return Claim(target, refusal=Refusal(kind.shortage or Reason.OVERLOADED, text))
        recorded = target.only(target.by_name.keys() - found.kept.keys())
        return Claim(target.merged(Limits.model_validate(found.kept)), found.unrecorded, recorded)

    def release(self, container: Container, recorded: Limits = NO_LIMITS, *, ended: bool = True) -> None:
        """See `Pool.release`. If this fails, the claim expires, and the change is recorded once more."""
        try:
            with self._shared() as pool:
                if self._in_use:
                    pool.release(container.id, recorded.only(ROOMS).numbers, ended=ended)
                elif ended:
                    self._early_claims.pop(container.id, None)
        except QueryFailedError as error:
            _log.warning("%s", error)
        self._watcher.wake()

    def close(self) -> None:
        """End the watcher."""
        self._watcher.close()
        with self._lock:
            self._pool.close()
