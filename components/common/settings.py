"""The configuration: one TOML file for all components, validated whole at start. An empty file runs."""

import hashlib
import os
import re
import socket
import tomllib
from collections.abc import Iterable
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Annotated, Any, Final, Literal, TypeVar

from pydantic import BaseModel, Field, ValidationError, model_validator

from components.common.broker_settings import BrokerSettings, Section
from components.common.http_settings import DashboardSettings, FormUse, MetricsSettings
from components.common.monitoring_settings import MonitoringSettings as MonitoringSettings
from components.common.monitoring_settings import ThresholdSettings as ThresholdSettings
from components.common.policy_settings import PolicySettings as PolicySettings
from components.common.policy_settings import StartupSettings as StartupSettings
from components.common.quantities import Measure as Measure
from components.common.quantities import Mode as Mode
from components.common.quantities import Pattern as Pattern
from components.common.quantities import Percent as Percent
from components.common.quantities import ReservedSettings
from components.common.quantities import Seconds as Seconds
from components.common.quantities import Share as Share
from components.common.source_settings import SourceSettings
from schemas.limits import SETTINGS, Limits
from schemas.message import NAME_PATTERN
from schemas.topics import RESERVED, Role, reserved_text

_WITH_PASSWORD: Final = re.compile(r"(://).*@")
"""Finds a password in a URL. Such a URL is refused, and the error text must not repeat the password."""


class SettingsError(ValueError):
    """The configuration is wrong; the text names each key, its value and what is allowed."""


RETRIES_MAX: Final = 100


def _default_node() -> str:
    return re.sub(r"[^A-Za-z0-9._-]", "-", socket.gethostname())[:128] or "unnamed"


class NodeAgentSettings(Section):
    """The agent of one node."""

    node: Annotated[str, Field(pattern=NAME_PATTERN)] = Field(default_factory=_default_node)
    runtime: Literal["podman", "simulated"] = "podman"
    podman_url: str | None = None
    metrics_interval_s: Seconds = 1.0
    sync_interval_s: Seconds = 30.0
    memory_margin_mib: Annotated[int, Field(ge=0)] = 32
    settle_s: Seconds = 60.0
    call_timeout_s: Seconds = 10.0
    state_dir: Path | None = None
    simulated_containers: Annotated[int, Field(ge=0, le=10_000)] = 0

    @model_validator(mode="after")
    def _node_is_no_reserved_word(self) -> "NodeAgentSettings":
        if self.node in RESERVED:
            raise ValueError(f"node {self.node!r} would be mistaken: {reserved_text()}")
        return self


_Moded = TypeVar("_Moded", PolicySettings, ThresholdSettings)


class PolicyManagerSettings(Section):
    """Where PolicyManager keeps its journal, and whether it changes anything."""

    database: Path | None = None
    observe: bool = False
    """Whether every workload is only observed, as with `piriscale up --observe`."""


class OvercommitSettings(Section):
    """The limits on a node may add up to its total times these factors."""

    cpu: Annotated[float, Field(ge=1, le=100)] = 1.0
    memory: Annotated[float, Field(ge=1, le=100)] = 1.0


class ResourceManagerSettings(Section):
    """The ledger and the treatment of drift."""

    database: Path | None = None
    reserved: ReservedSettings = ReservedSettings()
    overcommit: OvercommitSettings = OvercommitSettings()
    drift: Literal["enforce", "report", "adopt"] = "enforce"
    lease_s: Seconds = 60.0
    absent_hold_s: Annotated[float, Field(ge=0, le=86_400)] = 300.0


class ActionControllerSettings(Section):
    """Retries and time-outs of actions."""

    database: Path | None = None
    retries: Annotated[int, Field(ge=0, le=RETRIES_MAX)] = 3
    retry_interval_s: Annotated[float, Field(ge=0, le=3600)] = 5.0
    deadline_ms: Annotated[int, Field(ge=100, le=600_000)] = 10_000


class PullpiriSettings(Section):
    """Models of Eclipse Pullpiri, read by PolicyManager and ResourceManager when they start."""

    models: tuple[Path, ...] = ()
    """YAML files, or folders of them."""
    max_factor: Annotated[float, Field(ge=1, le=1000)] | None = None
    """Where the policy has no maximum: the model's limit times this."""


