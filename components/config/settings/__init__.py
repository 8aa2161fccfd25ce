"""Reads the configuration, which is one TOML file for all components.

The whole file is validated at the start, and an empty file is valid. This module has `Settings` and its small
sections. The larger sections, the reading of the file and the lookup of entries have their own modules.
"""

import os
import re
import socket
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Annotated, Final, Literal

from pydantic import Field, PrivateAttr, ValidationError, model_validator

from components.config.settings.broker import BrokerSettings
from components.config.settings.file import explain, read_toml
from components.config.settings.fingerprint import fingerprint
from components.config.settings.history import HistorySettings, doubts_about_keep
from components.config.settings.http import DashboardSettings, FormUse, MetricsSettings
from components.config.settings.lookup import in_force
from components.config.settings.modes import entry_for
from components.config.settings.monitoring import MonitoringSettings, ThresholdSettings
from components.config.settings.policy import PolicySettings, StartupSettings, WrittenPreallocate
from components.config.settings.quantities import (
    Mode,
    ReservedSettings,
    Seconds,
    Section,
    WrittenLimits,
    warnings_in,
)
from components.config.settings.sources import SourceSettings
from components.config.settings.unreachable import POLICIES, THRESHOLDS, unreachable
from schemas.limits import Limits
from schemas.message import NAME_PATTERN
from schemas.messages.labels import OwnPolicy
from schemas.topics import RESERVED, Role, reserved_text

__all__ = [
    "ActionControllerSettings",
    "MonitoringSettings",
    "NodeAgentSettings",
    "OvercommitSettings",
    "PolicyManagerSettings",
    "PolicySettings",
    "PullpiriSettings",
    "ResourceManagerSettings",
    "Settings",
    "SettingsError",
    "StartupSettings",
    "ThresholdSettings",
    "load_settings",
    "state_directory",
]

_DEFAULT_POLICY: Final = PolicySettings()


class SettingsError(ValueError):
    """The configuration is wrong. The text names each wrong key, its value and what is allowed."""


RETRIES_MAX: Final = 100


def _default_node() -> str:
    return re.sub(r"[^A-Za-z0-9._-]", "-", socket.gethostname())[:128] or "unnamed"


def _stale_brakes_are_removed() -> bool:
    """Return whether the agent's unit says that it runs `remove-brakes` after each stop."""
    return os.environ.get("PIRISCALE_UNIT_REMOVES_BRAKES") == "1"


class NodeAgentSettings(Section):
    """The settings of one node's agent."""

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
    capacity: WrittenLimits = Limits()
    """The maximum size of a node that is only a part of a machine, if the agent cannot see its size."""
    brake: bool = Field(default_factory=_stale_brakes_are_removed)
    """Whether a memory peak is held just below its limit until the watcher has reacted. It needs cgroup v2."""

    @model_validator(mode="after")
    def _node_is_no_reserved_word(self) -> NodeAgentSettings:
        if self.node in RESERVED:
            raise ValueError(f"node {self.node!r} would be mistaken: {reserved_text()}")
        return self


class PolicyManagerSettings(Section):
    """Where PolicyManager keeps its journal, and whether it changes anything."""

    database: Path | None = None
    observe: bool = False
    """Whether every workload is only observed, as with `piriscale up --observe`."""
    preallocate: WrittenPreallocate = False
    """The value for each watched workload that has none of its own, as with `piriscale up --preallocate`."""
    instant: bool = True
    """Whether instant raises are on, for each workload that has no value of its own."""


class OvercommitSettings(Section):
    """The limits on a node may add up to its total times these factors."""

    cpu: Annotated[float, Field(ge=1, le=100)] = 1.0
    memory: Annotated[float, Field(ge=1, le=100)] = 1.0


