"""Recognising foreign payloads: JSON, a bare number, collectd's `time:value`, and Influx line protocol.

Each becomes records in the shape of Telegraf's JSON, so that one path finds a number in all of them.
"""

import json
import math
import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, Final

from components.metrics_adapter.source import SourceError
from schemas.payload_text import number_of, text_of

PAYLOAD_MAX: Final = 256 * 1024
DEPTH_MAX: Final = 12
PATHS_BYTES_MAX: Final = 8 * 1024 * 1024
"""The memory for the records of one message. Each number repeats the keys above it, so they outgrow the text."""
_NUMBER_BYTES, _RECORD_BYTES = 50, 400
_COLLECTD: Final = re.compile(r"(\d{9,}+\.?\d*+|N):(\S++)", re.IGNORECASE | re.ASCII)
_WORD: Final = r"(?:[^\\,= \n]|\\.)++"
_STRING: Final = r'"(?:[^"\\]++|\\.)*+"'
_VALUE: Final = rf"{_STRING}|[^, \r\n]++"
_WHOLE_LINE: Final = re.compile(rf"[ \t]*+(?:#.*+|(?:\\.|[^ \n])*+(?:\\.|={_STRING}|.)*+)")
"""A comment, or a line with the line ends that the strings of its fields hold."""
_LINE: Final = re.compile(
    rf"[ \t]*+(?!#)(?P<name>(?:[^\\, \n]|\\.)++)(?P<tags>(?:,{_WORD}={_WORD})*+) ++"
    rf"(?P<fields>{_WORD}=(?>{_VALUE})(?:,{_WORD}=(?>{_VALUE}))*+)(?: ++(?P<time>\d++))?[ \r]*+"
)
_TAG: Final = re.compile(rf"({_WORD})=?+((?:{_WORD})?)")
_FIELD: Final = re.compile(rf"({_WORD})=?+({_VALUE}|)")
"""These two split what `_LINE` has checked. They match after any word, so that no search reads a word twice."""
_STAMP_KEYS: Final = ("timestamp", "ts", "time")


@dataclass(frozen=True)
class PayloadRecord:
    """One measurement: its numbers by dotted path."""

    numbers: dict[str, float]
    name: str = ""
    """Telegraf's name of the measurement."""
    tags: dict[str, Any] = field(default_factory=dict)
    stamp_ms: int | None = None

    def find(self, path: str) -> float | None:
        """The number at `path`. Telegraf's `fields.x` may also be written `x`, or `MEASUREMENT.x`."""
        tried = (path, f"fields.{path}", f"fields.{path.removeprefix(f'{self.name}.')}")
        return next((self.numbers[one] for one in tried if one in self.numbers), None)


class _Budget:
    def __init__(self) -> None:
        self._left = PATHS_BYTES_MAX

    def spend(self, size: int) -> None:
        self._left -= size
        if self._left < 0:
            limit = f"the limit of {PATHS_BYTES_MAX >> 20} MiB"
            raise SourceError(f"a message's numbers and their paths pass {limit}; send fewer, or shorten the keys")


def records_in(payload: bytes, topic: str) -> list[PayloadRecord]:
    """The records of a payload, the oldest first. A value without a name has that of its topic's last level.

    Raises SourceError.
    """
    if len(payload) > PAYLOAD_MAX:
        raise SourceError(f"a message is larger than the limit of {PAYLOAD_MAX // 1024} KiB; send smaller batches")
    text = text_of(payload)
    level = topic.rpartition("/")[2]
    if text.startswith(("{", "[")):
        return _json(text)
    if (bare := number_of(text.strip('"'))) is not None:
        return [PayloadRecord({f"fields.{level}": bare})]
    if (values := _COLLECTD.fullmatch(text)) and (numbers := _collectd_numbers(values[2])):
        names = [level] if len(numbers) == 1 else range(len(numbers))
        named = {f"fields.{name}": number for name, number in zip(names, numbers, strict=True)}
        return [PayloadRecord(named, stamp_ms=_stamp_ms(values[1]))]
    if records := [_line(line) for line in map(_LINE.fullmatch, _WHOLE_LINE.findall(text)) if line]:
        return records
    raise SourceError(
        f"{text[:40]!r} on {topic} is neither JSON, a number such as 21.4, collectd's time:value nor line protocol"
    )


