"""Has the functions of components watch their rules, or do without one of them. The code on disk is left alone."""

import ast
import builtins
import gc
import importlib
import inspect
from collections.abc import Callable, Iterator, Sequence
from types import CodeType, FunctionType
from typing import Any

from tests.simulation.rules.rule import WEIGH, Rule, RuleGoneError, path_of, watched, without

decided: set[str] = set()
"""Rules that changed what came of them since this was last emptied."""


def watch(rules: Sequence[Rule]) -> None:
    """Have rules tell from now on when they decide. One whose code is gone is named, and never decides."""
    vars(builtins)[WEIGH] = _weigh
    modules = {edit.module for one in rules for edit in one.edits}
    _replace({name: _watched(name, rules) for name in modules})


def _watched(module: str, rules: Sequence[Rule]) -> ast.Module:
    try:
        return watched(_read(module), rules, module)
    except RuleGoneError as error:
        print(error)
        return _watched(module, [one for one in rules if one is not error.rule])


def leave_out(gone: Rule) -> None:
    """Do without a rule from now on. The others of its modules are watched no more: they may be about its code."""
    _replace({name: without(_read(name), gone, name) for name in {edit.module for edit in gone.edits}})
    for edit in gone.edits:
        owner = getattr(importlib.import_module(edit.module), edit.where.partition(":")[2], None)
        if isinstance(owner, type):  # it is about an attribute
            attribute, value = edit.new.split(" = ")
            setattr(owner, attribute, ast.literal_eval(value))


def _read(module: str) -> ast.Module:
    return ast.parse(path_of(module).read_text(encoding="utf-8"))


def _replace(trees: dict[str, ast.Module]) -> None:
    """Give the functions of modules, methods too, the code they have in `trees`."""
    codes: dict[tuple[str, str, int], CodeType] = {}
    for module, tree in trees.items():
        importlib.import_module(module)
        codes |= {_place(module, code): code for code in _codes(compile(tree, module, "exec", dont_inherit=True))}
    for one in gc.get_objects():
        if isinstance(one, FunctionType):
            one.__code__ = codes.get(_place(one.__module__, one.__code__), one.__code__)


def _place(module: str, code: CodeType) -> tuple[str, str, int]:
    """A name is not enough: a property and its setter share it."""
    return module, code.co_qualname, code.co_firstlineno


def _codes(whole: CodeType) -> Iterator[CodeType]:
    """Those of functions that are there since the import: of the module, and of its classes."""
    for code in whole.co_consts:
        if isinstance(code, CodeType) and not code.co_name.startswith("<"):
            yield code
            if not code.co_flags & inspect.CO_OPTIMIZED:
                yield from _codes(code)


def _weigh(name: str, says: Any, otherwise: Callable[[], Any]) -> Any:
    """What a rule says; noted when it would be something else without it."""
    if name not in decided:
        try:
            if otherwise() != says:
                decided.add(name)
        except Exception:  # noqa: BLE001 - without it something would break
            decided.add(name)
    return says
