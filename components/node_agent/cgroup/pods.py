"""The cgroup of a pod, as far as its CPU weight is concerned."""

import os
from contextlib import suppress
from pathlib import Path

from components.node_agent.cgroup.formats import V2, Format
from components.node_agent.cgroup.kinds import CGROUP_KINDS
from components.node_agent.cgroup.units import WEIGHT, Properties, Unit, weight_properties


class PodCgroup:
    """With Podman's cgroupfs manager it is a plain directory. With the systemd manager it is a slice."""

    def __init__(self, form: Format, top: str, path: str) -> None:
        """`top` is the directory of the CPU controller's hierarchy, and `path` leads from there to the pod."""
        self._form, self._directory = form, top + path
        self.path = path
        self.file = f"{self._directory}/{CGROUP_KINDS[WEIGHT].files[form.version - 1]}"
        self.slice = Unit(path) if path.endswith(".slice") else None
        """The unit through which the weight must be changed, because systemd would overwrite the file."""

    @property
    def writable(self) -> bool:
        """Whether the agent may write the weight's file."""
        return os.access(self.file, os.W_OK)

    def shares(self) -> int | None:
        """The weight in CPU shares; None if the cgroup is gone. Raises OSError or ValueError."""
        with suppress(FileNotFoundError):
            return self._form.shares(self._directory)
        return None

    def write(self, shares: int) -> None:
        """Write the weight that the OCI runtime would write for these shares. Raises OSError."""
        CGROUP_KINDS[WEIGHT].announce(self._form, self._directory, shares)
        value = self._form.weights.weight(shares) if isinstance(self._form, V2) else shares
        Path(self.file).write_text(str(value), encoding="ascii")

    def properties(self, shares: int) -> Properties:
        """The properties that give the slice this weight."""
        CGROUP_KINDS[WEIGHT].announce(self._form, self._directory, shares)
        return weight_properties(self._form, shares)