class ResourceManagerSettings(Section):
    """The settings of ResourceManager's ledger, and of how it treats drift."""

    database: Path | None = None
    reserved: ReservedSettings = ReservedSettings()
    overcommit: OvercommitSettings = OvercommitSettings()
    drift: Literal["enforce", "report", "adopt"] = "enforce"
    lease_s: Seconds = 60.0
    absent_hold_s: Annotated[float, Field(ge=0, le=86_400)] = 300.0


class ActionControllerSettings(Section):
    """The settings for the retries and time-outs of actions."""

    database: Path | None = None
    retries: Annotated[int, Field(ge=0, le=RETRIES_MAX)] = 3
    retry_interval_s: Annotated[float, Field(ge=0, le=3600)] = 5.0
    deadline_ms: Annotated[int, Field(ge=100, le=600_000)] = 10_000


class PullpiriSettings(Section):
    """The models of Eclipse Pullpiri, which PolicyManager and ResourceManager read when they start."""

    models: tuple[Path, ...] = ()
    """The YAML files of the models, or folders of them."""
    max_factor: Annotated[float, Field(ge=1, le=1000)] | None = None
    """If a workload's policy has no maximum, it gets the model's limit times this factor."""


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
    history: HistorySettings = HistorySettings()
    pullpiri: PullpiriSettings = PullpiriSettings()
    mode: Mode | None = None
    """The mode of the vehicle, until `control/mode` says another."""
    _warnings: tuple[str, ...] = ()
    _notes: tuple[str, ...] = ()
    _unreachable: tuple[str, ...] = ()
    _model_warnings: tuple[str, ...] = ()
    _model_labels: Mapping[str, OwnPolicy] = PrivateAttr(default_factory=dict)
    _cpu_thresholds: Mapping[str, int | None] = PrivateAttr(default_factory=dict)
    _derived_cpu_max: frozenset[tuple[str, str | None]] = frozenset()

    @model_validator(mode="after")
    def _page_is_no_way_around_certificates(self) -> Settings:
        page = self.dashboard
        if self.broker.tls is not None and page.scale_form and page.socket is None:
            raise ValueError(
                "dashboard.scale_form = true with [broker.tls]: anyone with the page's link could scale without a "
                "certificate, so this needs dashboard.socket. Under [dashboard] write "
                'socket = "/run/piriscale/page.sock" '
                "(who may open that file may scale), or scale_form = false (the page only shows)"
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

    def database_of(self, role: Role) -> Path:
        """Return the path of a component's database."""
        return getattr(self, role).database or state_directory() / f"{role}.sqlite3"

    @property
    def history_file(self) -> Path:
        """The file of the history. By default each journal of PolicyManager has its own, in the same folder."""
        journal = self.database_of(Role.POLICY_MANAGER)
        prefix = "" if journal.stem == Role.POLICY_MANAGER else f"{journal.stem}-"
        return self.history.database or journal.parent / f"{prefix}history.sqlite3"

    def kept_in(self, folder: Path) -> Settings:
        """Return a copy that keeps all durable state in this folder."""
        databases = {
            str(name): getattr(self, name).model_copy(update={"database": folder / f"{name}.sqlite3"})
            for name in (Role.RESOURCE_MANAGER, Role.ACTION_CONTROLLER, Role.POLICY_MANAGER, "history")
        }
        broker = self.broker.model_copy(update={"data_dir": folder / "broker"})
        agent = self.node_agent.model_copy(update={"state_dir": folder / "agent"})
        return self.model_copy(update={**databases, "broker": broker, "node_agent": agent})

    @property
    def fingerprint(self) -> str:
        """A hash of the rules that the whole control plane must share. Equal hashes mean equal rules."""
        return fingerprint(self)

    @property
    def warnings(self) -> tuple[str, ...]:
        """The warnings about valid values in the file that probably mean something else than was intended."""
        return self._warnings

    @property
    def notes(self) -> tuple[str, ...]:
        """The remarks on the file that change no exit code."""
        return (*self._unreachable, *self._notes)

    @property
    def unreachable(self) -> tuple[str, ...]:
        """Those of the `notes` that name a policy or thresholds of the file which can never match."""
        return self._unreachable

    def warned(self, warnings: Iterable[str], notes: Iterable[str] = ()) -> Settings:
        """Return a copy with these warnings and notes added."""
        copy = self.model_copy()
        copy._notes = (*self._notes, *notes)  # noqa: SLF001 - same class
        copy._warnings = (*self._warnings, *warnings)  # noqa: SLF001 - same class
        return copy

    @property
    def model_labels(self) -> Mapping[str, OwnPolicy]:
        """The labels in Pullpiri's models, by container name. Empty until the models are read."""
        return self._model_labels

    @property
    def model_warnings(self) -> tuple[str, ...]:
        """Those of the `warnings` that are about Pullpiri's models."""
        return self._model_warnings

    def labelled(self, model_labels: Mapping[str, OwnPolicy], warnings: tuple[str, ...] = ()) -> Settings:
        """Return a copy with these labels of models, and with the warnings about them."""
        copy = self.warned(warnings)
        copy._model_labels = model_labels  # noqa: SLF001 - same class
        copy._model_warnings = warnings  # noqa: SLF001 - same class
        return copy

    def in_mode(self, mode: str | None) -> Settings:
        """Return the settings for another vehicle mode. With None, the mode stays as it is."""
        return self if mode is None else self.model_copy(update={"mode": mode.lower()})

    @property
    def known_modes(self) -> frozenset[str]:
        """The modes that a policy or thresholds name."""
        entries: tuple[PolicySettings | ThresholdSettings, ...] = (*self.policy, *self.monitoring.thresholds)
        return frozenset(entry.mode for entry in entries if entry.mode is not None)

    def present[Entry: (PolicySettings, ThresholdSettings)](self, entries: Iterable[Entry]) -> list[Entry]:
        """Return the entries that apply in the current mode. Entries that name the mode come first."""
        return in_force(entries, self.mode)

    def policy_of(self, workload: str, stable_name: str | None = None) -> PolicySettings:
        """Return the policy of a workload in the current mode, or the default policy if none names it."""
        return entry_for(self.policy, self.mode, workload, stable_name) or _DEFAULT_POLICY

    def thresholds_of(self, workload: str, stable_name: str | None = None) -> ThresholdSettings | None:
        """Return the thresholds of a workload in the current mode. Their percentages default to the policy's."""
        thresholds = entry_for(self.monitoring.thresholds, self.mode, workload, stable_name)
        if thresholds is None:
            return None
        policy = self.policy_of(workload, stable_name)
        return thresholds.model_copy(
            update={
                "cpu_percent": thresholds.cpu_percent or policy.cpu_percent,
                "memory_percent": thresholds.memory_percent or policy.memory_percent,
            }
        )


def load_settings(path: Path | None) -> Settings:
    """Read and check a configuration file. Without a path, return the defaults.

    Raises SettingsError naming every wrong key, its value, and what is allowed.
    """
    if path is None:
        return Settings()
    try:
        body = read_toml(path)
    except (OSError, ValueError) as error:
        why = getattr(error, "strerror", None) or error
        raise SettingsError(f"{path}: {why}") from error
    try:
        settings = Settings.model_validate(body)
        settings._unreachable = (  # noqa: SLF001 - same module
            *unreachable(POLICIES, settings.policy),
            *unreachable(THRESHOLDS, settings.monitoring.thresholds),
        )
        return settings.warned(warnings_in(body), doubts_about_keep(body.get("history", {}).get("keep")))
    except ValidationError as error:
        raise SettingsError(f"{path}: {explain(error, Settings)}") from error


def state_directory() -> Path:
    """Return the default folder for durable state: /var/lib/piriscale for root, or the user's state directory."""
    if os.geteuid() == 0:
        return Path("/var/lib/piriscale")
    home = os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state"
    return Path(home) / "piriscale"
