"""Reads a container from what Podman's API says about it. This module does no I/O."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from itertools import pairwise
from typing import Any, Final

from pydantic import ValidationError

from components.node_agent.cgroup.kinds import CGROUP_KINDS
from components.node_agent.heaps import program_of
from components.node_agent.runtime import Container, ContainerState, workload_name
from schemas.limits import Limits
from schemas.messages.node import STATED_MAX

_STATES: Final = {
    "running": ContainerState.RUNNING,
    "stopping": ContainerState.RUNNING,
    "paused": ContainerState.PAUSED,
    "stopped": ContainerState.RESTARTING,
    "initialized": ContainerState.RESTARTING,
    "restarting": ContainerState.RESTARTING,
}
"""Between two runs Podman reports "stopped" or "initialized". If no run follows, it soon reports "exited"."""
_ENDED: Final = ("stopped", "exited")
_ROOTFUL_NAMESPACES: Final = ("/run/netns/", "/var/run/netns/")
"""Only these networks can be reached from the machine. A rootless bridge is inside a namespace of its own."""
_LIMIT_OF_FILE: Final = {
    file: name for name, kind in CGROUP_KINDS.items() for file in (kind.files[1], *kind.beside[1])
}
LOOPBACK: Final = "127.0.0.1"


def from_list(row: Mapping[str, Any]) -> Container:
    """Read a container from a row of `containers/json`. Its start is known to the second only.

    The row does not show whether a RESTARTING container has a restart policy.
    """
    started_at = max(0, int(row.get("StartedAt") or 0)) * 1000
    ended = row.get("State") in _ENDED
    return Container(
        name=workload_name(str((row.get("Names") or [""])[0]), str(row["Id"])),
        id=str(row["Id"]),
        state=_STATES.get(str(row.get("State")), ContainerState.STOPPED),
        image_id=str(row.get("ImageID") or ""),
        image_name=str(row.get("Image") or ""),
        started_at=started_at,
        ended_at=_end_of_run(started_at, int(row.get("ExitedAt") or 0) * 1000) if ended else None,
        pid=int(row.get("Pid") or 0),
        infra=bool(row.get("IsInfra")),
        pod=str(row.get("Pod") or ""),
        labels=row.get("Labels") or {},
        exit_code=int(row.get("ExitCode") or 0) if ended else None,
    )


def from_inspect(body: Mapping[str, Any]) -> Container:
    """Read a container from `containers/{id}/json`. It has the labels of its image, and no annotations."""
    state = body.get("State") or {}
    config = body.get("Config") or {}
    status = _STATES.get(str(state.get("Status")), ContainerState.STOPPED)
    started_at = epoch_ms(str(state.get("StartedAt") or ""))
    starts_again = started_at > 0 and _restarts(body, failed=bool(state.get("ExitCode")))
    if status is ContainerState.RESTARTING and not starts_again:
        status = ContainerState.STOPPED
    stored = _created_with(body.get("HostConfig") or {})
    ended = state.get("Status") in _ENDED
    return Container(
        name=workload_name(str(body["Name"]), str(body["Id"])),
        id=str(body["Id"]),
        state=status,
        image_id=str(body.get("Image") or ""),
        image_name=str(body.get("ImageName") or ""),
        started_at=started_at,
        ended_at=_end_of_run(started_at, epoch_ms(str(state.get("FinishedAt") or ""))) if ended else None,
        pid=int(state.get("Pid") or 0),
        restarts=_restarts(body, failed=True),
        has_restart_policy=_restart_policy(body).get("Name") in ("always", "unless-stopped", "on-failure"),
        restart_count=max(0, int(body.get("RestartCount") or 0)),
        infra=bool(body.get("IsInfra")),
        pod=str(body.get("Pod") or ""),
        created_with=stored,
        options=_options(config.get("CreateCommand") or ()),
        starts_with=stored,
        address=address_of(body),
        exit_code=int(state.get("ExitCode") or 0) if ended else None,
        # Many versions miss a kill, so a flag that is not set proves nothing.
        oom_killed=(ended and _oom_killed(state)) or None,
        is_checkpointed=ended and bool(state.get("Checkpointed")),
        labels=config.get("Labels") or {},
        program=program_of([body.get("Path") or "", *(body.get("Args") or ())], config.get("Env") or ()),
    )


def after_restore(container: Container, body: Mapping[str, Any], at_ms: int) -> Container | None:
    """Return a checkpointed container with the failure of its restore at `at_ms`, or None if `body` shows none.

    Podman's event is the same for a failure. But a success sets `Restored`, which only a later end can undo.
    """
    state = body.get("State") or {}
    finished_at = epoch_ms(str(state.get("FinishedAt") or ""))
    if state.get("Restored") or finished_at > at_ms:
        return None
    # A script may have started it afresh by now, which leaves the time of the checkpoint as it is.
    return replace(container, restore_failed_at=at_ms, ended_at=finished_at or None)


def _end_of_run(started_at: int, finished_at: int) -> int | None:
    """After a power failure, Podman still shows the end of an earlier run, or Go's zero time."""
    return finished_at if 0 < started_at <= finished_at else None


