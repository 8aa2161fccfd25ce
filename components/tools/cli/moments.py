"""Reads `--since` and `--until` as journalctl does, and the times that journalctl prints.

Without a zone a time is UTC, as all tables show it. The exception is `Dec 28 11:12:13`: no table has that form,
and journalctl prints it in this machine's local time.
"""

import re
import time
from contextlib import suppress
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from components.common.settings.history import read_period

_DAYS: Final = {"yesterday": -1, "today": 0, "tomorrow": 1}
_WEEKDAYS: Final = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_MONTHS: Final = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
_SYSLOG: Final = re.compile(rf"({'|'.join(_MONTHS)}) (\d\d?)(?: (\d.*))?", re.IGNORECASE)
_EPOCH_S: Final = re.compile(r"@\d{1,11}(\.\d+)?|\d{10}(\.\d+)?")
_EPOCH_US: Final = re.compile(r"\d{16}")
_ZONE_NAME: Final = re.compile(r"(.+) ([A-Z][A-Za-z_]+(?:/[\w+-]+)*)")
_YEARS_BETWEEN_LEAP_DAYS: Final = 8
_PERIOD: Final = re.compile(r"\+(?P<ahead>.+)|(?P<left>.+) left|-?(?P<ago>.+?)(?: ago)?", re.IGNORECASE)
_LONE_DIGIT: Final = re.compile(r"(?<![\d.,W])(?=\d(?!\d))")


def read_moment(text: str, now: datetime) -> datetime:
    """The moment that a text means at `now`, which is in UTC. Raises ValueError or OverflowError."""
    text, zone = _without_zone(" ".join(text.split()))
    if text.lower() == "now":
        return now
    if _EPOCH_S.fullmatch(text):
        return datetime.fromtimestamp(float(text.lstrip("@")), UTC)
    if _EPOCH_US.fullmatch(text):  # as in `journalctl -o json`
        return datetime.fromtimestamp(int(text) / 1e6, UTC)
    if period := _PERIOD.fullmatch(text):
        with suppress(ValueError):
            length = timedelta(seconds=read_period(period[str(period.lastgroup)]))
            return now - length if period["ago"] else now + length
    return _dated(text, now, zone)


def _without_zone(text: str) -> tuple[str, tzinfo | None]:
    """Split off a zone's name at the end: UTC, an abbreviation of the local zone, or one such as Europe/Berlin."""
    if text.upper().endswith(" UTC"):
        return text[: -len(" UTC")], UTC
    if not (named := _ZONE_NAME.fullmatch(text)):
        return text, None
    rest, name = named.groups()
    if name in time.tzname:
        return rest, timezone(timedelta(seconds=-(time.timezone if name == time.tzname[0] else time.altzone)))
    try:
        return rest, ZoneInfo(name)
    except (ZoneInfoNotFoundError, OSError):
        return text, None


def _without_year(month: str, day: str, clock: str | None, now: datetime, zone: tzinfo | None) -> datetime:
    """The latest such moment that is at most a day ahead. In January, "Dec 28" is in the previous year."""
    for year in range(now.year + 1, now.year - _YEARS_BETWEEN_LEAP_DAYS - 1, -1):
        with suppress(ValueError):  # February 29 is not in every year
            moment = _iso(f"{year}-{_MONTHS.index(month.lower()) + 1}-{day} {clock or '00:00'}")
            moment = moment.replace(tzinfo=moment.tzinfo or zone).astimezone(moment.tzinfo or zone)
            if moment <= now + timedelta(days=1):
                return moment
    raise ValueError(f"{month} {day} {clock or ''} is no date")


def _dated(text: str, now: datetime, zone: tzinfo | None) -> datetime:
    if syslog := _SYSLOG.fullmatch(text):
        return _without_year(syslog[1], syslog[2], syslog[3], now, zone)
    word, _, rest = text.partition(" ")
    word = word.lower()
    if any(word in (day, day[:3]) for day in _WEEKDAYS):
        moment = _dated(rest, now, zone)
        if not _WEEKDAYS[moment.weekday()].startswith(word):
            raise ValueError(f"{rest} is another day of the week")
        return moment
    today = now.astimezone(zone or UTC).date()
    if word in _DAYS:
        text = f"{today + timedelta(days=_DAYS[word])} {rest}".strip()
    elif re.match(r"\d\d?:", text):
        text = f"{today} {text}"
    moment = _iso(text)
    return moment.replace(tzinfo=moment.tzinfo or zone or UTC)


def _iso(text: str) -> datetime:
    """Read ISO 8601, also without leading zeros, and with a space before an offset such as +03."""
    text = re.sub(r" (?=[+-]\d\d(\d\d)?$)", "", text)
    try:
        return datetime.fromisoformat(text)
    except ValueError:
        return datetime.fromisoformat(_LONE_DIGIT.sub("0", text))
