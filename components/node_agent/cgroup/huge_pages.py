"""Page faults that brought a transparent huge page. Cgroup v1 counts them only for the whole machine."""

from contextlib import suppress
from pathlib import Path

from components.node_agent.cgroup.paths import read_text


class HugeFaults:
    """An upper bound of any one container's huge page faults."""

    def __init__(self, proc: str) -> None:
        self._vmstat: str | None = None
        with suppress(OSError):
            if "[always]" in read_text(str(Path(proc).parent / "sys/kernel/mm/transparent_hugepage/enabled")):
                self._vmstat = f"{proc}/vmstat"

    def count(self) -> int:
        """The faults since the boot. 0 where programs get no huge pages unless they ask for them."""
        with suppress(OSError, ValueError):
            if self._vmstat is not None:
                return int(read_text(self._vmstat).partition("thp_fault_alloc ")[2].partition("\n")[0])
        return 0
