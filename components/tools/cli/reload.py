"""`reload`: the processes on this machine that run with a configuration read it again."""

import argparse
import contextlib
import signal
from collections.abc import Sequence
from pathlib import Path

import psutil

from components.tools.cli.errors import EXIT_OK, CliError


def reload(file: Path | None) -> int:
    """Tell each `up` and `run` with this file, or without any, to begin anew. Returns the exit code."""
    signalled = []
    for process in psutil.process_iter():
        with contextlib.suppress(psutil.Error, argparse.ArgumentError):  # it ended, is ending, or is not ours
            words = _words(process.cmdline())
            if words and _runs_with(file, process, words):
                process.send_signal(signal.SIGHUP)
                signalled.append(f"piriscale {' '.join(words)} (process {process.pid})")
    if not signalled:
        raise CliError(f"no component of this user runs with {file or 'the defaults'}; try it with sudo")
    print("begin anew:", *signalled, sep="\n  ")
    return EXIT_OK


def _words(command: Sequence[str]) -> Sequence[str]:
    """The arguments of `piriscale`, if this is its Python process. A `sudo` that started it has none."""
    names = [Path(word).name for word in command[:3]]
    ours = "piriscale" in names and names[0].startswith("python")
    return command[names.index("piriscale") + 1 :] if ours else ()


def _runs_with(file: Path | None, process: psutil.Process, words: Sequence[str]) -> bool:
    """Whether a piriscale process runs components, and with this configuration."""
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False, exit_on_error=False)
    parser.add_argument("-c", "--config", default=process.environ().get("PIRISCALE_CONFIG"))
    named, rest = parser.parse_known_args(words)
    its = Path(process.cwd(), named.config).resolve() if named.config else None
    return rest[:1] in (["up"], ["run"]) and its == (file and file.resolve())
