"""Writes limits and amounts as text, for every kind of limit in the table of kinds.

There are two forms:
- The exact form, such as "cpu_limit 500m", stands in the `message` of a reply. `str(limits)` and `str(amount)`
  write it too.
- The form for people, such as "0.5 CPU", stands on the screens. It may be rounded.
"""

import math
import re
from collections.abc import Iterable
from typing import Final

from components.capacity.arithmetic import overcommit_for
from schemas.kinds import Kind
from schemas.limits import KINDS, ROOMS, Amount, Limits
from schemas.messages.node import UnitReport
from schemas.messages.resources import NodeCapacity
from schemas.shell import command

_BY_UNIT: Final = {kind.unit: kind for kind in reversed([*KINDS.values()]) if kind.unit}
"""If several kinds have the same unit, the first one formats it."""
_QUANTITY: Final = re.compile(rf"(?<![\w.-])([0-9]{{1,15}})({'|'.join(map(re.escape, _BY_UNIT))})(?![\w-]|\.\w)")
"""Matches an exact quantity, such as "500m" or "512Mi", but not the same letters within a name."""
_FIELD: Final = re.compile(rf"(?<![\w.-])({'|'.join(KINDS)})(?= [0-9]| unlimited)")
"""Matches the name of a field where it stands before a value, as in "cpu_limit 500m"."""
_VERBATIM: Final = re.compile(r"""(\bwrite [^;)]*|(?<!\w)'[^']*'(?!\w)|"[^"]*")""")
"""Matches text that somebody wrote or is told to write. It is never converted, as "512m" may mean memory there."""


def difference(desired: Limits, actual: Limits, names: Iterable[str]) -> str:
    """Compare the named limits as text: "cpu_limit 500m desired, 200m in force"."""
    return "; ".join(
        f"{name} {KINDS[name].show(getattr(desired, name))} desired, {shown(name, actual)} in force"
        for name in names
    )


def compared(first: Limits, word: str, second: Limits) -> str:
    """Show each limit of `second` beside that of `first`, as in "cpu 500m → 1000m" or "cpu 750m of 1000m"."""
    texts = {name: shown(name, first) for name in first.by_name}
    return ", ".join(
        f"{KINDS[name].part or name} {texts.get(name, 'none')} {word} {shown(name, second)}"
        for name in second.by_name
    )


def shown(name: str, limits: Limits) -> str:
    """Return one of the limits with its unit, or "unlimited"."""
    value = getattr(limits, name)
    return "unlimited" if value is None else KINDS[name].show(value)


def describe(limits: Limits | None) -> str:
    """Describe limits in a few words, such as "2 CPU, 2 GiB". Unknown limits are shown as a dash."""
    if limits is None:
        return "–"
    return ", ".join(KINDS[name].words(value) for name, value in limits.by_name.items()) or "unlimited"


def describe_actual(actual: Limits | None, desired: Limits | None = None) -> str:
    """Describe the limits in force. CPU and memory are always shown, and the others if they are desired."""
    if actual is None:
        return "–"
    names = [name for name in KINDS if name in ROOMS or getattr(desired, name, None) is not None]
    return ", ".join(KINDS[name].words(getattr(actual, name)) for name in names)


def describe_removal(removed: Limits) -> str:
    """Return a clause such as "another program has removed its memory limit of 64 MiB"."""
    limits = (
        f"its {KINDS[name].noun} limit of {KINDS[name].plain(limit)}" for name, limit in removed.numbers.items()
    )
    return f"another program has removed {' and '.join(limits)}"


def describe_amount(amount: Amount) -> str:
    """Describe an amount, such as "2 CPU, 2 GiB"."""
    return ", ".join(kind.words(kind.room(amount)) for kind in ROOMS.values())


def overcommit_remedy(kind: Kind, node: NodeCapacity, more: int = 0) -> str:
    """Say what to do about a node whose limits exceed what it may grant, so that `more` fits in as well."""
    factor = overcommit_for(kind, node, kind.room(node.allocated) + more)
    # The factor is rounded up. Overcommitted memory can kill, so its factor is rounded only to a tenth.
    steps = 1 if kind.falls_freely else 10
    return (
        "lower other limits, or, if they are not all used at once, set "
        f"`[resource_manager] overcommit = {{ {kind.part} = {math.ceil(factor * steps) / steps:.1f} }}`"
    )


def for_people(message: str) -> str:
    """Convert the exact quantities in a message: "needs 3000m more CPU" becomes "needs 3 more CPU"."""
    parts = _VERBATIM.split(message)
    # Every second part is verbatim text, which stays as it is.
    parts[::2] = (_QUANTITY.sub(_plain_quantity, _FIELD.sub(_plain_field, part)) for part in parts[::2])
    return "".join(parts)


def _plain_field(match: re.Match[str]) -> str:
    name = match[1]
    return f"{KINDS[name].noun} limit" if name in ROOMS else KINDS[name].noun


def _plain_quantity(match: re.Match[str]) -> str:
    number, unit = match.groups()
    return _BY_UNIT[unit].plain(int(number))


def override_remedy(unit: UnitReport, desired: Limits | None) -> str:
    """Say how to end the overrides of a unit that no desired limit accounts for. It is empty if there are none."""
    left = {path: name for path, name in unit.overrides.items() if not desired or name not in desired.by_name}
    if not left:
        return ""
    stated = map(unit.stated.get, sorted(set(left.values())))
    own = " ".join(filter(None, stated)) or "own values"
    user = "root" if unit.uid is None else f"user {unit.uid}"
    systemctl = "systemctl" if unit.uid is None else "systemctl --user"
    return (
        f"until the next boot, an override hides the {own} of {unit.name}. "
        f"To end it, run as {user}: {command('rm', *left)} && {systemctl} daemon-reload"
        f" && {systemctl} try-restart {command(unit.name)}"
    )
