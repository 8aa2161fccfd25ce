"""The hash by which the components of a control plane see that they have the same rules.

Components of several releases run side by side, so one file must have one hash in all of them. The rules are
therefore written as release 0.1.0 wrote them: its keys, in its order, with its defaults. A later key counts only
where the file gives it another value than its default.
"""

import hashlib
from collections.abc import Mapping
from typing import Any, Final

from pydantic import BaseModel
from pydantic_core import to_json

_OWN: Final = frozenset({"partition", "database"})
"""These may differ between instances."""
_RELEASED: Final[Mapping[str, Mapping[str, Any]]] = {
    "": dict.fromkeys(("monitoring", "policy", "resource_manager", "pullpiri", "mode")),
    "monitoring": {
        "window": 5,
        "needed": 3,
        "repeat_s": 30.0,
        "stale_s": 10.0,
        "hysteresis_percent": 10.0,
        "partition": None,
        "thresholds": None,
    },
    "thresholds": dict.fromkeys(
        ("workload", "latency_ms", "throughput_min", "cpu_percent", "memory_percent", "throttled_percent", "mode")
    ),
    "policy": {
        "workload": "*",
        "cpu_percent": 80.0,
        "throttled_percent": 10.0,
        "memory_percent": 80.0,
        "pressure_percent": 10.0,
        "factor": 2.0,
        "min": None,
        "max": None,
        "max_shares": 8192,
        "baseline": None,
        "cooldown_s": 10.0,
        "patience": 2,
        "undo": True,
        "restore_after_s": None,
        "priority": 50,
        "mode": None,
        "startup": None,
        "lend": False,
    },
    "resource_manager": {
        "database": None,
        "reserved": None,
        "drift": "enforce",
        "lease_s": 60.0,
        "absent_hold_s": 300.0,
    },
    "pullpiri": dict.fromkeys(("models", "max_factor")),
}
"""The keys of each section, with the defaults of those that hold a single value."""


def fingerprint(settings: BaseModel) -> str:
    """Eight hex digits."""
    return hashlib.sha256(_written("", settings).encode()).hexdigest()[:8]


def _written(name: str, value: Any) -> str:
    if isinstance(value, tuple):
        return f"[{','.join(_written(name, one) for one in value)}]"
    if name not in _RELEASED:
        return to_json(value).decode()
    keys: dict[str, Any] = {}
    for key, default in _RELEASED[name].items():
        now = getattr(value, key)
        if key in value.model_fields_set:
            keys[key] = "never" if now is None and key == "restore_after_s" else now
        else:
            keys[key] = now if isinstance(now, BaseModel | tuple) else default
    for key, field in type(value).model_fields.items() if name else ():
        if key not in keys and getattr(value, key) != field.get_default(call_default_factory=True):
            keys[key] = getattr(value, key)
    return (
        "{" + ",".join("" if key in _OWN else f'"{key}":{_written(key, one)}' for key, one in keys.items()) + "}"
    )
