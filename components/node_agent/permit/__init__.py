"""The agent's side of instant changes. The package `watcher` makes them.

`permits` answers a permit, `validity` says how long it counts, and `planning` turns it into the watcher's plan.
`supervisor` keeps the watcher running, and `watcher_scope` gives it its CPU weight. `changes` makes messages of
what it did, and `scopes` keeps systemd from undoing that. `claims` is the agent's access to the state that it
shares with the watcher, which is in `directory`. `recording` says when Podman learns of a change, and `refusals`
has what the watcher cannot give.

`early_runs` has the runs that no snapshot shows yet. `standing` has the bounds of a run that no permit names yet,
and `runs` the limit that it starts with. `saving` and `store` keep both on disk.
"""

import time
from collections.abc import Callable
from pathlib import Path

from components.node_agent.permit.claims import SharedPool
from components.node_agent.permit.directory import claim, migrate, shared_directory
from components.node_agent.permit.supervisor import Supervisor, remove_brakes
from components.node_agent.watcher.files import SharedFiles
from components.node_agent.watcher.kernel.cgroup import CgroupFiles
from components.node_agent.watcher.pool import Pool


def build(state_dir: Path, post: Callable[[object], None], *, brake: bool = False) -> SharedPool:
    """Wire the pool to its files and to the watcher's process; `post` takes news from the watcher."""
    remove_brakes()
    directory = shared_directory(state_dir)
    files = SharedFiles(str(directory))
    claim(directory, state_dir, files)
    migrate(state_dir, files)
    pool = Pool(files, lambda _id, member: CgroupFiles(member["place"]))
    return SharedPool(pool, Supervisor(directory, post, brake=brake), time.monotonic, in_use=files.exists)
