"""Policies and thresholds: the configuration comes first, and container labels fill its gaps. Pure."""

from components.common.settings import PolicySettings, Settings, StartupSettings, ThresholdSettings
from schemas.labels import OwnPolicy
from schemas.limits import Limits


def policy_for(settings: Settings, workload: str, own: OwnPolicy | None) -> PolicySettings:
    """The policy of a workload whose labels say `own`."""
    found = settings.policy_of(workload)
    if own is None:
        return found
    most = Limits(cpu_limit=own.cpu_max, memory_limit=own.memory_max).merged(found.max)
    least = Limits(cpu_limit=own.cpu_min, memory_limit=own.memory_min).merged(found.min).at_most(most)
    told = own.model_dump(include={"factor", "priority", "lend"}, exclude_none=True)
    if own.startup_cpu is not None:
        lasts = {} if own.startup_s is None else {"for_s": own.startup_s}
        told["startup"] = StartupSettings(cpu=own.startup_cpu, **lasts)
    said = {name: value for name, value in told.items() if name not in found.model_fields_set}
    return found.model_copy(update={"min": least, "max": most, **said})


def thresholds_for(settings: Settings, workload: str, own: OwnPolicy | None) -> ThresholdSettings | None:
    """The thresholds of a workload whose labels say `own`; None: it is not watched.

    A latency in a label works like one in the configuration: the use of CPU and memory is watched, too.
    """
    found = settings.thresholds_of(workload)
    if own is None or own.latency_ms is None or (found is not None and found.latency_ms is not None):
        return found
    policy = settings.policy_of(workload)
    watched = found or ThresholdSettings(
        workload=workload, cpu_percent=policy.cpu_percent, memory_percent=policy.memory_percent
    )
    return watched.model_copy(update={"latency_ms": own.latency_ms})


def thresholds_of_lender(settings: Settings, workload: str, own: OwnPolicy | None) -> ThresholdSettings:
    """The thresholds of a workload that lends room. Its usage is always watched, with its policy's percentages."""
    found = thresholds_for(settings, workload, own) or ThresholdSettings(workload=workload)
    names = {"cpu_percent", "memory_percent", "throttled_percent"}
    return found.model_copy(update=settings.policy_of(workload).model_dump(include=names))
