"""A rule of the protocol as data: where its code is, and what the code would be without it.

Code is compared as Python reads it, so that comments and line breaks do not matter. A place without a function
is looked at as a whole.
"""

import ast
from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final

ROOT: Final = Path(__file__).parents[3]
WEIGH: Final = "__weigh__"
"""What woven code calls: the rule's name, what it says, and what would be said without it."""


@dataclass(frozen=True)
class Edit:
    """One place of a rule."""

    where: str
    """module:function, as in `components.node_agent.commands:Commands.request`."""
    old: str
    """An expression or a statement that is there exactly once."""
    new: str
    """An expression for an expression; else statements."""
    decides: str = "True"
    """For a statement: whether it makes a difference this time."""

    @property
    def module(self) -> str:
        """Its dotted name."""
        return self.where.partition(":")[0]


@dataclass(frozen=True)
class Rule:
    """One rule of the protocol. Without it, all its edits are made."""

    name: str
    says: str
    """What would be so without it."""
    edits: tuple[Edit, ...]


class RuleGoneError(Exception):
    """A rule's code is not where the rule says."""

    def __init__(self, rule: Rule, edit: Edit, found: int) -> None:
        super().__init__(
            f"rule {rule.name}: {edit.old!r} is {found} times in {edit.where}, not once. Its code has changed: "
            "tell in tests/simulation/rules what it is now, or remove the rule together with its code."
        )
        self.rule = rule


def rule(name: str, says: str, where: str, old: str, new: str, *more: Edit, decides: str = "True") -> Rule:
    """A rule of one place, mostly."""
    return Rule(name, says, (Edit(where, old, new, decides), *more))


def path_of(module: str) -> Path:
    """The file of a module."""
    return ROOT / Path(*module.split(".")).with_suffix(".py")


def without(tree: ast.Module, gone: Rule, module: str) -> ast.Module:
    """The code of a module without a rule. Raises RuleGoneError."""
    return _woven(tree, [(gone, edit) for edit in gone.edits if edit.module == module], _replaced)


def watched(tree: ast.Module, rules: Iterable[Rule], module: str) -> ast.Module:
    """The code of a module in which every rule tells when it decides. Raises RuleGoneError."""
    here = [(one, edit) for one in rules for edit in one.edits if edit.module == module]
    return _woven(tree, here, _weighing)


Weave = Callable[[Rule, Edit, ast.AST, list[ast.stmt]], list[ast.AST]]


def _replaced(_rule: Rule, _edit: Edit, old: ast.AST, new: list[ast.stmt]) -> list[ast.AST]:
    return [_value(new)] if isinstance(old, ast.expr) else [*new]


def _weighing(one: Rule, edit: Edit, old: ast.AST, new: list[ast.stmt]) -> list[ast.AST]:
    weigh, name = ast.Name(WEIGH, ast.Load()), ast.Constant(one.name)
    if isinstance(old, ast.expr):
        return [ast.Call(weigh, [name, old, _later(_value(new))], [])]
    decides = ast.parse(edit.decides, mode="eval").body
    call = ast.Call(weigh, [name, ast.Constant(False), _later(decides)], [])
    return [ast.Expr(call), old]


def _value(statements: list[ast.stmt]) -> ast.expr:
    (only,) = statements
    assert isinstance(only, ast.Expr)
    return only.value


def _later(code: ast.expr) -> ast.Lambda:
    nothing = ast.arguments(posonlyargs=[], args=[], kwonlyargs=[], kw_defaults=[], defaults=[])
    return ast.Lambda(nothing, code)


class _Weaver(ast.NodeTransformer):
    """Puts something else for some nodes, the inner ones first."""

    def __init__(self, makes: dict[int, list[Callable[[ast.AST], list[ast.AST]]]]) -> None:
        self._makes = makes

    def visit(self, node: ast.AST) -> Any:
        makes = self._makes.get(id(node), ())
        self.generic_visit(node)
        made: list[ast.AST] = [node]
        for make in makes:
            made = [*made[:-1], *make(made[-1])]
        return made[0] if isinstance(node, ast.expr) else made if makes else node


def _woven(tree: ast.Module, edits: Iterable[tuple[Rule, Edit]], weave: Weave) -> ast.Module:
    makes: defaultdict[int, list[Callable[[ast.AST], list[ast.AST]]]] = defaultdict(list)
    for one, edit in edits:
        old: ast.AST = ast.parse(edit.old).body[0]
        new = ast.parse(edit.new).body
        if isinstance(old, ast.Expr) and isinstance(new[0], ast.Expr):
            old = old.value
        same = [_whole(node, _walk(tree, edit.where)) for node in _walk(tree, edit.where) if _same(node, old)]
        if len(same) != 1:
            raise RuleGoneError(one, edit, len(same))
        makes[id(same[0])].append(partial(_make, weave, one, edit, new))
    woven = _Weaver(makes).visit(tree)
    assert isinstance(woven, ast.Module)
    return ast.fix_missing_locations(woven)


def _same(one: ast.AST, other: ast.AST) -> bool:
    return type(one) is type(other) and ast.dump(one) == ast.dump(other)


def _whole(node: ast.AST, near: Iterable[ast.AST]) -> ast.AST:
    """The statement, if the expression is all of one: it is there for what it does."""
    around = (n for n in near if isinstance(n, ast.Expr) and n.value is node)
    return next(around, node)


def _make(weave: Weave, one: Rule, edit: Edit, new: list[ast.stmt], old: ast.AST) -> list[ast.AST]:
    return weave(one, edit, old, new)


def _walk(tree: ast.Module, where: str) -> Iterable[ast.AST]:
    place: ast.AST | None = tree
    for name in filter(None, where.partition(":")[2].split(".")):
        place = next((n for n in getattr(place, "body", ()) if getattr(n, "name", None) == name), None)
    return ast.walk(place) if place is not None else ()
