"""Limits, amounts, measures and reasons in a few words, as every page and terminal shows them."""

import re
from collections.abc import Iterable
from functools import lru_cache
from typing import Final

from schemas.enums import Reason
from schemas.limits import KINDS, ROOMS, Amount, Limits
from schemas.metrics import Strain
from schemas.performance import Indicator, PerfEffect
from schemas.scaling import NodeLoans
from schemas.units import MIB_PER_GIB, cpus, memory

_DIGITS: Final = re.compile(r"([0-9]{1,18})")
_QUANTITY: Final = re.compile(r"(?<![\w.-])([0-9]{1,15})(m|Mi)(?![\w-]|\.\w)")
"""As components write them in their messages, exact and ready for `--cpu` and `--memory`. Not within a name."""

_LACK: Final = re.compile(r"needs \S+ more (CPU|memory)")
"""How ResourceManager words a shortage. Whoever waits for room quotes it."""

_MEASURE: Final = {
    "latency_ms": ("", " ms"),
    "throughput": ("", "/s"),
    "cpu_percent": ("CPU ", " %"),
    "memory_percent": ("memory ", " %"),
    "throttled_percent": ("throttled ", " %"),
}
"""What stands before and after the value of a metric."""


def part_of(limit: str, part: int, whole: int) -> str:
    """A part of a whole in one unit: "0.91 of 2", "0.3 of 2 GiB"."""
    if limit == "cpu_limit":
        return f"{cpus(part)} of {cpus(whole)}"
    if whole < MIB_PER_GIB:
        return f"{part} of {whole} MiB"
    return f"{part / MIB_PER_GIB:.1f} of {memory(whole)}".replace(".0 of", " of")


def for_people(message: str) -> str:
    """The message of a component with its quantities as everywhere in a view: "needs 3 more CPU"."""
    return _QUANTITY.sub(lambda found: (cpus if found[2] == "m" else memory)(int(found[1])), message)


def root_reason(reason: Reason | None, message: str) -> Reason | None:
    """The reason that people need. Behind a COOLDOWN or an EXPIRED there may be a full node."""
    lack = _LACK.search(message) if reason in (Reason.COOLDOWN, Reason.EXPIRED) else None
    return Reason[f"INSUFFICIENT_{lack[1].upper()}"] if lack else reason


def describe(limits: Limits | None) -> str:
    """Limits in a few words: "2 CPU, 2 GiB"; "–" when nothing is known."""
    if limits is None:
        return "–"
    return ", ".join(KINDS[name].words(value) for name, value in limits.asked.items()) or "unlimited"


def describe_actual(actual: Limits | None, desired: Limits | None = None) -> str:
    """What is in force, as far as it matters: CPU and memory always, the rest when it is desired."""
    if actual is None:
        return "–"
    shown = [name for name in KINDS if name in ROOMS or getattr(desired, name, None) is not None]
    return ", ".join(KINDS[name].words(getattr(actual, name)) for name in shown)


def describe_amount(amount: Amount) -> str:
    """An amount: "2 CPU, 2 GiB"."""
    return f"{cpus(amount.cpu)} CPU, {memory(amount.memory)}"


def describe_loans(loans: NodeLoans | None, workload: str) -> str | None:
    """Who lends room to a workload, and to whom it lends: "lends 900m CPU to navigation"; None: nobody."""
    said = []
    for loan in loans.loans if loans else ():
        lent = describe(Limits(cpu_limit=loan.lent.cpu or None, memory_limit=loan.lent.memory or None))
        if loan.lender == workload:
            said.append(f"lends {lent} to {loan.borrower}")
        elif loan.borrower == workload:
            said.append(f"has {lent} lent by {loan.lender}")
    return listed(*said) or None


def describe_effect(effect: PerfEffect) -> str:
    """In two or three words."""
    return "helped" if effect.helped else "did not help"


def describe_strain(strain: Strain) -> str | None:
    """What a container suffers from its limits: "throttled 34 %, CPU pressure 12 %"; None: nothing to speak of."""
    shares = (
        ("throttled", strain.cpu_throttled_percent),
        ("CPU pressure", strain.cpu_pressure_percent),
        ("memory pressure", strain.memory_pressure_percent),
    )
    counts = (("memory limit hit", strain.memory_limit_hits), ("OOM kills", strain.oom_kills))
    parts = [f"{word} {share:.0f} %" for word, share in shares if share is not None and share >= 1]
    parts += [f"{word} {count}" for word, count in counts if count]
    return ", ".join(parts) or None


def compared(metric: str, value: float, sign: str, other: float) -> str:
    """Two values of a metric with its unit: "451 > 100 ms", "CPU 98 > 80 %"."""
    before, after = _MEASURE.get(metric, (f"{metric} ", ""))
    return f"{before}{number(value)} {sign} {number(other)}{after}"


def describe_indicators(indicators: Iterable[Indicator]) -> str:
    """What is beyond its threshold: "451 > 100 ms"."""
    return ", ".join(compared(one.metric, one.value, _sign(one), one.threshold) for one in indicators)


def _sign(one: Indicator) -> str:
    return "=" if one.value == one.threshold else ">" if one.value > one.threshold else "<"


def is_over(one: Indicator) -> bool:
    """Whether the value is on the wrong side of its threshold at this moment."""
    return one.value < one.threshold if one.metric == "throughput" else one.value > one.threshold


def number(value: float) -> str:
    """Three digits, or all before the point."""
    return f"{value:.0f}" if abs(value) >= 100 else f"{value:.3g}"


def joined(*parts: str | None) -> str:
    """The parts that say something, with a space between."""
    return " ".join(part for part in parts if part)


def listed(*parts: str | None) -> str:
    """The parts that say something, with a semicolon between."""
    return "; ".join(part for part in parts if part)


def dotted(*parts: str | None) -> str:
    """The parts that say something, as one line about one thing: "cam · hpc-1 · 451 > 100 ms"."""
    return " · ".join(part for part in parts if part)


@lru_cache(maxsize=65_536)
def natural(name: str) -> tuple[tuple[int, int, str], ...]:
    """For sorting as people do: "cam-2" before "cam-10"."""
    return tuple((0, int(part), "") if part.isdigit() else (1, 0, part) for part in _DIGITS.split(name) if part)


def in_order(keys: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    """Pairs of names, sorted as people do."""
    return sorted(keys, key=lambda key: (natural(key[0]), natural(key[1])))


def lasting(milliseconds: float) -> str:
    """A duration in at most 6 letters: "54 ms", "1.2 s", "42 s", "12 min", "3 h", "2 d"."""
    if milliseconds < 1000:
        return f"{max(0.0, milliseconds):.0f} ms"
    whole = milliseconds / 1000
    if whole < 10:
        return f"{int(whole * 10) / 10:g} s"
    for limit, divisor, unit in ((120, 1, "s"), (7200, 60, "min"), (172_800, 3600, "h")):
        if whole < limit:
            return f"{whole // divisor:.0f} {unit}"
    return f"{whole // 86_400:.0f} d"
