"""Reading Prometheus' text format, quickly enough for many endpoints.

prometheus_client takes tens of microseconds for a line. So only the lines of the wanted metric are picked out, and
it parses the labels of each series only once.
"""

import re
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Final

from prometheus_client.parser import text_string_to_metric_families

from components.common.settings.sources import METRIC_PATTERN
from components.metrics_adapter.source import SourceError

SERIES_MAX: Final = 10_000
"""The most lines that one metric may have."""
LABELS_LENGTH_MAX: Final = 2048
_PLAIN: Final = re.compile(METRIC_PATTERN)
_ANY_NAME: Final = rf'{METRIC_PATTERN}|"[^"\\\n]{{1,512}}+"'
_TYPE: Final = re.compile(rf"\n# TYPE ({_ANY_NAME}) (\w+)")
_NAME: Final = re.compile(rf"\n({_ANY_NAME})(?:\{{|[ \t]+[-+\dN])")
_QUOTED: Final = re.compile(r'\n\{ *+"([^"\\\n]++)" *+(?:, *+|(?=\}))')
"""A UTF-8 name stands inside the braces. It is moved before them, where all other names are."""
_REST: Final = r'[ \t]*+(\{(?:[^"}\n]++|"(?:[^"\\\n]++|\\.)*+")*+\})?[ \t]*+(\S*+)'
"""The labels and the value, which follow a name. A time stamp or an exemplar may follow them."""
_START_TIME: Final = re.compile(rb"\nprocess_start_time_seconds(?:\{[^}\n]*+\})? ++(\S{1,40})")
_PARTS: Final = ("_bucket", "_sum", "_count")

Labels = tuple[tuple[str, str], ...]
Series = dict[Labels, float]


class Scrape:
    """One answer of a Prometheus endpoint."""

    def __init__(self, body: bytes) -> None:
        self._text = "\n" + body.decode("utf-8-sig", errors="replace")
        if "\n " in self._text:  # the format allows it
            self._text = re.sub(r"\n +", "\n", self._text)
        if "\n{" in self._text:
            self._text = _QUOTED.sub(lambda quoted: f"\n{_written(quoted[1])}{{", self._text)

    def metrics(self) -> dict[str, str]:
        """The type of each metric that has samples, by name."""
        declared = {name.strip('"'): kind for name, kind in _TYPE.findall(self._text)}
        found: dict[str, str] = {}
        for written in dict.fromkeys(_NAME.findall(self._text)):
            name = written.strip('"')
            stem = name.rpartition("_")[0]
            if name.endswith("_bucket") or (
                name.endswith(_PARTS) and declared.get(stem) in ("histogram", "summary")
            ):
                found[stem] = declared.get(stem, "histogram")
            elif not name.endswith("_created"):
                found.setdefault(name, _type_of(name, declared.get(name)))
        return found | {name: kind for name, kind in declared.items() if name not in found and kind != "gauge"}

    def find(self, name: str) -> tuple[str, str] | None:
        """The name and type of the metric that a person means by `name`; None: there is none."""
        stem = name.removesuffix("_bucket")
        if self._has(f"{stem}_bucket"):
            return stem, "histogram"
        if not self._has(name) and self._has(f"{name}_total"):
            return f"{name}_total", "counter"
        for declared in (name, f"{name}_total"):
            if kind := re.search(rf'\n# TYPE "?{re.escape(declared)}"? (\w+)', self._text):
                return declared, _type_of(declared, kind[1])
        return (name, _type_of(name, None)) if self._has(name) else None

    def unit(self, name: str) -> str | None:
        """What `# UNIT` says of a metric."""
        stem = re.escape(name.removesuffix("_total").removesuffix("_sum"))
        unit = re.search(rf'\n# UNIT "?{stem}(?:_total)?"? +(\S{{1,32}})', self._text)
        return unit[1] if unit else None

    def series(self, name: str, wanted: Mapping[str, str]) -> Series:
        """The values of the samples that have this name and these labels. Raises SourceError."""
        lines = re.findall(rf"\n{re.escape(_written(name))}(?=[{{ \t]){_REST}", self._text)
        if len(lines) > SERIES_MAX:
            raise SourceError(f"{name} has more than {SERIES_MAX} series; choose a smaller metric")
        found: Series = {}
        for written, value in lines:
            try:
                found[_labels(written)] = float(value)
            except (ValueError, IndexError):
                line = f"{name}{written[:80]} {value[:80]}"
                raise SourceError(f"this line is not in Prometheus' text format: {line!r}") from None
        return {key: value for key, value in found.items() if wanted.items() <= set(key)} if wanted else found

    def _has(self, name: str) -> bool:
        return re.search(rf"\n{re.escape(_written(name))}[{{ \t]", self._text) is not None


def lines_about(body: bytes, names: Iterable[str]) -> bytes:
    """The part of an answer from the first to the last line with one of these names. Searching it is quicker."""
    stems = [re.sub("_(bucket|total|sum)$", "", name).encode() for name in names]
    first = min(body.find(stem) for stem in stems)
    end = body.find(b"\n", max(body.rfind(stem) for stem in stems))
    return body if first < 0 else body[body.rfind(b"\n", 0, first) + 1 : end if end >= 0 else None]


def start_time(body: bytes) -> bytes | None:
    """The start time of the process that answered, unparsed; None: the answer has none."""
    found = _START_TIME.search(body)
    return found[1] if found else None


def _written(name: str) -> str:
    return name if _PLAIN.fullmatch(name) else f'"{name}"'


def _type_of(name: str, declared: str | None) -> str:
    if declared in ("counter", "gauge", "histogram", "summary"):
        return declared
    return "counter" if name.endswith(("_total", *_PARTS)) else "gauge"


@lru_cache(maxsize=SERIES_MAX)
def _labels(text: str) -> Labels:
    if len(text) > LABELS_LENGTH_MAX:
        raise ValueError
    (family,) = text_string_to_metric_families(f"series{text} 0")
    return tuple(sorted(family.samples[0].labels.items()))
