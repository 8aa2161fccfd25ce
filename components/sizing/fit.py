"""Decides whether limits fit a node. Both `recommend` and `check` ask this module.

    Limits fit if, at every moment, what the containers take adds up to no more than the node has.

A container takes its baseline, whether it uses that or not. If it needs more and piriscale may raise it, it takes
that need and a margin, up to its maximum. Beside the moments that were seen, each container's own peak must fit
while the others are at their typical needs. So data without moments still gives a lower bound.
"""

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from schemas.messages.moments import Moment
from schemas.units import MILLICORES_PER_CPU

RAISE_MARGIN_MIB: Final = 12
"""The watcher keeps a memory limit at least this far above the usage."""
GROWING_MARGIN_MIB: Final = 60
"""While a container grows, the watcher keeps room for 40 ms of that. One thread fills no more than this."""
RAISE_MARGIN_CPU: Final = 1.1
"""The watcher leaves a service a tenth more CPU than it uses."""
PEAK_SEEN_SHARE: Final = 0.8
"""A moment shows a workload's peak if it has this share of that peak."""


@dataclass(frozen=True, kw_only=True)
class Claim:
    """A claim says what one container has and needs of one resource, in millicores or MiB."""

    name: str
    """The name under which the moments list it. Replicas may share one."""
    baseline: int | None
    """It is None if the container has no limit, and takes what it needs."""
    maximum: int | None
    """It equals the baseline if piriscale does not raise the limit, and is None if only the node bounds it."""
    typical: int = 0
    """What the container needs in a moment that does not list it."""
    peak: int = 0
    """Its highest need. A moment never counts with more, because it may be older than the remembered peaks."""


@dataclass(frozen=True)
class Fit:
    """How much of one resource a node must have for some containers, and why."""

    required: int
    """What the containers take together at the worst moment. They fit if the node's room is no less."""
    baselines: int
    """The sum of their baselines."""
    moment: Moment | None
    """The worst moment. It is None if the baselines decide, or a single peak that no moment shows."""
    raised: Mapping[str, int]
    """The needs of the containers that take more than their baselines at that moment, the largest first."""
    untimed: tuple[str, ...]
    """The containers that need a raise for a peak which no moment shows. It may have met other peaks."""

    def lacks(self, room: int) -> int:
        """Return what a node with this room lacks, or 0 if the limits fit."""
        return max(0, self.required - room)


def fit(
    limit: str,
    claims: Sequence[Claim],
    moments: Sequence[Moment],
    growth: float = 1.0,
    *,
    foreseen: Sequence[Moment] = (),
    while_growing: bool = False,
    in_modes: Mapping[str | None, Sequence[Claim]] = frozendict(),
) -> Fit:
    """Judge the claims on "cpu_limit" or "memory_limit" of one node, as if each need were `growth` times as high.

    Workloads that the moments list but that have no claim do not count. The `foreseen` moments were not seen, but
    must fit as well. With `while_growing`, peaks of memory that meet may also grow at the same time.
    `in_modes` has the same claims for each mode of the vehicle, if some keep less than their baselines there.
    """
    at_rest = [_taken(limit, claim, claim.typical, growth) for claim in claims]
    required = min([sum(at_rest), *_totals_in_modes(limit, in_modes, None, {}, growth)])
    worst_moment = None
    worst_needs = {}
    for moment, needs in _situations(claims, moments, foreseen):
        total = sum(
            _taken(limit, claim, needs[claim.name], growth) if claim.name in needs else resting
            for claim, resting in zip(claims, at_rest, strict=True)
        )
        total = min([total, *_totals_in_modes(limit, in_modes, moment, needs, growth)])
        if while_growing and limit == "memory_limit":
            total += _kept_by_growing_neighbours(claims, needs, growth)
        if total > required:
            required = total
            worst_moment = moment
            worst_needs = needs
    # A node with room for all peaks at once needs no more, because the baselines can then cover them.
    all_peaks = sum(taken_at_peak(limit, claim, growth) for claim in claims)
    return Fit(
        required=min(required, all_peaks),
        baselines=sum(claim.baseline or 0 for claim in claims),
        moment=worst_moment,
        raised=_raised(limit, claims, worst_needs, growth),
        untimed=tuple(sorted({claim.name for claim in claims if _is_untimed(limit, claim, moments)})),
    )


