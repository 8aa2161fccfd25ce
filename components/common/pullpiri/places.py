"""YAML values that know their file and line, read as strictly or loosely as Pullpiri reads them."""

import io
import logging
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

import yaml

from components.common.settings import SettingsError
from components.common.settings.file import NO_BREAK_SPACE, read_text
from schemas.limits import SETTINGS
from schemas.message import letters, nearest

_log = logging.getLogger(__name__)

FILE_BYTES_MAX: Final = 64 * 1024
"""A model has a few hundred bytes. Parsing a megabyte of YAML takes seconds, and would delay the start."""
_STEPS_MAX: Final = 500_000
"""How many maps and values may be visited in one file. A file without merge keys needs less than a fifth of this.

With merge keys (<<), each of thousands of containers can take in thousands of values.
"""
_PATH_LENGTH_MAX: Final = 200
_WARNING_LENGTH_MAX: Final = 1000
"""Paths and warnings quote the file. An alias can repeat a long text thousands of times, so both are shortened."""
_NULL: Final = "tag:yaml.org,2002:null"
MERGE: Final = "tag:yaml.org,2002:merge"
_NO_TEXT: Final = re.compile(r"true|True|TRUE|false|False|FALSE|[-+]?(\d+(\.\d*)?|\.\d+)([eE][-+]?\d+)?")
"""Without quotes these are switches and numbers to Pullpiri. It reads YAML 1.2, where `no` and `off` are texts."""
_NEIGHBOURS: Final = frozenset({"namespace", "initContainers", "gpu"})
"""Keys that resemble one of ours, and are right."""

Tell = Callable[[str], None]
"""Takes a warning."""


def to_log(warning: str) -> None:
    """Log a warning."""
    _log.warning("%s", warning)


def _resembles(written: str, key: str) -> bool:
    """A resource is also meant by the start of its name, or by a longer one: `mem`, `cpu_limit`."""
    word, resource = letters(written), any(key == setting.key for setting in SETTINGS.values())
    partly = len(word) >= len("cpu") and (key.startswith(word) or word.startswith(key) or word.endswith(key))
    return bool(nearest(written, [key])) or (resource and partly)


def _shortened(text: str, length: int) -> str:
    return text if len(text) <= length else f"{text[: length // 2]}…{text[1 - length // 2 :]}"


class ModelError(SettingsError):
    """A model cannot be read; the text names the file, the line, the field, and what is wrong with it."""


_Pair = tuple[yaml.Node, yaml.Node]


@dataclass
class _Reading:
    """What is remembered while one file is read, so that a value costs the same however many aliases name it."""

    steps: int = 0
    maps: dict[yaml.Node, tuple[list[_Pair], list[yaml.Node]]] = field(default_factory=dict)
    """For each map: its own keys and values, and the values of its merge keys."""
    found: dict[tuple[yaml.Node, str], list[_Pair]] = field(default_factory=dict)
    """For each map and each key that was looked up in it: the pairs that have this key."""
    warned: set[tuple[yaml.Node, str]] = field(default_factory=set)
    checked: set[yaml.Node] = field(default_factory=set)


