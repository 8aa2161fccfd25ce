"""Pullpiri's models: which containers they make, what limits these begin with, and their labels."""

import logging
import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

import yaml

from components.common.label_scope import combine, scope_to_member
from components.common.labels import own_policy
from components.common.settings import SettingsError
from components.common.settings_file import NO_BREAK_SPACE, read_text
from schemas.kinds import Setting
from schemas.labels import OwnPolicy
from schemas.limits import SETTINGS, Limits
from schemas.message import NAME_LENGTH_MAX, is_name, letters, nearest
from schemas.wording import shown

_log = logging.getLogger(__name__)

KINDS: Final = ("Model", "Pod")
"""Documents of other kinds (Scenario, Package, Policy, ...) describe no containers."""

ENDINGS: Final = (".yaml", ".yml")

_UNDERSTOOD: Final = {"cpu": re.compile(r"\d+(\.\d+)?"), "memory": re.compile(r"\d+(Ki|Mi|Gi|K|M|G)?")}
"""The formats that Pullpiri's own agent can read. It ignores other values, and sets no limit for them."""
FILE_BYTES_MAX: Final = 64 * 1024
"""A model has a few hundred bytes. Parsing a megabyte of YAML takes seconds, and would delay the start."""
_NULL: Final = "tag:yaml.org,2002:null"
_MERGE: Final = "tag:yaml.org,2002:merge"
_NO_TEXT: Final = re.compile(r"true|True|TRUE|false|False|FALSE|[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d+)?")
"""Without quotes these are switches and numbers to Pullpiri. It reads YAML 1.2, where `no` and `off` are texts."""
_NO_LABELS: Final = OwnPolicy(from_model=True)
_NEIGHBOURS: Final = frozenset({"namespace", "initContainers", "gpu"})
"""Keys that resemble one of ours, and are right."""

Tell = Callable[[str], None]
"""Takes a warning."""


def _to_log(warning: str) -> None:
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
    tell: Tell = _to_log

    def warn(self, text: str) -> None:
        """Tell something about this value that does not stop the start."""
        self.tell(str(self.wrong(text)))

    def wrong(self, text: str) -> ModelError:
        """An error that points at this value."""
        return ModelError(f"{self.file}:{self.node.start_mark.line + 1}: {self.path or 'document'}: {text}")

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
            yield [pair for pair in node.value if isinstance(pair[0], yaml.ScalarNode) and pair[0].tag != _MERGE]
            for merged in (inner for name, inner in reversed(node.value) if name.tag == _MERGE):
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


def documents(file: Path, tell: Tell = _to_log) -> Iterator[Place]:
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


@dataclass(frozen=True)
class Described:
    """One container as its model describes it."""

    workload: str
    """The name Pullpiri gives it: {model}_{container}."""
    limits: Limits
    """The container's initial limits."""
    requests: Limits
    """What the container needs at least."""
    place: str
    """File and line."""
    model: str = ""
    labels: OwnPolicy = _NO_LABELS
    """What the model's labels and annotations say about it."""


def read_models(paths: Iterable[Path], tell: Tell = _to_log) -> dict[str, Described]:
    """Every container that the models in these files and folders make, by name. Folders are read recursively.

    Raises ModelError naming file, line and field; also when two models describe one container differently.
    """
    found: dict[str, Described] = {}
    for path in paths:
        models = [one for file in _files(path) for one in documents(file, tell) if _is_model(one)]
        if not models:
            tell(f"{path}: there is no document of kind {' or '.join(KINDS)} in it, so it sets no limits")
        for one in (container for model in models for container in _labelled(model)):
            before = found.setdefault(one.workload, one)
            if (before.limits, before.requests, before.labels) != (one.limits, one.requests, one.labels):
                raise ModelError(f"{one.place}: {one.workload} is described differently at {before.place}")
    return found


def _files(path: Path) -> list[Path]:
    if path.is_dir():
        return sorted(file for file in path.rglob("*") if file.suffix.lower() in ENDINGS and file.is_file())
    if not path.exists():
        raise ModelError(f"{path}: there is no such file or folder")
    return [path]