def number_in(value: Any) -> float | None:
    """The finite number that a JSON value is or spells; None: there is none."""
    number = _float(value)
    return number if number is not None and math.isfinite(number) else None


def _float(value: Any) -> float | None:
    if isinstance(value, bool) or not isinstance(value, int | float | str):
        return None
    return number_of(str(value))


def _collectd_numbers(values: str) -> list[float]:
    """Empty if one of them is no number. `U` stands for an unknown value."""
    numbers = [math.nan if value.upper() == "U" else number_of(value) for value in values.split(":")]
    return [] if None in numbers else [number for number in numbers if number is not None]


def _json(text: str) -> list[PayloadRecord]:
    """The records of one JSON document or of several in a row. A batch is a record, and so is each member."""
    records, decoder, gap, at = [], json.JSONDecoder(), re.compile(r"\s*"), 0
    budget = _Budget()
    while at < len(text):
        try:
            document, at = decoder.raw_decode(text, at)
        except (ValueError, RecursionError) as error:
            raise SourceError(f"a message is no whole JSON: {error}") from None
        at = gap.match(text, at).end()  # type: ignore[union-attr]  # the pattern matches everywhere
        batch = document.get("metrics") if isinstance(document, dict) else document
        members = [one for one in batch if isinstance(one, dict)] if isinstance(batch, list) else []
        records += [_record(one, budget) for one in (document, *members)]
    return records


def _record(document: Any, budget: _Budget) -> PayloadRecord:
    budget.spend(_RECORD_BYTES)
    numbers = {}
    for path, number in _numbers(document, ()):
        budget.spend(_NUMBER_BYTES + sys.getsizeof(path))
        numbers[path] = number
    if not isinstance(document, dict):
        return PayloadRecord(numbers)
    tags = document.get("tags")
    stamp = next((_stamp_ms(document[key]) for key in _STAMP_KEYS if key in document), None)
    return PayloadRecord(numbers, str(document.get("name") or ""), tags if isinstance(tags, dict) else {}, stamp)


def _numbers(value: Any, path: tuple[str, ...]) -> Iterator[tuple[str, float]]:
    if isinstance(value, dict | list):
        for key, inner in value.items() if isinstance(value, dict) else enumerate(value):
            if len(path) < DEPTH_MAX:
                yield from _numbers(inner, (*path, str(key)[:128]))
    elif (number := math.nan if value is None else _float(value)) is not None:
        yield ".".join(path), number


def plain_paths(record: PayloadRecord) -> list[str]:
    """The paths of a record's measured numbers, as a person would write them."""
    paths = [path for path in record.numbers if path not in _STAMP_KEYS and not path.startswith("tags.")]
    return [path.removeprefix("fields.") for path in paths]


def _line(line: re.Match[str]) -> PayloadRecord:
    fields = {_unescaped(key): _float(value.rstrip("iu")) for key, value in _FIELD.findall(line["fields"])}
    return PayloadRecord(
        {f"fields.{key}": number for key, number in fields.items() if number is not None},
        _unescaped(line["name"]),
        {_unescaped(key): _unescaped(value) for key, value in _TAG.findall(line["tags"])},
        _stamp_ms(line["time"]),
    )


def _unescaped(word: str) -> str:
    return re.sub(r"\\([,= ])", r"\1", word)


def _stamp_ms(value: Any) -> int | None:
    """Epoch ms from an epoch time in s, ms, µs or ns. Its size tells the unit, in the years 1973 to 5138."""
    stamp = number_in(value)
    if stamp is None or not 1e8 <= stamp < 1e20:
        return None
    return round(next(stamp / per_s for per_s in (1, 1e3, 1e6, 1e9) if stamp < 1e11 * per_s) * 1000)
