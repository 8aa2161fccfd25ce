"""Runs checks at the same time, each with a deadline. A check that hangs or breaks is a finding, too."""

import logging
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Final

_log = logging.getLogger(__name__)

WITHIN_S: Final = 20.0
"""How long a check may take."""


class Level(StrEnum):
    """How good it is."""

    OK = "ok"
    NOTE = "note"
    """Works, but less than it could, or is not needed now."""
    WRONG = "wrong"


@dataclass(frozen=True)
class Finding:
    """What was found, and in one line how to mend it."""

    level: Level
    text: str
    remedy: str = ""
    area: str = ""
    """What was looked at; `run_all` fills it in."""


def ok(text: str) -> Finding:
    """It works."""
    return Finding(Level.OK, text)


def note(text: str, remedy: str = "") -> Finding:
    """It works less than it could."""
    return Finding(Level.NOTE, text, remedy)


def wrong(text: str, remedy: str) -> Finding:
    """It does not work."""
    return Finding(Level.WRONG, text, remedy)


@dataclass
class Check:
    """One thing to look at, in a thread of its own, which is left alone when it hangs."""

    area: str
    find: Callable[[], Iterable[Finding]]
    remedy: str
    """What to do when it does not come back."""
    findings: list[Finding] | None = field(default=None, init=False)

    def run(self) -> None:
        """Check, and keep what was found."""
        try:
            self.findings = list(self.find())
        except Exception as error:  # noqa: BLE001 - whatever breaks one check, the others are still to be told
            _log.exception("the check of %s failed", self.area)
            text = f"could not be looked at: {type(error).__name__}: {error}"
            self.findings = [wrong(text, "please report this with the output of piriscale doctor --json")]


def run_all(checks: Sequence[Check], within_s: float = WITHIN_S) -> list[Finding]:
    """What was found, in the order of the checks. Returns after `within_s` at the latest."""
    threads = [threading.Thread(target=check.run, name=check.area, daemon=True) for check in checks]
    until = time.monotonic() + within_s
    for thread in threads:
        thread.start()
    found: list[Finding] = []
    for check, thread in zip(checks, threads, strict=True):
        thread.join(max(0.0, until - time.monotonic()))
        late = [wrong(f"no answer within {within_s:g} s", check.remedy)]
        found += [replace(one, area=check.area) for one in (late if check.findings is None else check.findings)]
    return found
