"""What is measured: nodes, containers and applications."""

from typing import Annotated, Any, Final, Self

from pydantic import BaseModel, ConfigDict, Field, ModelWrapValidatorHandler, model_validator

from schemas.limits import Amount, Limits, RepeatedLimits
from schemas.message import Count, Message, Name

VALUES_MAX: Final = 64
MEASURES: Final = ("latency_ms", "throughput", "fps", "values")
"""The fields that hold an application's own measurements."""
UNREAD_MAX: Final = 8
_COMMON: Final = frozenset(("v", "id", "ts", "source", "wire", "node", "workload_id"))

Measure = Annotated[float, Field(allow_inf_nan=False, ge=0)]


class NodeMetrics(Message):
    """Use of one node as a whole."""

    node: Name
    cpu_usage: Measure = Field(description="CPU in use, % of the node")
    cpu_count: Count = Field(description="CPUs of the node")
    used_memory: Count = Field(description="bytes")
    total_memory: Count = Field(description="bytes")
    rx_bytes: Count = Field(0, description="received since boot, bytes")
    tx_bytes: Count = Field(0, description="sent since boot, bytes")
    read_bytes: Count = Field(0, description="read from disks since boot, bytes")
    write_bytes: Count = Field(0, description="written to disks since boot, bytes")


class Strain(BaseModel):
    """What a container suffers from its limits. What the kernel does not tell is absent, never 0."""

    model_config = ConfigDict(frozen=True)

    cpu_throttled_percent: Measure | None = Field(
        None, description="CPU periods in which it was throttled, % of those with work"
    )
    cpu_throttled_ms: Measure | None = Field(None, description="how long it was throttled, all its CPUs together")
    cpu_pressure_percent: Measure | None = Field(None, description="time in which some of it waited for CPU, %")
    memory_pressure_percent: Measure | None = Field(
        None, description="time in which some of it waited for memory, %"
    )
    memory_limit_hits: Count | None = Field(
        None, description="times that it came to its memory limit, without page cache to make room"
    )
    oom_kills: Count | None = Field(None, description="processes that were killed for want of memory")


class ContainerUse(Strain):
    """Use and limits of one container, and what it suffered since its last sample."""

    workload_id: Name
    runtime_id: str = Field("", max_length=256, description="full container id")
    usage: Amount
    limits: RepeatedLimits = Limits()


class ContainerMetrics(Message):
    """Use of all containers of a node, one batch a period; beside it, of some alone that fall short."""

    node: Name
    containers: tuple[ContainerUse, ...]


class AppMetrics(Message):
    """What an application, or an ECU that watches it, measures of itself.

    A stress metric of Pullpiri is read as it is: its `latency` is ms, its `cpu_loads` become numbers in `values`.
    """

    node: Name
    workload_id: Name
    latency_ms: Measure | None = Field(None, description="response time, ms")
    throughput: Measure | None = Field(None, description="work done, per second")
    fps: Measure | None = Field(None, description="frames per second")
    values: dict[str, Annotated[float, Field(allow_inf_nan=False)]] = Field(
        default_factory=dict, max_length=VALUES_MAX, description="free numbers by name"
    )
    _unread: tuple[str, ...] = ()

    @property
    def unread(self) -> tuple[str, ...]:
        """The names of some unknown fields, if the message arrived without any measurement."""
        return self._unread

    @property
    def measured(self) -> bool:
        """Whether the message has any measurement."""
        return bool(self.values) or any(getattr(self, name) is not None for name in MEASURES[:-1])

    @model_validator(mode="wrap")
    @classmethod
    def _read(cls, body: Any, read: ModelWrapValidatorHandler[Self]) -> Self:
        """Map Pullpiri's fields to ours if `process_name` is present. Only its `latency` is known to be in ms."""
        if not isinstance(body, dict):
            return read(body)
        if isinstance(body.get("process_name"), str):
            theirs = {"latency_ms": body.get("latency"), "values": _loads_by_core(body.get("cpu_loads"))}
            body = {**theirs, **body}
        message = read(body)
        if body.keys().isdisjoint(MEASURES):
            strange = [str(name)[:64] for name in body if name not in _COMMON]
            message._unread = tuple(strange[:UNREAD_MAX])  # noqa: SLF001 - same class
        return message


def _loads_by_core(told: Any) -> dict[str, Any]:
    """The load of each core, as cpu_load_0 and so on. Anything but a list of core loads is ignored."""
    loads = told if isinstance(told, list) else []
    cores = [load for load in loads if isinstance(load, dict) and isinstance(load.get("core_id"), int)]
    return {f"cpu_load_{load['core_id']}": load["load"] for load in cores[:VALUES_MAX] if "load" in load}
