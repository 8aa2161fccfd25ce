"""YAML values that know their file and line, read as strictly or loosely as Pullpiri reads them."""

import logging
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

import yaml

from components.common.settings import SettingsError
from components.common.settings_file import NO_BREAK_SPACE, read_text
from schemas.limits import SETTINGS
from schemas.message import letters, nearest

_log = logging.getLogger(__name__)

FILE_BYTES_MAX: Final = 64 * 1024
"""A model has a few hundred bytes. Parsing a megabyte of YAML takes seconds, and would delay the start."""
_NULL: Final = "tag:yaml.org,2002:null"
MERGE: Final = "tag:yaml.org,2002:merge"
_NO_TEXT: Final = re.compile(r"true|True|TRUE|false|False|FALSE|[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d+)?")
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


class ModelError(SettingsError):
    """A model cannot be read; the text names the file, the line, the field, and what is wrong with it."""


@dataclass(frozen=True)
class Place:
    """A YAML value that knows its file, line and path, so that an error can point at it."""

    file: Path
    path: str
    node: yaml.Node
    tell: Tell = to_log

    def warn(self, text: str) -> None:
        """Tell something about this value that does not stop the start."""
        self.tell(str(self.wrong(text)))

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

    def entries(self) -> Iterator[tuple[str, "Place"]]:
        """The keys and values of a map; a key that stands twice comes twice. Raises ModelError if it is no map."""
        overridden: set[str] = set()
        for pairs in self._maps():
            for name, inner in pairs:
                if name.value not in overridden:
                    yield name.value, replace(self, path=f"{self.path}.{name.value}", node=inner)
            overridden |= {name.value for name, _ in pairs}

    def value_nodes(self) -> list[yaml.Node]:
        """All values of a map, also those that it overrides in a merged one."""
        return [inner for pairs in self._maps() for _, inner in pairs]

    def find(self, key: str) -> "Place | None":
        """The value of a key; None: it is absent. A near miss is told, and read if only its case differs.

        Raises ModelError if this is not a map, or has the key twice.
        """
        if self.empty:
            return None
        path = f"{self.path}.{key}" if self.path else key
        for merges, pairs in enumerate(self._maps()):
            found = [(name, inner) for name, inner in pairs if letters(name.value) == key]
            if len(found) > 1:
                raise replace(self, path=path, node=found[1][1]).wrong("stands here for the second time")
            for name, _ in found or pairs:
                if name.value != key and name.value not in _NEIGHBOURS and _resembles(name.value, key):
                    fate = "only piriscale reads it" if found else "it is ignored"
                    replace(self, path=path, node=name).warn(
                        f"Pullpiri knows no {name.value!r}, so {fate}; write {key}"
                    )
            if found:
                if merges:
                    self._warn_of_merge(key)
                place = replace(self, path=path, node=found[0][1])
                return None if place.empty else place
        return None

    def _warn_of_merge(self, key: str) -> None:
        if self.path.endswith(("limits", "requests")):
            return  # `_check_texts` tells of these
        required = key in ("kind", "metadata", "name", "spec", "containers")
        fate = "drops the whole model" if required else f"does not see {key}"
        self.warn(f"Pullpiri does not apply merge keys (<<), so it {fate}; write {key} here")

    def _maps(self) -> Iterator[list[tuple[yaml.Node, yaml.Node]]]:
        """The keys and values of this map, then those of each map that `<<` merges in, by falling precedence."""
        waiting, seen = [self.node], set()
        while waiting:
            node = waiting.pop()
            if not isinstance(node, yaml.MappingNode):
                raise replace(self, node=node).wrong("a map is needed")
            if node in seen:  # anchors may form a circle
                continue
            seen.add(node)
            yield [pair for pair in node.value if isinstance(pair[0], yaml.ScalarNode) and pair[0].tag != MERGE]
            for merged in (inner for name, inner in reversed(node.value) if name.tag == MERGE):
                waiting += reversed(merged.value) if isinstance(merged, yaml.SequenceNode) else [merged]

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
            yield replace(self, path=f"{self.path}[{number}]", node=inner)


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
        nodes = list(yaml.compose_all(text, Loader=yaml.SafeLoader))
    except (yaml.YAMLError, RecursionError) as error:
        raise ModelError(f"{file}: no YAML: {' '.join(str(error).split())}") from error
    return (Place(file, "", node, tell) for node in nodes if isinstance(node, yaml.MappingNode))
