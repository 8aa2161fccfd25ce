"""Judges whether declared containers fit their node together, by the rule that `recommend` uses."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, cycle, islice
from typing import Final

from components.cli.advice.whole_node import as_room, configured_room
from components.cli.checking.rules import baseline_of
from components.cli.readers.declared import Declared, Findings
from components.config.settings import Settings
from components.views.words.diagnoses import some_of
from schemas.limits import ROOMS, SETTINGS
lazy from components.cli.advice.fleet_nodes import FleetNodes
lazy from components.cli.advice.moments import describe
lazy from components.cli.checking.evidence import Evidence
lazy from components.cli.checking.maxima import maximum_of
lazy from components.cli.checking.yielding import claims_in_mode
lazy from components.sizing.fit import Claim, fit

NAMED_MAX: Final = 3
REPLICAS_MAX: Final = 64
"""Further replicas of a container count only with their baselines."""


def judge_capacity(
    findings: Findings, settings: Settings, evidence: Sequence[Evidence] = (), nodes: FleetNodes | None = None
) -> None:
    """Add a mistake for each resource that the node lacks.

    With a fleet's `evidence` and `nodes`, the needs at its worst moments count too. The node is then the smallest
    that has run these containers, unless the configuration has a capacity.
    """
    rooms = {**as_room(nodes.smallest_room if nodes else None), **configured_room(settings)}
    for limit, kind in ROOMS.items():
        if limit not in rooms:
            key = SETTINGS[limit].key
            text = f"whether the {kind.noun} limits fit a node is not checked; set {key} in [node_agent] capacity"
            findings.note("", "", text)
            continue
        baselines = [
            (container, (baseline_of(settings, container).number(limit) or 0) * container.replicas)
            for container in findings.containers
            if container.replicas
        ]
        baselines.sort(key=lambda pair: -pair[1])
        claims = [(claim, known.container) for known in evidence for claim in _claims(settings, known, limit)]
        measured = {id(container) for _, container in claims}
        if unlimited := [
            container.service for container, size in baselines if not size and id(container) not in measured
        ]:
            findings.note("", "", f"without a {kind.noun} limit, and so not counted: {some_of(unlimited)}")
        together = sum(size for _, size in baselines)
        if together > rooms[limit]:
            _report_baselines(findings, limit, baselines, rooms[limit])
        elif nodes and claims:
            _judge_moments(findings, settings, limit, claims, nodes, all_baselines=together, room=rooms[limit])


def _report_baselines(
    findings: Findings, limit: str, largest_first: Sequence[tuple[Declared, int]], room: int
) -> None:
    kind = ROOMS[limit]
    together = sum(size for _, size in largest_first)
    largest = [
        f"{_with_replicas(container)} {kind.words(size)}" for container, size in largest_first[:NAMED_MAX] if size
    ]
    first = largest_first[0][0]
    findings.mistake(
        first.place,
        first.service,
        f"the {kind.noun} limits add up to {kind.words(together)}, but only {kind.words(room)} "
        f"may be allocated on the node. The largest: {', '.join(largest)}. Lower some limits or replicas, "
        "or set `overcommit` in [resource_manager]",
    )


def _with_replicas(container: Declared) -> str:
    return container.service if container.replicas == 1 else f"{container.service} ({container.replicas} replicas)"


def _claims(settings: Settings, evidence: Evidence, limit: str) -> Iterator[Claim]:
    """Yield one claim for each replica. The vehicles may have had fewer or more, each with its own name."""
    container = evidence.container
    baseline = baseline_of(settings, container).number(limit)
    if baseline is None and limit == "cpu_limit":
        return  # it takes the CPU that is left, and yields to the others
    maximum = maximum_of(settings, container, limit)
    by_name: dict[str, Claim] = {}
    for row in evidence.rows:
        needed = row.spreads[limit].needed
        known = by_name.get(row.name)
        by_name[row.name] = Claim(
            name=row.name,
            baseline=baseline,
            maximum=maximum.value if maximum else None,
            typical=max(ROOMS[limit].room(row.typical), known.typical if known else 0),
            peak=max(needed.value if needed else 0, known.peak if known else 0),
        )
    highest_first = sorted(by_name.values(), key=lambda claim: (-claim.peak, claim.name))
    yield from islice(cycle(highest_first), min(container.replicas, REPLICAS_MAX))


def _judge_moments(
    findings: Findings,
    settings: Settings,
    limit: str,
    claims: Sequence[tuple[Claim, Declared]],
    nodes: FleetNodes,
    *,
    all_baselines: int,
    room: int,
) -> None:
    kind = ROOMS[limit]
    without_data = all_baselines - sum(claim.baseline or 0 for claim, _ in claims)
    others = Claim(name="", baseline=without_data, maximum=without_data)
    whole = [others, *(claim for claim, _ in claims)]
    moments = nodes.moments(limit)
    peak = fit(limit, whole, moments)
    if peak.lacks(room):
        modes = {None, *settings.known_modes, *(moment.mode for moment in moments)}
        in_modes = {mode: [others, *claims_in_mode(settings.in_mode(mode), limit, claims)] for mode in modes}
        peak = fit(limit, whole, moments, in_modes=in_modes)
        if not peak.lacks(room):
            _note_givers(findings, limit, set(chain(*in_modes.values())).difference(whole))
    if peak.lacks(room):
        containers = {claim.name: container for claim, container in claims}
        neediest = containers[next(iter(peak.raised))]
        findings.mistake(
            neediest.place,
            neediest.service,
            f"the node lacks {kind.words(peak.lacks(room))}: {describe(limit, peak)}. With the baselines of the "
            f"others, the {kind.noun} limits then add up to {kind.words(peak.required)}, but only "
            f"{kind.words(room)} may be allocated. Take the baselines of `piriscale recommend`, or a larger node",
        )
    elif peak.untimed:
        findings.note(
            "",
            "",
            f"whether the {kind.noun} peaks of {some_of(peak.untimed)} come together with others is not known, "
            "so the node was checked for one peak at a time",
        )


def _note_givers(findings: Findings, limit: str, lowered: Iterable[Claim]) -> None:
    """Only the worst moments are kept, so they may hide a lower peak at which nobody gave."""
    names = some_of(sorted({claim.name for claim in lowered}))
    findings.note(
        "",
        "",
        f"the {ROOMS[limit].noun} limits fit only because of what {names} can lend or must give up in a mode; "
        "a peak at another time may find less room",
    )
