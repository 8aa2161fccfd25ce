"""Compares the maxima of declared containers with what a fleet has needed."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from components.common.first_run import default_memory_max
from components.common.labels.merging import policy_for, stable_name, thresholds_for
from components.common.settings import Settings
from components.tools.cli.fleet.rows import Fleet, Row, highest
from components.tools.cli.fleet.tables import short_image
from components.tools.cli.gate.declared import Declared, Findings
from components.tools.cli.gate.rules import baseline_of
from components.tools.overview.diagnoses import some_of
from schemas.limits import ROOMS, SETTINGS


def judge_needs(findings: Findings, settings: Settings, fleet: Fleet) -> None:
    """Add a mistake for each maximum that some vehicle has exceeded, and a note for what was not compared."""
    for name, why in sorted(fleet.refused.items()):
        findings.note(name, "", f"left out: {why}")
    index, unknown = _Index(fleet.rows), []
    for one in findings.containers:
        if not (rows := index.rows_of(one)):
            unknown.append(one.service)
        for text in _shortfalls(settings, one, rows):
            findings.mistake(one.place, one.service, text)
        if leaking := sorted({vehicle for row in rows for vehicle in row.leaking}):
            findings.note(one.place, one.service, f"likely a memory leak in {some_of(leaking)}")
    if unknown:
        text = f"the fleet has no data of {some_of(unknown)}; `piriscale recommend` lists the names that it has"
        (findings.mistake if len(unknown) == len(findings.containers) else findings.note)("", "", text)


class _Index:
    """Finds the rows of a declared container, of all images: a manifest has no id of its image."""

    def __init__(self, rows: Sequence[Row]) -> None:
        self._by_name: defaultdict[str, list[Row]] = defaultdict(list)
        self._by_service: defaultdict[str, defaultdict[str, list[Row]]] = defaultdict(lambda: defaultdict(list))
        """The rows of a compose service, by project."""
        for row in rows:
            self._by_name[row.name].append(row)
            if (made := row.example.deployment) and made.tool == "compose" and made.member:
                self._by_service[made.member][made.name or ""].append(row)

    def rows_of(self, one: Declared) -> list[Row]:
        """A compose project is named after its folder, so a service that only one project has counts as well."""
        projects = self._by_service[one.service]
        for project, rows in projects.items():
            if one.workload == f"{project}_{one.service}_1":
                return rows
        named = self._by_name[one.workload] or self._by_name[stable_name(one.labels) or ""]
        is_compose = one.workload.endswith(f"_{one.service}_1")
        return named or (next(iter(projects.values())) if is_compose and len(projects) == 1 else [])


def _shortfalls(settings: Settings, one: Declared, rows: Sequence[Row]) -> Iterator[str]:
    for limit, kind in ROOMS.items():
        needed = highest(*(row.spreads[limit].needed for row in rows))
        maxima = [_maximum(settings.in_mode(mode), one, limit) for mode in _modes(settings)]
        if needed is None or None in maxima:
            continue
        most, remedy = max(filter(None, maxima))
        if most < needed.value:
            row = next(row for row in rows if row.spreads[limit].needed is needed)
            image = f" with the image {short_image(row)}" if len({row.image_id for row in rows}) > 1 else ""
            enough = kind.show(max(needed.value, *(row.recommended.number(limit) or 0 for row in rows)))
            yield (
                f"its {kind.noun} can reach only {kind.words(most)}, but {needed.report.vehicle} has needed "
                f"{kind.words(needed.value)}{image}; {remedy.format(enough)}"
            )


def _modes(settings: Settings) -> set[str | None]:
    """The need is that of the hardest mode, so it is compared with the highest maximum of any mode."""
    return {None, *(policy.mode for policy in settings.policy)}


def _maximum(settings: Settings, one: Declared, limit: str) -> tuple[int, str] | None:
    """The highest limit that it can get, and how to make that `{}`; None: only its node bounds it."""
    if (baseline := baseline_of(settings, one).number(limit)) is None:
        return None
    policy, key = policy_for(settings, one.workload, one.labels), SETTINGS[limit].key
    create, label = "create it with {0}", f"the label piriscale.{key}-max={{0}}"
    bounds = []
    if not policy.scale_unit and (of_unit := one.unit_limits.number(limit)):
        bounds.append((of_unit, "raise the limit of its unit to {0}, or add piriscale.scale-unit=true"))
    is_off = policy.observe or settings.policy_manager.observe or (one.labels and one.labels.untouchable)
    if is_off or thresholds_for(settings, one.workload, one.labels) is None:
        bounds.append((baseline, f"piriscale does not raise it, so {create}"))
    elif (most := policy.max.number(limit)) is not None:
        is_configured = settings.policy_of(one.workload, stable_name(one.labels)).max.number(limit) is not None
        place = f"max.{key} of its policy to {{0}}" if is_configured else label
        bounds.append((max(most, baseline), f"set {place}"))
    elif limit == "memory_limit" and (most := default_memory_max(policy, baseline)) is not None:
        bounds.append((most, f"{create}, or give it {label}"))
    return min(bounds, key=lambda bound: bound[0], default=None)
