"""Finds the regular expressions in the source, and the texts on which one would backtrack."""

import ast
import builtins
import importlib
import re
from pathlib import Path
from re import _compiler, _parser
from typing import NamedTuple

ROOT = Path(__file__).parents[2]
PACKAGES = ("schemas", "broker", "components")
ANCHORED = {"match", "fullmatch"}
SCANNING = {"search", "findall", "finditer", "split", "sub", "subn"}
CHARACTERS = "1a A_.-/:,=\"'\\\n@[]{}#*+%é\0bkm0"
"""A class of characters is represented by some of these."""


class Use(NamedTuple):
    """A call of a function of `re`, and the methods with which its pattern is applied."""

    module: str
    call: ast.Call
    methods: frozenset[str]

    def compiled(self):
        """A name that has a value only at run time, such as an escaped word, stands for one letter."""
        names = vars(builtins) | vars(importlib.import_module(self.module))
        flags = [keyword.value for keyword in self.call.keywords if keyword.arg == "flags"]
        flags += self.call.args[{"compile": 1, "sub": 4, "subn": 4, "split": 3}.get(self.call.func.attr, 2) :]
        names = {node.id: "a" for node in ast.walk(self.call) if isinstance(node, ast.Name)} | names
        return re.compile(*(eval(ast.unparse(part), names) for part in (self.call.args[0], *flags)))  # noqa: S307


def uses():
    for path in sorted(path for package in PACKAGES for path in (ROOT / package).rglob("*.py")):
        text = path.read_text()
        if re.search(r"^\s*(import re|from re import .*)$", text, re.MULTILINE):
            assert "from re import" not in text, f"{path}: write re.NAME, so that its patterns are found"
            module = ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")
            yield from _uses_in(module, ast.parse(text))


def _uses_in(module, tree):
    nodes = list(ast.walk(tree))
    names = {node.value: node.target for node in nodes if isinstance(node, ast.AnnAssign)}
    names |= {node.value: node.targets[0] for node in nodes if isinstance(node, ast.Assign)}
    for node in nodes:
        match node:
            case ast.Call(ast.Attribute(ast.Name("re"), "compile")):
                yield Use(module, node, _methods_of(names.get(node), nodes))
            case ast.Call(ast.Attribute(ast.Name("re"), method)) if method in ANCHORED | SCANNING:
                yield Use(module, node, frozenset({method}))


def _methods_of(target, nodes):
    """The methods that its module calls. A pattern with a public name may be used in any way elsewhere."""
    name = ast.unparse(target) if target else "PUBLIC"
    calls = (node for node in nodes if isinstance(node, ast.Attribute) and node.attr in ANCHORED | SCANNING)
    used = {node.attr for node in calls if ast.unparse(node.value) == name}
    is_public = name.isupper() and not name.startswith("_")
    return frozenset((not is_public and used) or ANCHORED | SCANNING)


def attacks(pattern):
    """Each is a start, a piece to repeat, and an end that may make the match fail at the last moment."""
    source = pattern.pattern if isinstance(pattern.pattern, str) else pattern.pattern.decode("latin-1")
    found = {}
    for start, piece in _repeats(_parser.parse(source, pattern.flags & ~re.LOCALE), ""):
        for repeated in (piece, start + piece, start, start[-1:] + piece):
            found |= dict.fromkeys((start, repeated, end) for end in ("", "\0", "\n!", " x") if repeated)
    return list(found)


def _repeats(items, start):
    """For each repetition in a parsed pattern: a text that leads to it, and a text that it repeats."""
    for index, (operator, argument) in enumerate(items):
        if operator.name.endswith("_REPEAT"):
            yield from ((start, piece) for piece in _examples(argument[2]))
        for inner in _inner(operator, argument):
            yield from _repeats(inner, start)
        start += _examples(items[index : index + 1])[0]


def _inner(operator, argument):
    if operator.name == "BRANCH":
        return argument[1]
    if operator.name == "ATOMIC_GROUP":
        return [argument]
    return [argument[-1]] if operator.name.endswith(("_REPEAT", "SUBPATTERN", "ASSERT", "ASSERT_NOT")) else []


def _examples(items):
    """Short texts that a parsed pattern matches. They differ from the first in one place."""
    choices = [_choices(items, index) for index in range(len(items))]
    first = [choice[0] for choice in choices]
    varied = ("".join([*first[:at], one, *first[at + 1 :]]) for at, some in enumerate(choices) for one in some)
    return list(dict.fromkeys(varied)) or [""]


def _choices(items, index):
    operator, argument = items[index]
    if operator.name == "LITERAL":
        return [chr(argument)]
    if operator.name in ("IN", "ANY", "NOT_LITERAL"):
        one = _compiler.compile(_parser.SubPattern(_parser.State(), [items[index]]))
        return one.findall(CHARACTERS) or [""]
    if operator.name == "ASSERT_NOT" or (operator.name == "ASSERT" and argument[0] > 0):
        return [""]
    inner = [example for one in _inner(operator, argument) for example in _examples(one)] or [""]
    return [inner[0] * argument[0], *inner] if operator.name.endswith("_REPEAT") else inner
