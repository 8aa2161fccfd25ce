"""Where the agent and its watcher keep their shared files: in memory, so that a raise never waits for a disk."""

import hashlib
import json
import os
import shutil
from contextlib import suppress
from pathlib import Path

from components.node_agent.watcher.files import SharedFiles, machine_boot
from components.node_agent.watcher.plan import Note


def shared_directory(state_dir: Path) -> Path:
    """The same directory for each agent with this `state_dir`. Without a runtime directory, it is on the disk."""
    name = hashlib.sha256(os.fsencode(state_dir.resolve())).hexdigest()[:16]
    of_unit = os.environ.get("RUNTIME_DIRECTORY", "").partition(":")[0]
    for parent in (of_unit, "/run", os.environ.get("XDG_RUNTIME_DIR"), f"/run/user/{os.geteuid()}"):
        if parent and os.access(parent, os.W_OK):
            return _claimed(Path(parent, "piriscale-watcher", name), state_dir)
    return state_dir / "watcher"


def _claimed(directory: Path, state_dir: Path) -> Path:
    """Link the directory to its agent's state. Remove those whose state is gone, as after `up --temporary`."""
    with suppress(OSError):
        directory.mkdir(0o700, parents=True, exist_ok=True)
        (directory / "state").symlink_to(state_dir.resolve())
    with suppress(OSError):
        for other in directory.parent.iterdir():
            if other != directory and (other / "state").is_symlink() and not (other / "state").exists():
                shutil.rmtree(other, ignore_errors=True)
    return directory


def migrate(state_dir: Path, files: SharedFiles) -> None:
    """Take over the unrecorded changes in version 1 of the state, which release 0.6.0 kept in `state_dir`."""
    earlier = state_dir / "instant.json"
    with suppress(OSError, ValueError, KeyError, TypeError):
        stored = json.loads(earlier.read_bytes())
        if stored["origin"] == f"1 {machine_boot()}":
            with files.locked() as state:
                state["changed_at"] = stored["state"]["changed_at"]
                for key, limits in stored["state"]["unrecorded"].items():
                    state["notes"][key] = {
                        name: Note(values=values, base=0, at=0.0, recorded=False)
                        for name, values in limits.items()
                    }
                files.save(state)
        earlier.unlink()
        (state_dir / "instant-plan.json").unlink()
