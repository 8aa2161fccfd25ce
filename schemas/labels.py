"""The scaling settings in a container's labels."""

from typing import Annotated

from pydantic import BaseModel, ConfigDict, Field

from schemas.message import Count, Text


class OwnPolicy(BaseModel):
    """What a container's labels say of how it is scaled; the configuration goes before it."""

    model_config = ConfigDict(frozen=True)

    enabled: bool | None = Field(None, description="false: neither scaled nor corrected")
    latency_ms: Annotated[float, Field(ge=0, allow_inf_nan=False)] | None = Field(
        None, description="degraded above that"
    )
    cpu_min: Count | None = Field(None, description="least that a policy raises to, millicores")
    cpu_max: Count | None = Field(None, description="no scaling goes above that, millicores")
    memory_min: Count | None = Field(None, description="least that a policy raises to, MiB")
    memory_max: Count | None = Field(None, description="no scaling goes above that, MiB")
    factor: Annotated[float, Field(ge=1, le=100)] | None = Field(None, description="a limit grows by it")
    priority: Annotated[int, Field(ge=0, le=100)] | None = Field(
        None, description="who waits for room with more goes first"
    )
    lend: bool | None = Field(None, description="true: lends others on its node the room that it does not use")
    startup_cpu: Count | None = Field(None, description="CPU limit while it starts, millicores")
    startup_s: Annotated[float, Field(ge=0, le=86_400)] | None = Field(
        None, description="how long it keeps that at most, seconds; absent: 30"
    )
    unreadable: dict[str, Text] | None = Field(None, description="labels that are ignored, and why")

    def refusal(self, name: str) -> str:
        """The text that explains why the container with this name is not scaled or corrected."""
        return f"{name} has the label piriscale.enabled=false: nobody scales or corrects it"

    @property
    def untouchable(self) -> bool:
        """Whether scaling and correcting the container are forbidden."""
        return self.enabled is False
