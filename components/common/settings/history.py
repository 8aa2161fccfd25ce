"""The configuration of the history: how long, how large and where."""

import re
from pathlib import Path
from typing import Annotated, Any, Final

from pydantic import BeforeValidator, Field

from components.common.settings.quantities import Section
from schemas.units import read_memory

DAY_S: Final = 86_400.0
_UNITS: Final = {
    word: seconds
    for words, seconds in {
        "us µs usec": 1e-6,
        "ms msec": 0.001,
        "s sec secs second seconds": 1,
        "m min mins minute minutes": 60,
        "h hr hrs hour hours": 3600,
        "d day days": DAY_S,
        "w week weeks": 7 * DAY_S,
        "M month months": 30.4375 * DAY_S,
        "y year years": 365.25 * DAY_S,
    }.items()
    for word in words.split()
}
"""As in systemd.time(7). Only `M` and `m` differ by their case."""
_PART: Final = re.compile(r"(\d{1,18}(?:\.\d{0,18})?|\.\d{1,18})\s*([^\W\d]+)\s*")


def read_period(written: Any) -> float:
    """Seconds of a time such as "7d". Raises ValueError, also for a bare number: 7 could be days or seconds."""
    parts = _PART.findall(written) if isinstance(written, str) and not _PART.sub("", written.strip()) else []
    if parts and all(unit.lower() in _UNITS for _, unit in parts):
        return sum(float(number) * (_UNITS.get(unit) or _UNITS[unit.lower()]) for number, unit in parts)
    raise ValueError('write a time with its unit, such as "7d", "12h" or "30m"')


def _read_keep(written: Any) -> float:
    return 0.0 if str(written).strip().lower() in ("off", "false") else read_period(written)


def doubts_about_keep(written: object) -> tuple[str, ...]:
    """A note on a few minutes that are written as "3m", and may be meant as months."""
    few = re.fullmatch(r"\s*([12]?[0-9])\s*m\s*", str(written))
    return (
        (f'history.keep: {few[1]}m is {few[1]} minutes; write "{few[1]} months" or "{few[1]}min"',) if few else ()
    )


class HistorySettings(Section):
    """What `why`, `history` and the page know of the past."""

    keep: Annotated[float, BeforeValidator(_read_keep), Field(ge=0, le=3650 * DAY_S)] = 7 * DAY_S
    """Seconds; 0: no history is written."""
    max_size: Annotated[int, BeforeValidator(read_memory), Field(ge=1, le=4096, strict=True)] = 64
    """MiB, with the write-ahead log."""
    database: Path | None = None
