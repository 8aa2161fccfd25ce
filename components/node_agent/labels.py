"""Our own and Pullpiri's container labels. The agent reads them and sends them with each report. Pure."""

import math
from collections.abc import Callable, Mapping
from functools import partial
from typing import Final

from schemas.labels import OwnPolicy
from schemas.limits import SETTINGS
from schemas.units import read_cpu

PULLPIRI: Final = "io.pullpiri."
OURS: Final = "piriscale."
LABELS_MAX: Final = 16
LENGTH_MAX: Final = 256
WHY_MAX: Final = 200
_BOUNDED: Final = {key: read for key, read in SETTINGS.values() if f"{key}_max" in OwnPolicy.model_fields}
"""The limits that labels can bound, each with the function that reads its value."""


def pullpiris(labels: Mapping[str, str]) -> dict[str, str] | None:
    """Pullpiri's labels, bounded in number and length; None when there are none."""
    chosen = sorted(key for key in labels if key.startswith(PULLPIRI) and len(key) <= LENGTH_MAX)
    return {key: str(labels[key])[:LENGTH_MAX] for key in chosen[:LABELS_MAX]} or None


def own_policy(labels: Mapping[str, str]) -> OwnPolicy | None:
    """The policy in our labels; None: there are none. An unreadable label is ignored, and listed with a reason."""
    ours = sorted(key for key in labels if key.startswith(OURS) and len(key) <= LENGTH_MAX)
    values: dict[str, object] = {}
    unreadable: dict[str, str] = {}
    for key in ours[:LABELS_MAX]:
        name = key.removeprefix(OURS).replace("-", "_")
        try:
            values[name] = _READ.get(key, _unknown)(str(labels[key])[:LENGTH_MAX].strip())
        except ValueError as error:
            unreadable[repr(key)[1:-1]] = str(error)[:WHY_MAX]  # people read it on terminals
    for kind in _BOUNDED:
        least, most = values.get(f"{kind}_min"), values.get(f"{kind}_max")
        if isinstance(least, int) and isinstance(most, int) and least > most:
            del values[f"{kind}_min"]
            unreadable[f"{OURS}{kind}-min"] = f"above {OURS}{kind}-max"
    return OwnPolicy.model_validate(values | {"unreadable": unreadable or None}) if ours else None


def _unknown(_text: str) -> object:
    raise ValueError(f"no such label; there are {', '.join(_READ)}")


def _switch(text: str) -> bool:
    if text not in ("true", "false"):
        raise ValueError(f'{text!r} is neither "true" nor "false"')
    return text == "true"


def _priority(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) <= 3 and int(text) <= 100):
        raise ValueError(f"{text!r} is not a whole number from 0 to 100")
    return int(text)


def _number(text: str, above: float, most: float) -> float:
    try:
        number = float(text)
    except ValueError:
        number = math.nan
    if not above < number <= most:
        raise ValueError(f"{text!r} is not a number above {above:g} and at most {most:g}")
    return number


_READ: Final[Mapping[str, Callable[[str], object]]] = {
    "piriscale.enabled": _switch,
    "piriscale.latency-ms": partial(_number, above=0, most=86_400_000),
    **{f"{OURS}{key}-{end}": read for key, read in _BOUNDED.items() for end in ("min", "max")},
    "piriscale.factor": partial(_number, above=1, most=100),
    "piriscale.priority": _priority,
    "piriscale.lend": _switch,
    "piriscale.startup-cpu": read_cpu,
    "piriscale.startup-s": partial(_number, above=0, most=86_400),
}
