"""Reads YAML into values that know their file and line, so that an error can point at a mistake."""

import io
import logging
from collections.abc import Callable, Hashable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

import yaml

from components.config.settings import SettingsError
from components.config.settings.file import NO_BREAK_SPACE, read_text

_log = logging.getLogger(__name__)

NESTING_MAX: Final = 128
"""The maximum depth of a document. The parser's time grows with the square of the depth."""
_TOO_DEEP: Final = f"its lists and maps are nested too deeply; at most {NESTING_MAX} levels are allowed"
_STEPS_MAX: Final = 500_000
"""How many maps and values may be visited in one file. Aliases and merge keys (<<) can repeat each of them."""
_PATH_LENGTH_MAX: Final = 200
_WARNING_LENGTH_MAX: Final = 1000
"""Paths and warnings quote the file. An alias can repeat a long text thousands of times, so both are shortened."""
_NULL: Final = "tag:yaml.org,2002:null"
MERGE: Final = "tag:yaml.org,2002:merge"
_LOADER: Final = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
"""PyYAML may be built without libyaml, which is ten times as fast."""

type Tell = Callable[[str], None]
"""A function that reports a warning."""


def to_log(warning: str) -> None:
    """Log a warning."""
    _log.warning("%s", warning)


def _shortened(text: str, length: int) -> str:
    return text if len(text) <= length else f"{text[: length // 2]}…{text[1 - length // 2 :]}"


class ManifestError(SettingsError):
    """A manifest cannot be read. The text names the file, the line, the field, and what is wrong with it."""


type Pair = tuple[yaml.Node, yaml.Node]


@dataclass
class _Reading:
    """The caches for reading one file. With them, a value costs the same however many aliases name it."""

    steps: int = 0
    maps: dict[yaml.Node, tuple[list[Pair], list[yaml.Node]]] = field(default_factory=dict)
    """For each map: its own keys and values, and the values of its merge keys."""
    results: dict[tuple[yaml.Node, Hashable], Any] = field(default_factory=dict)


@dataclass(frozen=True)
class Place:
    """A YAML value that knows its file, line and path, so that an error can point at it."""

    file: Path
    path: str
    node: yaml.Node
    tell: Tell = to_log
    _reading: _Reading = field(default_factory=_Reading, repr=False, compare=False)

    def below(self, step: str, node: yaml.Node) -> Place:
        """Return the place of a value inside this one. `step` continues the path, and is `.KEY` or `[INDEX]`."""
        path = _shortened(f"{self.path}{step}".lstrip("."), _PATH_LENGTH_MAX)
        return Place(self.file, path, node, self.tell, self._reading)

    def once[Result](self, key: Hashable, compute: Callable[[], Result]) -> Result:
        """Call `compute` only once for this value and `key`, however many aliases name it. Returns its result."""
        if (self.node, key) not in self._reading.results:
            self._reading.results[self.node, key] = compute()
        result: Result = self._reading.results[self.node, key]
        return result

    def warn(self, text: str) -> None:
        """Report a mistake that does not stop the reading. Aliases of this value do not repeat the report."""
        short = _shortened(text, _WARNING_LENGTH_MAX)
        self.once(("warning", short), lambda: self.tell(str(self.wrong(short))))

    def wrong(self, text: str) -> ManifestError:
        """Return an error that points at this value."""
        return ManifestError(f"{self.line}: {self.path or 'document'}: {text}")

    @property
    def line(self) -> str:
        """The value's file and line, as FILE:LINE."""
        return f"{self.file}:{self.node.start_mark.line + 1}"

    @property
    def scalar(self) -> str:
        """The scalar as it is written. It is empty for a map or a list."""
        return str(self.node.value) if isinstance(self.node, yaml.ScalarNode) else ""

    @property
    def text(self) -> str:
        """The scalar as it is written. Raises ManifestError if the value is not a scalar, or is empty."""
        if not isinstance(self.node, yaml.ScalarNode) or self.empty:
            raise self.wrong("a text or number is needed")
        return str(self.node.value)

    @property
    def empty(self) -> bool:
        """Whether the value is null or empty."""
        return isinstance(self.node, yaml.ScalarNode) and (self.node.tag == _NULL or not self.node.value)

    @property
    def is_map(self) -> bool:
        """Whether the value is a map."""
        return isinstance(self.node, yaml.MappingNode)

    @property
    def is_list(self) -> bool:
        """Whether the value is a list."""
        return isinstance(self.node, yaml.SequenceNode)

    def entries(self) -> Iterator[tuple[str, Place]]:
        """Yield the keys and values of a map. A key that is written twice comes twice. Raises ManifestError."""
        overridden: set[str] = set()
        for _, pairs in self.maps():
            self._count(len(pairs))
            for name, inner in pairs:
                if name.value not in overridden:
                    yield name.value, self.below(f".{name.value}", inner)
            overridden |= {name.value for name, _ in pairs}

    def value_nodes(self) -> list[yaml.Node]:
        """Return all values of a map, including those of merged maps that it overrides."""
        return [inner for _, pairs in self.maps() for _, inner in pairs]

    def get(self, *keys: str) -> Place | None:
        """Return the value at this path of keys, or None if it is absent or null. Of equal keys, the last counts.

        Raises ManifestError if a value on the way is no map.
        """
        place = self
        for key in keys:
            inner = None if place.empty else place.by_key().get(key)
            if inner is None:
                return None
            place = inner
        return None if place.empty else place

    def by_key(self) -> dict[str, Place]:
        """Return the effective value of each key of a map. Raises ManifestError if this is no map."""
        return self.once("by key", lambda: dict(self.entries()))

    def maps(self) -> Iterator[tuple[yaml.Node, list[Pair]]]:
        """Yield the map with its keys and values, and then each map that `<<` merges in, by falling precedence."""
        waiting = [self.node]
        seen = set()
        while waiting:
            node = waiting.pop()
            if not isinstance(node, yaml.MappingNode):
                raise replace(self, node=node).wrong("a map is needed")
            # Anchors may form a circle.
            if node in seen:
                continue
            seen.add(node)
            if node not in self._reading.maps:
                own: list[Pair] = [
                    (name, inner)
                    for name, inner in node.value
                    if isinstance(name, yaml.ScalarNode) and name.tag != MERGE
                ]
                merges = [inner for name, inner in node.value if name.tag == MERGE]
                self._reading.maps[node] = (own, merges)
            pairs, merges = self._reading.maps[node]
            yield node, pairs
            for merged in reversed(merges):
                maps = merged.value if isinstance(merged, yaml.SequenceNode) else [merged]
                self._count(len(maps) or 1)
                waiting += reversed(maps)

    def _count(self, steps: int) -> None:
        self._reading.steps += steps
        if self._reading.steps > _STEPS_MAX:
            raise self.wrong(
                f"the aliases and merge keys (<<) of this file expand to more than {_STEPS_MAX:,} values; "
                "write each value where it is needed, or split the file"
            )

    def each(self) -> Iterator[Place]:
        """Yield the entries of a list. Raises ManifestError if the value is not a list."""
        if not isinstance(self.node, yaml.SequenceNode):
            raise self.wrong("a list is needed")
        self._count(len(self.node.value))
        for number, inner in enumerate(self.node.value):
            yield self.below(f"[{number}]", inner)


