"""The agent's side of instant raises. The package `components.node_agent.watcher` makes them.

`permits` answers a permit and publishes what was done within it, and `planning` turns it into the watcher's plan.
`pool` is the agent's access to the state that it shares with the watcher. `supervisor` keeps the watcher running.
"""

import time
from collections.abc import Callable
from pathlib import Path

from components.node_agent.permit.pool import SharedPool
from components.node_agent.permit.supervisor import Supervisor
from components.node_agent.watcher.cgroup import CgroupFiles
from components.node_agent.watcher.files import SharedFiles
from components.node_agent.watcher.pool import Pool


def build(state_dir: Path, post: Callable[[object], None]) -> SharedPool:
    """Wire the pool to its files and to the watcher's process; `post` takes news from the watcher."""
    files = SharedFiles(str(state_dir))
    pool = Pool(files, lambda _id, member: CgroupFiles(member["place"]))
    return SharedPool(pool, Supervisor(state_dir, post), time.monotonic, in_use=files.exists)
