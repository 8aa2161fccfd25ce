"""The properties of a kind of limit. The kinds themselves are in `limits.py`."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, NamedTuple

from schemas.enums import Reason


class Gauge(NamedTuple):
    """`piriscale_desired_{name}` and `piriscale_actual_{name}` of Prometheus."""

    name: str
    unit: str
    per_unit: float
    """So much of the limit is one of that unit."""


@dataclass(frozen=True, kw_only=True)
class Kind:
    """All there is to know of one kind of limit, wherever it is enforced."""

    option: str
    """Of the command line, and its field of the web page's form."""
    title: str
    write: str
    """How people write it."""
    parse: Callable[[str], Any]
    """The value that people mean. Raises ValueError."""
    show: Callable[[Any], str] = str
    """A value with its unit, exact and ready for `parse`."""
    plain: Callable[[Any], str] = str
    """A value for people, where the rest of a line says what it is."""
    in_unit_of: Callable[[int, int], str] | None = None
    """A value as a bare number in the unit of a second one. Needed if `plain` chooses between units."""
    noun: str
    phrase: str = "{}"
    """What people read around the plain value."""
    none: Callable[[Any], Any]
    """What "no limit" is written as on a node of this `Amount`: it cannot be written itself reliably."""
    measure: Callable[[Any], Any] = lambda value: value
    """What is compared of a value."""
    rounding: Callable[[int], int] = lambda _: 0
    """How far from a number that is asked for the one in force may be through rounding alone."""
    within: Callable[[Any, Any, Any], Any] | None = None
    """What the kernel makes of a value that other limits bound: those desired, else those in force."""
    part: str = ""
    """Its field of an `Amount`, such as the total of a node; empty: it takes no room."""
    shortage: Reason | None = None
    """Why it is refused when there is no room; None: it takes none, nothing is shared out."""
    gauge: Gauge | None = None

    def room(self, amount: Any) -> int:
        """The part of an `Amount` that belongs to this kind, or 0 if it has none."""
        return int(getattr(amount, self.part)) if self.part else 0

    def words(self, value: Any) -> str:
        """Format a value for people, such as "0.5 CPU". A value of None means no limit."""
        return f"unlimited {self.noun}" if value is None else self.phrase.format(self.plain(value))

    def portion(self, part: int, whole: int) -> str:
        """A part of a whole, for people: "0.91 of 2", "0.3 of 2 GiB"."""
        return f"{self.in_unit_of(part, whole) if self.in_unit_of else self.plain(part)} of {self.plain(whole)}"

    def same(self, wanted: Any, present: Any) -> bool:
        """Whether a limit in force is the one that was asked for."""
        if isinstance(wanted, int):
            return bool(abs(wanted - present) <= self.rounding(wanted))
        return bool(self.measure(wanted) == self.measure(present))

    def exceeds(self, wanted: Any, most: Any) -> bool:
        """Whether a limit allows what `most` does not."""
        return not self.same(wanted, most) and not self.measure(wanted) <= self.measure(most)