class Settings(Section):
    """The whole configuration."""

    broker: BrokerSettings = BrokerSettings()
    node_agent: NodeAgentSettings = Field(default_factory=NodeAgentSettings)
    monitoring: MonitoringSettings = MonitoringSettings()
    policy: tuple[PolicySettings, ...] = ()
    source: tuple[SourceSettings, ...] = ()
    policy_manager: PolicyManagerSettings = PolicyManagerSettings()
    resource_manager: ResourceManagerSettings = ResourceManagerSettings()
    action_controller: ActionControllerSettings = ActionControllerSettings()
    metrics: MetricsSettings = MetricsSettings()
    dashboard: DashboardSettings = DashboardSettings()
    pullpiri: PullpiriSettings = PullpiriSettings()
    mode: Mode | None = None
    """The mode of the vehicle, until `control/mode` says another."""

    @model_validator(mode="after")
    def _page_is_no_way_around_certificates(self) -> "Settings":
        page = self.dashboard
        if self.broker.tls is not None and page.scale_form and page.socket is None:
            raise ValueError(
                "dashboard.scale_form = true with [broker.tls]: anyone who reaches the port could scale without a "
                "certificate, so this needs dashboard.socket, a file that only those who may scale can open"
            )
        return self

    @property
    def form_use(self) -> FormUse:
        """What the page's form may do. If the broker uses TLS, a page served on a port may do nothing."""
        if self.broker.tls is not None and self.dashboard.socket is None:
            return FormUse.NOTHING
        configured = self.dashboard.scale_form
        scales = configured if configured is not None else self.broker.tls is None
        return FormUse.SCALE if scales else FormUse.ASK

    def kept_in(self, folder: Path) -> "Settings":
        """A copy that keeps all durable state in this folder."""
        databases = {
            str(name): getattr(self, name).model_copy(update={"database": folder / f"{name}.sqlite3"})
            for name in (Role.RESOURCE_MANAGER, Role.ACTION_CONTROLLER, Role.POLICY_MANAGER)
        }
        broker = self.broker.model_copy(update={"data_dir": folder / "broker"})
        agent = self.node_agent.model_copy(update={"state_dir": folder / "agent"})
        return self.model_copy(update={**databases, "broker": broker, "node_agent": agent})

    @property
    def fingerprint(self) -> str:
        """A hash of the rules that the whole control plane must share. Equal hashes mean equal rules."""
        rules = self.model_dump_json(include={"monitoring", "policy", "resource_manager", "pullpiri", "mode"})
        own = '"(partition|database)":("[^"]*"|null)'
        return hashlib.sha256(re.sub(own, "", rules).encode()).hexdigest()[:8]

    def in_mode(self, mode: str | None) -> "Settings":
        """The settings for another vehicle mode; None: for the configured mode."""
        return self if mode is None else self.model_copy(update={"mode": mode})

    def present(self, entries: Iterable[_Moded]) -> list[_Moded]:
        """The entries that apply in the current mode. Entries that name the mode come first."""
        return sorted((one for one in entries if one.mode in (None, self.mode)), key=lambda one: one.mode is None)

    def policy_of(self, workload: str) -> PolicySettings:
        """The first policy that matches, else the default one."""
        present = self.present(self.policy)
        return next((one for one in present if fnmatchcase(workload, one.workload)), PolicySettings())

    def thresholds_of(self, workload: str) -> ThresholdSettings | None:
        """The first thresholds that match; their percentages default to the policy's."""
        for found in self.present(self.monitoring.thresholds):
            if fnmatchcase(workload, found.workload):
                policy = self.policy_of(workload)
                return found.model_copy(
                    update={
                        "cpu_percent": found.cpu_percent or policy.cpu_percent,
                        "memory_percent": found.memory_percent or policy.memory_percent,
                    }
                )
        return None


def load_settings(path: Path | None) -> Settings:
    """Read and check a configuration file; None: all defaults.

    Raises SettingsError naming every wrong key, its value, and what is allowed.
    """
    if path is None:
        return Settings()
    try:
        body = tomllib.loads(path.read_text(encoding="utf-8"))
    except (OSError, UnicodeDecodeError) as error:
        raise SettingsError(f"{path}: {error}") from error
    except tomllib.TOMLDecodeError as error:
        raise SettingsError(f"{path}: no TOML: {error}") from error
    try:
        return Settings.model_validate(body)
    except ValidationError as error:
        raise SettingsError(f"{path}: {_explain(error)}") from error


def _explain(error: ValidationError) -> str:
    texts = []
    for mistake in error.errors(include_url=False):
        key = ".".join(str(part) for part in mistake["loc"])
        if mistake["type"] == "extra_forbidden":
            texts.append(f"{key}: no such key; allowed here: {', '.join(_keys_beside(mistake['loc']))}")
        elif not key:  # an error of the whole configuration
            texts.append(mistake["msg"].removeprefix("Value error, "))
        elif mistake["type"] == "tuple_type":
            how = f"one [[{key}]] each" if isinstance(mistake["input"], dict) else "in [ ]"
            texts.append(f"{key} = {mistake['input']!r}: a list is needed, {how}")
        else:
            value = _WITH_PASSWORD.sub(r"\1…@", repr(mistake["input"]))
            texts.append(f"{key} = {value}: {mistake['msg'].removeprefix('Value error, ')}")
    return "; ".join(texts)


def _keys_beside(location: tuple[int | str, ...]) -> list[str]:
    model: Any = Settings
    for part in location[:-1]:
        if isinstance(part, str):
            annotation = model.model_fields[part].annotation
            candidates = [annotation, *getattr(annotation, "__args__", ())]
            model = next(c for c in candidates if isinstance(c, type) and issubclass(c, BaseModel))
    return keys_of(model)


def keys_of(section: type[BaseModel]) -> list[str]:
    """The keys that people write in a section."""
    return [setting.key for setting in SETTINGS.values()] if section is Limits else list(section.model_fields)


def state_directory() -> Path:
    """Where durable state lives by default: /var/lib/piriscale for root, else the user's state directory."""
    if os.geteuid() == 0:
        return Path("/var/lib/piriscale")
    home = os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state"
    return Path(home) / "piriscale"
