"""The keys that the routes had in the first release. The page no longer reads them, but programs may.

Where the second release changed a type (`desired` of a workload, `simulated` of the page), that one holds.
"""

from typing import Any, Final

from components.common.settings.http import FormUse
from components.tools.overview.actions import Action
from components.tools.overview.events import LEVEL_OF_PRESENCE, Level
from components.tools.overview.newest import Key
from components.tools.overview.overview import Overview
from components.tools.overview.steps import Step, level_of_outcome
from components.tools.overview.timeline import Timeline
from schemas.enums import Reason
from schemas.operations import ComponentStatus
from schemas.units import BYTES_PER_MIB
from schemas.wording import describe, describe_actual

Keys = dict[str, Any]

_MEANING: Final = {reason: f"{reason.short[0].upper()}{reason.short[1:]}." for reason in Reason}
_AMOUNTS: Final = ("total", "allocated", "reserved", "available")


def of_page(overview: Overview, form_use: FormUse) -> Keys:
    """For the section `about`."""
    return {"scale_form": form_use is FormUse.SCALE, "meaning": _MEANING, "left_out": overview.left_out}


def of_node(overview: Overview, node: str) -> Keys:
    """For the section `nodes`."""
    keys: Keys = {}
    if (capacity := overview.nodes.get(node)) is not None:
        keys["unlimited"] = capacity.unlimited
        for part in ("cpu", "memory"):
            keys[part] = {amount: getattr(getattr(capacity, amount), part) for amount in _AMOUNTS}
    if (load := overview.measures.loads.get(node)) is not None:
        used, total = load.used_memory // BYTES_PER_MIB, load.total_memory // BYTES_PER_MIB
        keys["load"] = {"cpu_percent": round(load.cpu_usage, 1), "memory": used, "memory_total": total}
    return keys


def of_workload(overview: Overview, key: Key) -> Keys:
    """For the section `workloads`."""
    state, pause = overview.workloads[key], overview.pause_of(key)
    use, app = overview.measures.uses.get(key), overview.measures.apps.get(key)
    optional = {
        "reason": state.reason,
        "message": state.message,
        "paused": pause and str(pause),
        "use": use and use.usage and {"cpu": use.usage.cpu, "memory": use.usage.memory},
        "measures": app and app.model_dump(include={"latency_ms", "throughput", "fps"}, exclude_none=True),
        "last_failure": state.last_failure and {"reason": state.last_failure.reason, "at": state.last_failure.ts},
    }
    return {
        "actual": state.actual and {"cpu": state.actual.cpu_limit, "memory": state.actual.memory_limit},
        "desired_text": describe(state.desired),
        "actual_text": describe_actual(state.actual, state.desired),
        "generation": state.generation,
        "degraded": key in overview.degraded,
        **{name: value for name, value in optional.items() if value is not None},
    }


def of_action(action: Action) -> Keys:
    """A row of the section `actions`."""
    status = action.status
    return {
        **{name: getattr(status, name) for name in ("action_id", "node", "state", "phase", "outcome", "reason")},
        "workload": status.workload_id,
        "waiting": action.waiting,
        "level": level_of_outcome(status.outcome, status.reason) if status.outcome else Level.BUSY,
        "message": status.message,
        "target_text": describe(action.target),
        "actual_text": status.actual and describe_actual(status.actual, action.target),
        "dry_run": status.dry_run,
        "cause": status.cause.type,
        "began": action.began_ms,
        "since": action.since_ms,
        "timings_ms": status.timings_ms,
    }


def of_timeline(line: Timeline) -> Keys:
    """For the section `timelines`, the marks of a series, and one time line."""
    action, before = line.action, line.action.before if line.action else line.event and line.event.limits
    return {
        "action_id": action and action.status.action_id,
        "before_text": describe(before) if before and not before.empty else None,
        "target_text": action and describe(action.target),
        "actual_text": action and action.status.actual and describe_actual(action.status.actual, action.target),
        "repeats": line.repeats,
    }


def of_step(step: Step) -> Keys:
    """For the steps of a time line."""
    times = {"at": step.at_ms, "after_ms": step.since_start_ms, "took_ms": step.since_last_ms}
    return {name: round(value, 2) for name, value in times.items()}


def of_component(status: ComponentStatus) -> Keys:
    """For the section `components`."""
    level = LEVEL_OF_PRESENCE[status.state]
    return {"component": status.component, "instance": status.instance, "state": status.state, "level": level}
