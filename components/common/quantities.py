"""Quantities of the configuration: CPU and memory as people write them, limits, the share of the system."""

import re
from collections.abc import Callable
from functools import lru_cache
from typing import Annotated, Any, Final

from pydantic import AliasChoices, BaseModel, BeforeValidator, ConfigDict, Field, create_model, model_validator

from schemas.kinds import Setting
from schemas.limits import SETTINGS, Amount, Limits
from schemas.message import NAME_PATTERN
from schemas.units import parse_cpu, parse_memory, read_cpu

RESERVED_CPU_MIN: Final = 100
RESERVED_MEMORY_MIN: Final = 256

Percent = Annotated[float, Field(gt=0, le=1000)]
Share = Annotated[float, Field(gt=0, le=100)]
Measure = Annotated[float, Field(gt=0, allow_inf_nan=False)]
Seconds = Annotated[float, Field(gt=0, le=86_400)]
Pattern = Annotated[str, Field(min_length=1, max_length=128)]
Mode = Annotated[str, Field(pattern=NAME_PATTERN)]
Cpu = Annotated[int, BeforeValidator(read_cpu), Field(gt=0, strict=True)]


def _field(name: str, setting: Setting) -> Any:
    """The field of one limit. People may write its key, or its name on the wire."""
    value = Annotated[int, BeforeValidator(setting.read), Field(gt=0, strict=True)]
    return value | None, Field(None, validation_alias=AliasChoices(setting.key, name))


_Written: Final = create_model(
    "LimitSettings",
    __config__=ConfigDict(extra="forbid"),
    **{name: _field(name, setting) for name, setting in SETTINGS.items()},
)


def _read(value: Any) -> Limits:
    return value if isinstance(value, Limits) else Limits(**dict(_Written.model_validate(value)))


WrittenLimits = Annotated[Limits, BeforeValidator(_read)]
"""Limits as people write them, such as `{cpu = "500m", memory = "2Gi"}`."""


class ReservedSettings(BaseModel):
    """The share of each node kept for the system: a percentage ("10%") or a quantity ("500m", "1Gi")."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    cpu: str = "10%"
    memory: str = "10%"

    @model_validator(mode="after")
    def _readable(self) -> "ReservedSettings":
        self.of(Amount(cpu=1000, memory=1024))
        return self

    def of(self, total: Amount) -> Amount:
        """The amount that is kept on a node of this size. A percentage keeps at least 100m and 256 MiB."""
        return _kept(self, total)


@lru_cache  # called for every container that is reported
def _kept(reserved: ReservedSettings, total: Amount) -> Amount:
    return Amount(
        cpu=_share(reserved.cpu, total.cpu, parse_cpu, RESERVED_CPU_MIN),
        memory=_share(reserved.memory, total.memory, parse_memory, RESERVED_MEMORY_MIN),
    )


def _share(text: str, total: int, parse: Callable[[str], int], least: int) -> int:
    if not text.endswith("%"):
        return 0 if text.strip() == "0" else parse(text)
    percent = float(text[:-1]) if re.fullmatch(r"[0-9]{1,3}(\.[0-9]+)?%", text) else -1.0
    if not 0 <= percent <= 100:
        raise ValueError(f"{text!r} is not a share; write 0% to 100%, or a quantity")
    return max(least, int(total * percent / 100))
