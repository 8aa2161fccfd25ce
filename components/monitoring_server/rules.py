"""The rules by which one workload is judged, from the configuration and its labels. Pure."""

from dataclasses import dataclass
from typing import Final

from components.common.labelled import named_uses, policy_for, thresholds_for, thresholds_of_lender
from components.common.monitoring_settings import MonitoringSettings, ThresholdSettings
from components.common.settings import Settings
from components.common.signs import Signs
from schemas.labels import OwnPolicy
from schemas.performance import USE_METRICS

CPU: Final = "cpu_percent"
THROTTLED: Final = "throttled_percent"
MEMORY: Final = "memory_percent"


@dataclass(frozen=True)
class Threshold:
    """The value beyond which a metric counts as degraded."""

    metric: str
    value: float
    lower_is_worse: bool = False


@dataclass(frozen=True)
class Rules:
    """How a workload is judged."""

    settings: MonitoringSettings
    thresholds: tuple[Threshold, ...]
    named: frozenset[str]
    """The thresholds on use that somebody asked for. The others are defaults, which judge with more care."""
    signs: Signs
    confirms: bool
    """Whether use at the CPU limit confirms a bad sample of the application. Else `needed` of them must come."""
    startup: bool
    """Whether the workload gets a start-up boost."""


def rules_of(settings: Settings, workload: str, labels: OwnPolicy | None, *, lends: bool) -> Rules:
    """The rules of a workload with the labels `labels`. One bad sample of any kind degrades a lender."""
    policy = policy_for(settings, workload, labels)
    found = (thresholds_of_lender if lends else thresholds_for)(settings, workload, labels)
    confirms = bool(found and found.app_thresholds) and not settings.monitoring.model_fields_set & {
        "window",
        "needed",
    }
    return Rules(
        settings.monitoring.model_copy(update={"needed": 1}) if lends else settings.monitoring,
        tuple(thresholds_of(found)) if found else (),
        USE_METRICS if lends else named_uses(settings, workload, labels),
        Signs.of(policy),
        confirms,
        policy.startup is not None,
    )


def thresholds_of(found: ThresholdSettings) -> list[Threshold]:
    """The thresholds of a workload: symptoms that users feel first, then their causes."""
    uses = [(name, getattr(found, name), False) for name in (CPU, THROTTLED, MEMORY)]
    return [Threshold(*one) for one in (*found.app_thresholds, *uses) if isinstance(one[1], float)]
