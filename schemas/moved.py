"""The one table of released modules that have moved. It stands here because all three packages need it."""

import importlib
import sys
from collections.abc import Callable
from typing import Any, Final

MOVED: Final = {
    "schemas.asyncapi": ("schemas.documents",),
    "broker.memory_broker": ("broker.memory",),
    "components.component": ("components.common.component",),
    "components.settings": (
        "components.common.settings",
        "components.common.broker_settings",
        "components.common.http_settings",
    ),
    "components.cli.main": ("components.tools.cli.main",),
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
