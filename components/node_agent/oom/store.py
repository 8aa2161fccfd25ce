"""The file by which each OOM kill is reported once, across restarts of the agent and of the machine."""

import logging
import time
from contextlib import suppress
from pathlib import Path
from typing import Final, Literal

from pydantic import BaseModel, ValidationError

from components.common.set_aside import set_aside
from components.node_agent.runtime import CountedKills
from components.node_agent.state_files import replace_file
from schemas.metrics import ContainerUse

_log = logging.getLogger(__name__)

FILE_NAME: Final = "kills.json"
FIRST_START_S: Final = 60.0
"""The first agent on a node looks back this far. Older kills are from the time before piriscale."""
KERNEL_BOOT: Final = Path("/proc/sys/kernel/random/boot_id")


class _File(BaseModel):
    version: Literal[1]
    kernel_boot: str
    counted: CountedKills
    reports: tuple[ContainerUse, ...]


class KillStore:
    """`counted` and `reports` are what the last agent has left."""

    def __init__(self, directory: Path, *, is_first_agent: bool) -> None:
        """Without the file, it is not known what an earlier agent has reported. So only the first looks back."""
        self._path, self._kernel_boot = directory / FILE_NAME, ""
        with suppress(OSError):
            self._kernel_boot = KERNEL_BOOT.read_text(encoding="ascii").strip()
        since = time.time() - (FIRST_START_S if is_first_agent else 0)
        self.counted = CountedKills(since, since)
        self.reports: tuple[ContainerUse, ...] = ()
        try:
            stored = _File.model_validate_json(self._path.read_bytes())
        except FileNotFoundError:
            return
        except (OSError, ValidationError) as error:
            set_aside(self._path, error)
            return
        self.counted, self.reports = stored.counted, stored.reports
        if stored.kernel_boot != self._kernel_boot:
            self.counted = CountedKills(0, time.time() - time.clock_gettime(time.CLOCK_BOOTTIME), machine=0)

    def save(self, counted: CountedKills, reports: tuple[ContainerUse, ...]) -> None:
        """Replace the file. Blocks. A failure is logged."""
        body = _File(version=1, kernel_boot=self._kernel_boot, counted=counted, reports=reports)
        try:
            replace_file(self._path, body.model_dump_json(exclude_none=True))
        except OSError as error:
            _log.warning("%s: %s; after a restart, an OOM kill may be missed or repeated", self._path, error)
