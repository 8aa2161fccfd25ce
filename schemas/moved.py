"""Keeps released modules importable after they have moved. It stands here because all three packages need it."""

import importlib
import sys
from collections.abc import Callable, Mapping
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any, Final

MOVED: Final = {
    "schemas.asyncapi": ("schemas.documents",),
    "broker.memory_broker": ("broker.memory",),
    "components.component": ("components.common.component",),
    "components.settings": (
        "components.common.settings",
        "components.common.settings.broker",
        "components.common.settings.http",
    ),
    "components.cli.main": ("components.tools.cli.main",),
    "components.policy_manager.fleet": (
        "components.policy_manager.inputs.node",
        "components.policy_manager.inputs.workload",
        "components.policy_manager.inputs.reported",
    ),
}
"""Modules of a release, and the modules that have their names today. The old one keeps what has no heir."""


def forwarded(old: str) -> Callable[[str], Any]:
    """The `__getattr__` for a module in `MOVED`. It serves `from ... import *` too."""

    def find(name: str) -> Any:
        modules = (*map(importlib.import_module, MOVED[old]), sys.modules[old])
        public = {key: value for one in modules for key, value in vars(one).items() if not key.startswith("_")}
        if name == "__all__":
            return list(public)
        if name not in public:
            raise AttributeError(f"module {old!r} has no attribute {name!r}")
        return public[name]

    return find


def forward_modules(package: str, moved: Mapping[str, str]) -> None:
    """Let each old path in `moved`, which is relative to `package`, import the very module that it maps to."""
    # First, because Python would otherwise load each module of a moved package a second time, under its old name.
    sys.meta_path.insert(0, _MovedModules({f"{package}.{old}": new for old, new in moved.items()}))


class _MovedModules:
    """An import hook that answers only for the old paths.

    It has no base classes, because `importlib.abc` would add megabytes to the watcher's process.
    """

    def __init__(self, moved: Mapping[str, str]) -> None:
        self._moved = moved

    def find_spec(self, fullname: str, path: object = None, target: object = None) -> ModuleSpec | None:
        new, (package, _, name) = self._moved.get(fullname), fullname.rpartition(".")
        if new is None and package in self._moved:  # a package takes its modules along
            new = f"{self._moved[package]}.{name}"
        return ModuleSpec(fullname, self, loader_state=new) if new else None  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        # An import returns what is in `sys.modules` afterwards, not the empty module that it was given.
        sys.modules[module.__name__] = importlib.import_module(vars(module)["__spec__"].loader_state)
