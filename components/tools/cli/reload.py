"""`reload`: the processes on this machine that run with a configuration read it again."""

import contextlib
import signal
from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path

import psutil

from components.tools.cli.errors import EXIT_OK, CliError


def reload(file: Path | None) -> int:
    """Tell each `up` and `run` with this file, or without any, to begin anew. Returns the exit code."""
    signalled = []
    for process in psutil.process_iter():
        with contextlib.suppress(psutil.Error):  # it ended, or is another user's
            words = _words(process.cmdline())
            if not {"up", "run"}.isdisjoint(words) and _file_of(process) == (file and file.resolve()):
                process.send_signal(signal.SIGHUP)
                signalled.append(f"piriscale {' '.join(words)} (process {process.pid})")
    if not signalled:
        raise CliError(f"no component of this user runs with {file or 'the defaults'}; try it with sudo")
    print("begin anew:", *signalled, sep="\n  ")
    return EXIT_OK


def _words(command: Sequence[str]) -> Sequence[str]:
    """The arguments of `piriscale`, if it is that: Python and its options stand before."""
    names = [Path(word).name for word in command[:3]]
    return command[names.index("piriscale") + 1 :] if "piriscale" in names else ()


def _file_of(process: psutil.Process) -> Path | None:
    """The configuration of a piriscale process."""
    named = dict(pairwise(process.cmdline()))
    file = named.get("-c") or named.get("--config") or process.environ().get("PIRISCALE_CONFIG")
    return Path(process.cwd(), file).resolve() if file else None