def exit_code_in(attributes: Mapping[str, Any]) -> int | None:
    """Return the exit code in the attributes of an event, if they have one."""
    code = str(attributes.get("containerExitCode", ""))
    return int(code) if code.isdigit() else None


def _oom_killed(state: Mapping[str, Any]) -> bool:
    """The flag stays set after the kill of any process, so a run that was stopped or has succeeded ignores it."""
    return bool(state.get("OOMKilled") and state.get("ExitCode") and not state.get("StoppedByUser"))


def network_mode_of(body: Mapping[str, Any]) -> str:
    """Return the network mode, such as "host" or "container:" and an id. It is empty if Podman names none."""
    return str((body.get("HostConfig") or {}).get("NetworkMode") or "")


def address_of(body: Mapping[str, Any]) -> str | None:
    """Return the address at which the machine reaches a container, or None if it cannot."""
    if network_mode_of(body) == "host":
        return LOOPBACK
    settings = body.get("NetworkSettings") or {}
    if not str(settings.get("SandboxKey")).startswith(_ROOTFUL_NAMESPACES):
        return None
    networks = [settings, *(settings.get("Networks") or {}).values()]
    addresses = (network.get(key) for key in ("IPAddress", "GlobalIPv6Address") for network in networks)
    return next((str(address) for address in addresses if address), None)


def _created_with(host: Mapping[str, Any]) -> Limits | None:
    """Read the limits of a HostConfig: up to Podman 5.0 those of the creation, and later those stored last."""
    values = {name: kind.created(host) for name, kind in CGROUP_KINDS.items()}
    try:
        return Limits.model_validate({name: value for name, value in values.items() if value})
    except ValidationError:
        return None


def _options(command: Sequence[str]) -> dict[str, str]:
    """Return the limits in the command that created a container, apart from those of `_created_with`."""
    options: dict[str, str] = {}
    for word, following in pairwise([*command, ""]):
        assignment = word if "=" in word else f"{word}={following}"
        option, _, value = assignment.partition("=")
        given = {"--pids-limit": f"pids.max={value}", "--cgroup-conf": value}.get(option, "")
        for setting in given.split(","):
            if name := _LIMIT_OF_FILE.get(setting.partition("=")[0]):
                options[name] = f"{options.get(name, '')} {setting}".strip()[:STATED_MAX]
    return options


def _restart_policy(body: Mapping[str, Any]) -> Mapping[str, Any]:
    return (body.get("HostConfig") or {}).get("RestartPolicy") or {}


def _restarts(body: Mapping[str, Any], *, failed: bool) -> bool:
    """Whether the restart policy starts a container again after an end, with or without a failure."""
    policy = _restart_policy(body)
    if policy.get("Name") != "on-failure":
        return policy.get("Name") in ("always", "unless-stopped")
    retries_max = int(policy.get("MaximumRetryCount") or 0)
    return failed and (retries_max == 0 or int(body.get("RestartCount") or 0) < retries_max)


def epoch_ms(text: str) -> int:
    """Convert a time as Go writes it to epoch milliseconds. Go's zero time and invalid text give 0."""
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        return 0
    if moment.tzinfo is None:
        moment = moment.replace(tzinfo=UTC)
    return max(0, int(moment.timestamp() * 1000)) if moment.year > 1 else 0
