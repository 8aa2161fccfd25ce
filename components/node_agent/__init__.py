"""NodeAgent: owner of the actual state. Writes limits through the runtime, reads the truth from the kernel.

`agent` is the component. `updating` changes limits, `permit` hands the permit to the `watcher`, and
`observing` reports limits and usage. They reach containers through the protocol in `runtime`, which `podman` and
`simulated` implement. `meters` computes usage from the kernel's counters, `identity` finds a container's stable
name and settings, and `heaps` its language runtime. `work` runs what blocks, and `state_files` writes to the disk.

The package exports the names of `wiring`. They are loaded on first use, because the watcher's process imports this
package too, and must stay small.
"""

import importlib
from typing import Any


def __getattr__(name: str) -> Any:
    if name == "__all__":
        return [one for one in __dir__() if not one.startswith("_")]
    try:
        return importlib.import_module(f"{__name__}.{name}")
    except ModuleNotFoundError as error:
        if error.name != f"{__name__}.{name}":
            raise
    return getattr(importlib.import_module(f"{__name__}.wiring"), name)


def __dir__() -> list[str]:
    return dir(importlib.import_module(f"{__name__}.wiring"))