@dataclass(frozen=True)
class Place:
    """A YAML value that knows its file, line and path, so that an error can point at it."""

    file: Path
    path: str
    node: yaml.Node
    tell: Tell = to_log
    _reading: _Reading = field(default_factory=_Reading, repr=False, compare=False)

    def below(self, step: str, node: yaml.Node) -> "Place":
        """The place of a value inside this one. `step` continues the path, and is `.KEY` or `[INDEX]`."""
        path = _shortened(f"{self.path}{step}".lstrip("."), _PATH_LENGTH_MAX)
        return Place(self.file, path, node, self.tell, self._reading)

    def warn(self, text: str) -> None:
        """Report something about this value that does not stop the start. Its aliases do not repeat the report."""
        warning = (self.node, _shortened(text, _WARNING_LENGTH_MAX))
        if warning not in self._reading.warned:
            self._reading.warned.add(warning)
            self.tell(str(self.wrong(warning[1])))

    def wrong(self, text: str) -> ModelError:
        """An error that points at this value."""
        return ModelError(f"{self.line}: {self.path or 'document'}: {text}")

    @property
    def line(self) -> str:
        """File and line."""
        return f"{self.file}:{self.node.start_mark.line + 1}"

    @property
    def scalar(self) -> str:
        """A scalar as it is written; empty for a map or a list."""
        return str(self.node.value) if isinstance(self.node, yaml.ScalarNode) else ""

    @property
    def text(self) -> str:
        """A scalar as it is written. Raises ModelError when the value is not a scalar, or is empty."""
        if not isinstance(self.node, yaml.ScalarNode) or self.empty:
            raise self.wrong("a text or number is needed")
        return str(self.node.value)

    @property
    def empty(self) -> bool:
        """Whether the value is null or empty."""
        return isinstance(self.node, yaml.ScalarNode) and (self.node.tag == _NULL or not self.node.value)

    def warn_if_unquoted(self) -> None:
        """Tell of a number or switch where Pullpiri takes only a text."""
        node = self.node
        if isinstance(node, yaml.ScalarNode) and not node.style and _NO_TEXT.fullmatch(node.value):
            self.warn(f'without quotes this is no text, so Pullpiri drops the whole model; write "{node.value}"')

    def check_texts(self) -> None:
        """Report what Pullpiri cannot read as a map of text to text. Raises ModelError if this is no map."""
        if self.node in self._reading.checked:
            return
        self._reading.checked.add(self.node)
        for _, value in self.entries():
            value.warn_if_unquoted()
        if any(name.tag == MERGE for name, _ in self.node.value):
            self.warn(
                "Pullpiri does not apply merge keys (<<), so it drops the whole model; write the values here"
            )

    def entries(self) -> Iterator[tuple[str, "Place"]]:
        """The keys and values of a map; a key that stands twice comes twice. Raises ModelError if it is no map."""
        overridden: set[str] = set()
        for _, pairs in self._maps():
            self._count(len(pairs))
            for name, inner in pairs:
                if name.value not in overridden:
                    yield name.value, self.below(f".{name.value}", inner)
            overridden |= {name.value for name, _ in pairs}

    def value_nodes(self) -> list[yaml.Node]:
        """All values of a map, also those that it overrides in a merged one."""
        return [inner for _, pairs in self._maps() for _, inner in pairs]

    def find(self, key: str) -> "Place | None":
        """The value of a key; None: it is absent. A near miss is told, and read if only its case differs.

        Raises ModelError if this is not a map, or has the key twice.
        """
        if self.empty:
            return None
        for node, pairs in self._maps():
            if (node, key) not in self._reading.found:
                self._reading.found[node, key] = self._with_key(pairs, key)
            if found := self._reading.found[node, key]:
                if node is not self.node:
                    self._warn_of_merge(key)
                place = self.below(f".{key}", found[0][1])
                return None if place.empty else place
        return None

    def _with_key(self, pairs: list[_Pair], key: str) -> list[_Pair]:
        found = [(name, inner) for name, inner in pairs if letters(name.value) == key]
        if len(found) > 1:
            raise self.below(f".{key}", found[1][1]).wrong("stands here for the second time")
        for name, _ in found or pairs:
            if name.value != key and name.value not in _NEIGHBOURS and _resembles(name.value, key):
                fate = "only piriscale reads it" if found else "it is ignored"
                self.below(f".{key}", name).warn(f"Pullpiri knows no {name.value!r}, so {fate}; write {key}")
        return found

    def _warn_of_merge(self, key: str) -> None:
        if self.path.endswith(("limits", "requests")):
            return  # `check_texts` tells of these
        required = key in ("kind", "metadata", "name", "spec", "containers")
        fate = "drops the whole model" if required else f"does not see {key}"
        self.warn(f"Pullpiri does not apply merge keys (<<), so it {fate}; write {key} here")

    def _maps(self) -> Iterator[tuple[yaml.Node, list[_Pair]]]:
        """The map with its keys and values, then each map that `<<` merges in, by falling precedence."""
        waiting, seen = [self.node], set()
        while waiting:
            node = waiting.pop()
            if not isinstance(node, yaml.MappingNode):
                raise replace(self, node=node).wrong("a map is needed")
            if node in seen:  # anchors may form a circle
                continue
            seen.add(node)
            if node not in self._reading.maps:
                own = [
                    pair for pair in node.value if isinstance(pair[0], yaml.ScalarNode) and pair[0].tag != MERGE
                ]
                self._reading.maps[node] = own, [inner for name, inner in node.value if name.tag == MERGE]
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
                f"the merge keys (<<) of this file expand to more than {_STEPS_MAX:,} values; Pullpiri does not "
                "apply merge keys, so write each value where it is needed"
            )

    def need(self, key: str) -> "Place":
        """The value of a key. Raises ModelError if it is absent."""
        found = self.find(key)
        if found is None:
            raise self.wrong(f"{key} is missing")
        return found

    def each(self) -> Iterator["Place"]:
        """The entries of a list. Raises ModelError when the value is not a list."""
        if not isinstance(self.node, yaml.SequenceNode):
            raise self.wrong("a list is needed")
        for number, inner in enumerate(self.node.value):
            yield self.below(f"[{number}]", inner)


def documents(file: Path, tell: Tell = to_log) -> Iterator[Place]:
    """The maps among the documents of a file. Raises ModelError for invalid YAML, or more than 64 KiB."""
    try:
        size = file.stat().st_size
        if not file.is_file():
            raise ModelError(f"{file}: neither a file nor a folder")
        if size > FILE_BYTES_MAX:
            raise ModelError(f"{file}: more than {FILE_BYTES_MAX} bytes; this is no model")
        text = read_text(file, FILE_BYTES_MAX)
    except (OSError, UnicodeError) as error:
        raise ModelError(f"{file}: cannot be read: {error}") from error
    for number, line in enumerate(text.split("\n"), 1):
        if line.lstrip(" -").startswith(NO_BREAK_SPACE) or f":{NO_BREAK_SPACE}" in line.partition("#")[0]:
            tell(f"{file}:{number}: a no-break space is no space in YAML; write a plain one")
    try:
        # The error for a stream quotes no line, which might have a secret.
        nodes = list(yaml.compose_all(io.StringIO(text), Loader=yaml.SafeLoader))
    except RecursionError as error:
        raise ModelError(f"{file}: no YAML that can be read: its lists and maps are nested too deeply") from error
    except yaml.YAMLError as error:
        raise ModelError(f"{file}: no YAML: {' '.join(str(error).split())}") from error
    reading = _Reading()
    return (Place(file, "", node, tell, reading) for node in nodes if isinstance(node, yaml.MappingNode))
