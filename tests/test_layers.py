"""Importing a module does nothing. Which module may import which is in .importlinter."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parent.parent
CODE = sorted(path for folder in ("schemas", "broker", "components") for path in (ROOT / folder).rglob("*.py"))


def module_of(path: Path) -> str:
    parts = path.relative_to(ROOT).with_suffix("").parts
    return ".".join(parts[:-1] if parts[-1] == "__init__" else parts)


WATCHED = """
import importlib, sys, threading

DONE = []
ACTS = ("socket.connect", "socket.bind", "socket.getaddrinfo", "subprocess.Popen", "os.system", "os.exec",
        "os.fork", "sqlite3.connect", "os.mkdir", "os.remove", "os.rename", "os.putenv", "signal.signal")

def probing(frame):
    # urllib3, below the Podman library, binds a socket of its own to see whether there is IPv6.
    while frame is not None and frame.f_globals.get("__name__") != "urllib3.util.connection":
        frame = frame.f_back
    return frame is not None

def watch(event, args):
    written = event == "open" and isinstance(args[1], str) and set(args[1]) & set("wax+")
    if (event in ACTS or written) and not probing(sys._getframe()):
        DONE.append((event, args[:2]))

modules = sys.argv[1:]
sys.addaudithook(watch)
for module in modules:
    importlib.import_module(module)
if threading.active_count() > 1:
    DONE.append(("threads", [thread.name for thread in threading.enumerate()]))
sys.exit(f"done at import: {DONE}" if DONE else 0)
"""


@pytest.mark.thorough
def test_nothing_happens_at_import() -> None:
    modules = [module_of(path) for path in CODE if path.stem != "__main__"]
    result = subprocess.run(
        [sys.executable, "-c", WATCHED, *modules],
        cwd=ROOT,
        env={**os.environ, "PYTHONDONTWRITEBYTECODE": "1"},
        check=False,
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert result.returncode == 0, result.stderr
