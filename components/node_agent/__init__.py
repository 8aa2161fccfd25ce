"""NodeAgent: owner of the actual state. Writes limits through the runtime, reads the truth from the kernel.

`agent` is the component. An update passes `commands`, `turns` and `update`; `store` keeps its intent on disk.
`observe` reads containers, `meters`, `identity`, `members` and `endings` interpret them, and `reporter` makes the
messages that `snapshots` and `sampling` publish. `telemetry` is about the whole node. `work` runs what blocks.
`runtime` is the protocol that `podman` and `simulated` implement.
"""

import time
from collections.abc import Callable
from functools import partial

from components.common.component import Component
from components.common.pullpiri.labels import with_model_labels
from components.common.settings import Settings, state_directory
from components.node_agent.agent import NodeAgent
from components.node_agent.identity import scales_unit
from components.node_agent.runtime import ContainerRuntime
from components.node_agent.store import FileStore, machine_id
from components.node_agent.telemetry import MachineUse
from schemas.metrics import NodeMetrics


def build(settings: Settings, post: Callable[[object], None]) -> Component:
    """Wire the agent of this node to its runtime and its files; `post` takes news from the runtime.

    Raises StoreError when the state directory cannot be used, QueryFailedError where no cgroups are mounted, and
    ValueError for an unusable Podman URL. Podman itself need not be there yet.
    """
    mine = settings.node_agent
    store = FileStore(mine.state_dir or state_directory() / f"agent-{mine.node}")
    runtime, node_use = _runtime(with_model_labels(settings))

    def release() -> None:
        runtime.close()
        store.close()

    return NodeAgent(
        settings,
        runtime,
        store,
        store.next_boot(int(time.time())),
        node_use=node_use,
        clock=time.monotonic,
        watch=partial(runtime.watch, post),
        release=release,
        store_boot=store.store_boot,
        check_store=store.check,
        machine=machine_id(),
    )


def _runtime(settings: Settings) -> tuple[ContainerRuntime, Callable[[str], NodeMetrics]]:
    """Loads only the runtime that is used: Podman's library takes megabytes."""
    mine = settings.node_agent
    if mine.runtime == "simulated":
        from components.node_agent.simulated import populated

        simulated = populated(mine.simulated_containers, mine.capacity)
        return simulated, simulated.node_use
    from components.node_agent.podman.adapter import PodmanRuntime
    from components.node_agent.podman.rest import default_url

    runtime = PodmanRuntime(
        mine.podman_url or default_url(),
        mine.call_timeout_s,
        model_labels=settings.model_labels,
        capacity=mine.capacity,
        scales_unit=partial(scales_unit, settings),
    )
    return runtime, MachineUse()
