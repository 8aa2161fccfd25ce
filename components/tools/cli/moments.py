"""Reads `--since` and `--until` as journalctl does. Without a zone a time is UTC, as all tables show it."""

import re
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Final

from components.common.history_settings import read_period

_DAYS: Final = {"yesterday": -1, "today": 0, "tomorrow": 1}
_WEEKDAYS: Final = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_PERIOD: Final = re.compile(r"\+(?P<ahead>.+)|(?P<left>.+) left|-?(?P<ago>.+?)(?: ago)?", re.IGNORECASE)
_LONE_DIGIT: Final = re.compile(r"(?<![\d.,W])(?=\d(?!\d))")


def read_moment(text: str, now: datetime) -> datetime:
    """The moment that a text means at `now`, which is in UTC. Raises ValueError or OverflowError."""
    text = re.sub(r"(?i) UTC$", "", " ".join(text.split()))
    if text.lower() == "now":
        return now
    if re.fullmatch(r"@\d{1,11}(\.\d+)?", text):
        return datetime.fromtimestamp(float(text[1:]), UTC)
    if period := _PERIOD.fullmatch(text):
        with suppress(ValueError):
            length = timedelta(seconds=read_period(period[str(period.lastgroup)]))
            return now - length if period["ago"] else now + length
    return _dated(text, now)


def _dated(text: str, now: datetime) -> datetime:
    word, _, rest = text.partition(" ")
    word = word.lower()
    if any(word in (day, day[:3]) for day in _WEEKDAYS):
        moment = _dated(rest, now)
        if not _WEEKDAYS[moment.weekday()].startswith(word):
            raise ValueError(f"{rest} is another day of the week")
        return moment
    if word in _DAYS:
        text = f"{now.date() + timedelta(days=_DAYS[word])} {rest}".strip()
    elif re.match(r"\d\d?:", text):
        text = f"{now.date()} {text}"
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        moment = datetime.fromisoformat(_LONE_DIGIT.sub("0", text))
    return moment.replace(tzinfo=moment.tzinfo or UTC)
