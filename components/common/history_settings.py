"""The configuration of the history: how long, how large and where."""

from pathlib import Path
from typing import Annotated, Any, Final

from pydantic import BeforeValidator, Field

from components.common.quantities import Section
from schemas.units import parse_duration, read_memory

DAY_S: Final = 86_400.0


def read_period(written: Any) -> float:
    """Seconds of a time such as "7d". Raises ValueError, also for a bare number: 7 could be days or seconds."""
    try:
        if isinstance(written, str) and written.strip()[-1:].isalpha():
            return parse_duration(written)
    except ValueError:
        pass
    raise ValueError('write a time with its unit, such as "7d", "12h" or "30m"')


def _read_keep(written: Any) -> float:
    return 0.0 if written == "off" else read_period(written)


class HistorySettings(Section):
    """What `why`, `history` and the page know of the past."""

    keep: Annotated[float, BeforeValidator(_read_keep), Field(ge=0, le=3650 * DAY_S)] = 7 * DAY_S
    """Seconds; 0: no history is written."""
    max_size: Annotated[int, BeforeValidator(read_memory), Field(ge=1, le=4096, strict=True)] = 64
    """MiB, with the write-ahead log."""
    database: Path | None = None
