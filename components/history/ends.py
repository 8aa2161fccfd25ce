"""Defines the failed ends in the history, with their likely causes. `history`, `why` and the page show these."""

from enum import StrEnum
from signal import Signals
from typing import Any, Final, Self

from components.views.findings.heaps import HeapCrash, heap_crash
from components.views.words.other_limits import ENDED_WITH_FULL_SHM
from schemas.limits import MEMORY
from schemas.messages.events import FailedEnd

_BY_SIGNAL: Final = {128 + signal.value: signal.name for signal in Signals}
"""The exit codes of a process that a signal has ended."""


def describe_lost_raise(limit: int) -> str:
    """Say why a checkpoint cannot be restored if it holds more than `limit` MiB."""
    return (
        f"Podman has not stored the raise, and restores it with {MEMORY.words(limit)}; "
        "the kernel kills a restore that does not fit"
    )


class EndCause(StrEnum):
    """These are the likely causes of a failed end. If several apply, the earlier one wins."""

    OOM_KILL = "OOM_KILL"
    RESTORE_TOO_LARGE = "RESTORE_TOO_LARGE"
    """A checkpoint was made during a peak, and its restore got a lower memory limit."""
    RESTORE = "RESTORE"
    """The restore of a checkpoint has failed, and no peak is known that explains it."""
    FULL_SHM = "FULL_SHM"
    HEAP = "HEAP"
    HEAP_OR_ERROR = "HEAP_OR_ERROR"
    """Its language runtime has this exit code for a full heap, but also for any other uncaught error."""
    SIGNAL = "SIGNAL"
    ERROR = "ERROR"


class RecordedEnd(FailedEnd):
    """The history stores each failed end with its node."""

    node: str
    checkpointed_memory: int | None = None
    """The height of the peak that a failed restore could not hold, in MiB."""

    @classmethod
    def of_stored(cls, at_ms: int, body: str) -> Self:
        """Read an entry of the history. Raises ValueError."""
        # If the clock was set, only the time of the entry was corrected, and not that in its body.
        return cls.model_validate_json(body).model_copy(update={"at": at_ms})

    @property
    def heap_crash(self) -> HeapCrash | None:
        """Return how a full heap would explain it, or None if its runtime has other exit codes for that."""
        limit = self.memory_limit or 0
        return heap_crash(self.workload_id, self.heap, self.exit_code, limit, was_raised=bool(self.was_raised))

    @property
    def cause(self) -> EndCause:
        """Return its likely cause."""
        if self.oom_killed:
            return EndCause.OOM_KILL
        if self.failed_restore:
            return EndCause.RESTORE_TOO_LARGE if self.checkpointed_memory else EndCause.RESTORE
        if self.full_shm:
            return EndCause.FULL_SHM
        if crash := self.heap_crash:
            return EndCause.HEAP if crash.is_likely else EndCause.HEAP_OR_ERROR
        return EndCause.SIGNAL if self.exit_code in _BY_SIGNAL else EndCause.ERROR

    @property
    def cause_in_words(self) -> str:
        """Return its likely cause, for people."""
        match self.cause:
            case EndCause.OOM_KILL:
                return "the kernel killed it for lack of memory"
            case EndCause.RESTORE_TOO_LARGE:
                return (
                    f"it used up to {MEMORY.words(self.checkpointed_memory or 0)} before its checkpoint, "
                    f"but {describe_lost_raise(self.memory_limit or 0)}"
                )
            case EndCause.RESTORE if self.memory_limit:
                return f"it may have needed more than the {MEMORY.words(self.memory_limit)} that a restore gets"
            case EndCause.RESTORE:
                return "Podman's event does not say why"
            case EndCause.FULL_SHM:
                return ENDED_WITH_FULL_SHM
            case EndCause.HEAP | EndCause.HEAP_OR_ERROR if crash := self.heap_crash:
                return crash.cause
            case EndCause.SIGNAL:
                return f"the signal {_BY_SIGNAL[self.exit_code]} ended it"
        return "the program chose that code, probably for an error of its own"

    @property
    def text(self) -> str:
        """Say what happened, in words."""
        what = self.failure if self.failed_restore else f"ended with exit code {self.exit_code}"
        return f"{what}; {self.cause_in_words}"

    @property
    def failure(self) -> str:
        """Say how it has failed, without the cause."""
        if self.failed_restore:
            return "could not be restored from its checkpoint"
        return f"crashed with exit code {self.exit_code}"

    def document(self) -> dict[str, Any]:
        """Return it as JSON for scripts."""
        return self.model_dump(mode="json", exclude_none=True, exclude={"deployment"}) | {"cause": self.cause}