def text_of(file: Path, bytes_max: int) -> str:
    """Read the text of a manifest. Raises ManifestError."""
    try:
        size = file.stat().st_size
        if not file.is_file():
            raise ManifestError(f"{file}: neither a file nor a folder")
        if size > bytes_max:
            raise ManifestError(f"{file}: more than {bytes_max} bytes; split it")
        return read_text(file, bytes_max)
    except (OSError, UnicodeError) as error:
        why = getattr(error, "strerror", None) or error
        raise ManifestError(f"{file}: cannot be read: {why}") from error


def documents(file: Path, bytes_max: int, tell: Tell = to_log) -> list[Place]:
    """Read those documents of a file that are maps. Raises ManifestError for invalid YAML, or too much of it."""
    text = text_of(file, bytes_max)
    for number, line in enumerate(text.split("\n"), 1):
        if line.lstrip(" -").startswith(NO_BREAK_SPACE) or f":{NO_BREAK_SPACE}" in line.partition("#")[0]:
            tell(f"{file}:{number}: a no-break space is no space in YAML; write a plain one")
    try:
        # The text is passed as a stream, because then an error quotes no line, which might hold a secret.
        _check_nesting(file, io.StringIO(text))
        nodes = list(yaml.compose_all(io.StringIO(text), Loader=_LOADER))
    except yaml.YAMLError as error:
        # libyaml looks ahead, and may reach a limit of its own first.
        if "nesting depth" in str(error):
            raise ManifestError(f"{file}: {_TOO_DEEP}") from error
        raise ManifestError(f"{file}: no YAML: {' '.join(str(error).split())}") from error
    reading = _Reading()
    return [Place(file, "", node, tell, reading) for node in nodes if isinstance(node, yaml.MappingNode)]


def _check_nesting(file: Path, stream: io.StringIO) -> None:
    """Refuse deep nesting in advance, because libyaml's composer would overflow the stack instead of raising."""
    depth = 0
    for event in yaml.parse(stream, Loader=_LOADER):
        if isinstance(event, yaml.CollectionStartEvent):
            depth += 1
        elif isinstance(event, yaml.CollectionEndEvent):
            depth -= 1
        if depth > NESTING_MAX and event.start_mark:
            raise ManifestError(f"{file}:{event.start_mark.line + 1}: {_TOO_DEEP}")
