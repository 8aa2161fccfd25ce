"""What is remembered of a service's peaks. It is stored, and ages only while piriscale runs. Pure."""

from dataclasses import dataclass, replace
from typing import NamedTuple, Self

from components.policy_manager.measurement import tuning


class Peak(NamedTuple):
    """The highest need in one slot of time, which began at `running_s`."""

    running_s: float
    millicores: int


@dataclass(frozen=True, kw_only=True)
class Headroom:
    """The peak needs of one program under one baseline. Another image, or the owner's new limit, begins anew."""

    program: str
    """Its stable name and its image; empty: not known yet."""
    baseline: int
    by_hand: bool = False
    peaks: tuple[Peak, ...] = ()
    """The oldest first. Each is lower than the one before it."""

    @property
    def peak_need(self) -> int:
        """Millicores."""
        return self.peaks[0].millicores if self.peaks else 0

    def with_need(self, millicores: int, running_s: float, keep_s: float) -> Self:
        """A copy that has seen this need, without the peaks that are older than `keep_s`."""
        peaks = tuple(one for one in self.peaks if running_s - one.running_s < keep_s)
        slot = peaks[-1] if peaks and running_s - peaks[-1].running_s < keep_s / tuning.PEAK_SLOTS else None
        if millicores > (slot.millicores if slot else self.baseline) * tuning.MARGIN:
            if peaks and peaks[0].millicores / tuning.MARGIN <= millicores <= peaks[0].millicores * tuning.MARGIN:
                millicores = peaks[0].millicores  # the same peak again
            peaks = (*(one for one in peaks if one.millicores > millicores), Peak(running_s, millicores))
        return replace(self, peaks=peaks)

    def at_most(self, millicores: int) -> Self:
        """A copy whose peaks are no higher than this."""
        cut = [one._replace(millicores=millicores) for one in self.peaks if one.millicores >= millicores]
        peaks = (*cut[-1:], *self.peaks[len(cut) :])
        return replace(self, peaks=tuple(one for one in peaks if one.millicores > self.baseline))