def _is_model(document: Place) -> bool:
    kind = document.find("kind")
    if kind is None or (near := nearest(kind.text, KINDS)) is None:
        return False
    read = letters(kind.text) == letters(near)
    if kind.text != near:
        fate = "only piriscale reads it" if read else "it is ignored"
        kind.warn(f"Pullpiri knows no {kind.text!r}, so {fate}; write {near}")
    return read


def _labelled(model: Place) -> list[Described]:
    """The containers of a model, each with the labels that mean it."""
    metadata = model.need("metadata")
    containers = list(_containers(model, metadata.need("name").text))
    labels = combine(*_labels(metadata, "labels"), *_labels(metadata, "annotations"), _NO_LABELS) or _NO_LABELS
    scoped = scope_to_member({one.workload: labels for one in containers})
    return [replace(one, labels=scoped[one.workload]) for one in containers]


def _labels(metadata: Place, key: str) -> list[OwnPolicy | None]:
    """What `labels` or `annotations` say. A label that stands twice is a conflict, as between two places."""
    part = metadata.find(key)
    if part is None:
        return []
    if not isinstance(part.node, yaml.MappingNode):
        part.warn("this is no map, so Pullpiri drops the whole model; write KEY: VALUE on each line")
        return []
    _check_texts(part)
    texts = [
        (name, one.node.value if isinstance(one.node, yaml.ScalarNode) else "") for name, one in part.entries()
    ]
    return [own_policy(dict(reversed(texts))), own_policy(dict(texts))]


def _check_texts(part: Place) -> None:
    """Tell what Pullpiri cannot read as a map of text to text."""
    for _, value in part.entries():
        value.warn_if_unquoted()
    if any(name.tag == _MERGE for name, _ in part.node.value):
        part.warn("Pullpiri does not apply merge keys (<<), so it drops the whole model; write the values here")


def _containers(model: Place, name: str) -> Iterator[Described]:
    for container in model.need("spec").need("containers").each():
        own = container.need("name")
        workload = f"{name}_{own.text}"
        if not is_name(workload):
            allowed = f"letters, digits, '.', '_' and '-', at most {NAME_LENGTH_MAX}"
            raise own.wrong(f"{workload!r} cannot be a workload's name: {allowed}")
        resources = container.find("resources")
        if misplaced := container.find("limits"):
            misplaced.warn("it is ignored here; write it under resources")
        for key, _ in SETTINGS.values():
            if resources is not None and (misplaced := resources.find(key)):
                misplaced.warn("it is ignored here; write it under limits")
        limits, requests = (_quantities(resources, key) for key in ("limits", "requests"))
        for limit, (key, _) in SETTINGS.items():
            least, most = requests.number(limit), limits.number(limit)
            if resources is not None and least is not None and most is not None and least > most:
                text = f"requests.{key} {shown(limit, requests)} is above limits.{key} {shown(limit, limits)}"
                raise resources.wrong(text)
        line = container.node.start_mark.line + 1
        yield Described(workload, limits, requests, f"{container.file}:{line}", name)


def _quantities(resources: Place | None, key: str) -> Limits:
    """Read `limits` or `requests`. Resources that no policy can bound, such as GPUs, are ignored."""
    part = resources.find(key) if resources is not None else None
    if part is None:
        return Limits()
    _check_texts(part)
    return Limits(**{name: _quantity(part, setting) for name, setting in SETTINGS.items()})


def _quantity(part: Place, setting: Setting) -> int | None:
    place, understood = part.find(setting.key), _UNDERSTOOD.get(setting.key)
    if place is None:
        return None
    text = place.text.strip()
    if part.path.endswith("limits") and not (understood and understood.fullmatch(text)):
        warning = "Pullpiri's own agent does not understand this, and sets no such limit"
        place.tell(f"{place.file}: {place.path} = {text}: {warning}")
    try:
        return setting.read(f"{text[:-1]}k" if text.endswith("K") else text)
    except ValueError as error:
        raise place.wrong(str(error)) from error