def taken_at_peak(limit: str, claim: Claim, growth: float = 1.0) -> int:
    """Return the limit that a container has at its own peak, if that is `growth` times as high."""
    return _taken(limit, claim, claim.peak, growth)


def _situations(
    claims: Iterable[Claim], moments: Sequence[Moment], foreseen: Iterable[Moment]
) -> Iterator[tuple[Moment | None, dict[str, int]]]:
    """Yield the needs at each moment, and then each peak on its own."""
    for moment in (*moments, *foreseen):
        yield moment, moment.needs
    for claim in claims:
        yield _moment_of_peak(claim, moments), {claim.name: claim.peak}


def _totals_in_modes(
    limit: str,
    in_modes: Mapping[str | None, Sequence[Claim]],
    moment: Moment | None,
    needs: Mapping[str, int],
    growth: float,
) -> Iterator[int]:
    """Yield what the claims take in the mode of a moment. Needs without a moment may have come in any mode."""
    for mode, claims in in_modes.items():
        if moment is None or moment.mode == mode:
            yield sum(_taken(limit, claim, needs.get(claim.name, claim.typical), growth) for claim in claims)


def _moment_of_peak(claim: Claim, moments: Iterable[Moment]) -> Moment | None:
    """Return the moment that comes closest to a container's peak, or None if no moment shows that peak."""
    showing = [moment for moment in moments if moment.needs.get(claim.name, -1) >= PEAK_SEEN_SHARE * claim.peak]
    return max(showing, key=lambda moment: moment.needs[claim.name], default=None)


def _taken(limit: str, claim: Claim, seen_need: int, growth: float) -> int:
    """Return the limit that a container has while it has this need."""
    need = min(seen_need, claim.peak)
    expected = math.ceil(need * growth)
    if claim.baseline is None:
        return expected
    if limit == "memory_limit":
        if expected <= claim.baseline:
            return claim.baseline
        raised = expected + RAISE_MARGIN_MIB
    else:
        if need <= claim.baseline:  # a shortage of CPU kills nobody, so a baseline needs no room for growth
            return claim.baseline
        # A margin adds no processor, because one busy thread cannot use more than one.
        whole_processors = math.ceil(need / MILLICORES_PER_CPU) * MILLICORES_PER_CPU
        raised = min(math.ceil(expected * RAISE_MARGIN_CPU), whole_processors)
    if claim.maximum is not None:
        raised = min(raised, claim.maximum)
    return max(claim.baseline, raised)


def _kept_by_growing_neighbours(claims: Iterable[Claim], needs: Mapping[str, int], growth: float) -> int:
    """Return the further memory that a raise cannot get, because the others that are raised still grow."""
    margins = []
    for claim in claims:
        if claim.baseline is None or claim.name not in needs:
            continue
        raised_by = _taken("memory_limit", claim, needs[claim.name], growth) - claim.baseline
        if raised_by:
            margins.append(min(raised_by, GROWING_MARGIN_MIB - RAISE_MARGIN_MIB))
    return sum(margins) - min(margins, default=0)


def _raised(limit: str, claims: Iterable[Claim], needs: Mapping[str, int], growth: float) -> dict[str, int]:
    raised = {}
    for claim in claims:
        need = min(needs.get(claim.name, claim.typical), claim.peak)
        if _taken(limit, claim, need, growth) > (claim.baseline or 0):
            raised[claim.name] = need
    return dict(sorted(raised.items(), key=lambda entry: (-entry[1], entry[0])))


def _is_untimed(limit: str, claim: Claim, moments: Iterable[Moment]) -> bool:
    if taken_at_peak(limit, claim) <= (claim.baseline or 0):
        return False
    # The peak of CPU includes bursts that are shorter than a moment, so any moment with the workload counts.
    if limit == "cpu_limit":
        return not any(claim.name in moment.needs for moment in moments)
    return _moment_of_peak(claim, moments) is None
