"""Lists the commands, runs the one that was called, and turns its errors into exit codes.

A command is a function in the module that `COMMANDS` names. Its parameters are its options, and its docstring is
its help. It returns its exit code, or None for 0. Only the module of the command that runs is imported.
"""

import atexit
import contextlib
import errno
import gc
import importlib
import io
import logging
import os
import signal
import sys
from collections.abc import Buffer, Iterator
from pathlib import Path
from typing import Annotated, Any, Final, NoReturn

import typer
from typer.core import TyperGroup

from components import __version__
from components.cli.errors import (
    EXIT_FAILURE,
    EXIT_INTERRUPTED,
    EXIT_OK,
    RESTART,
    CliError,
    UsageError,
    discard,
    missing_package,
)
from components.cli.libraries import leave_out_unused_parts
lazy from components.cli.screen import print_to_stderr

COMMANDS: Final = {
    "up": ("commands.up", "Run all components, and the brokers if none is configured."),
    "run": ("commands.up", "Run one or several components on the configured broker."),
    "check": ("commands.check", "Check a configuration, or the files of containers."),
    "reload": ("commands.reload", "Bring a changed configuration into force."),
    "scale": ("commands.scale", "Change the limits of a running container."),
    "status": ("commands.status", "Show what needs attention, and everything at a glance."),
    "watch": ("watch", "Watch the whole system live."),
    "page": ("commands.page", "Print the link with which you can scale on the web page."),
    "why": ("commands.why", "Say why a workload is slow, or was in its last episode."),
    "history": ("commands.history", "Show how scalings ended, and whether they helped."),
    "recommend": ("commands.recommend", "Show the limits that each container should be created with."),
    "bundle": ("bundling", "Write what this vehicle knows into one file, for --data."),
    "tail": ("commands.tail", "Show messages as they pass, decoded."),
    "sources": ("commands.sources", "Show where metrics are read, or what a URL offers."),
    "pause": ("commands.control", "Pause automatic scaling. By hand it still works."),
    "resume": ("commands.control", "Resume automatic scaling."),
    "restore": ("commands.restore", "Pause scaling, and return limits to their baselines."),
    "release": ("commands.control", "Forget the desired limits of a workload."),
    "own": ("commands.scale", "Apply the desired limits of a workload again."),
    "forget-node": ("commands.control", "Forget a node that is gone for good."),
    "doctor": ("doctor", "Find what is wrong here, and say how to mend it."),
    "remove-brakes": ("commands.brakes", "Remove the memory brakes that a killed agent has left."),
    "schema": ("commands.generated", "Print every topic and message, as AsyncAPI 3.0."),
    "systemd-units": ("commands.generated", "Write piriscale's services for systemd. Starts nothing."),
    "demo": ("demo.story", "Watch services get through peaks of CPU and memory."),
    "certs": ("commands.certs", "Make certificates for a bench."),
    "broker-config": ("commands.certs", "Write mosquitto.conf and the access rules."),
}
"""The module of each command, and the first line of its help. With these, `--help` need import no command."""

_ALLOCATIONS_OF_A_START: Final = 250_000
"""The number of new objects between two garbage collections. Imports make many objects, but little garbage."""
_DISK_FULL: Final = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.EIO)
"""These errors mean that the output cannot be written. A database reports a full disk as StorageError instead."""


class _Commands(TyperGroup):
    """Imports the command that is called, runs it, and turns its errors into one line on stderr."""

    def resolve_command(self, ctx: Any, args: list[str]) -> tuple[str | None, Any, list[str]]:
        name, listed, rest = super().resolve_command(ctx, args)
        if name is None:  # the shell completes a word that is no command yet
            return name, listed, rest
        module = importlib.import_module(f"components.cli.{COMMANDS[name][0]}")
        single_command = typer.Typer(add_completion=False, rich_markup_mode=None)
        single_command.command()(getattr(module, name.replace("-", "_")))
        return name, typer.main.get_command(single_command), rest

    def invoke(self, ctx: Any) -> NoReturn:
        # Unless the command starts logging, its error says enough, so log records are dropped.
        if not logging.getLogger().handlers:
            logging.getLogger().addHandler(logging.NullHandler())
        code = EXIT_OK
        try:
            with _bad_values_as_errors():
                code = super().invoke(ctx) or EXIT_OK
            sys.stdout.flush()
        except CliError as error:
            for line in f"piriscale: {error}".split("\n"):
                print_to_stderr(line)
            code = error.code
        except ModuleNotFoundError as error:  # a node may have only the packages that its components need
            print(f"piriscale: {missing_package(error)}, and this command needs it", file=sys.stderr)
            code = EXIT_FAILURE
        except KeyboardInterrupt:
            code = EXIT_INTERRUPTED
        except BrokenPipeError:  # the reader, such as `head`, has seen enough
            discard(sys.stdout)
        except OSError as error:
            if error.errno not in _DISK_FULL:
                raise
            print(f"piriscale: the output cannot be written: {error.strerror}", file=sys.stderr)
            discard(sys.stdout)
            code = EXIT_FAILURE
        if code == RESTART:
            _restart()
        raise typer.Exit(code)


@contextlib.contextmanager
def _bad_values_as_errors() -> Iterator[None]:
    """Turn typer's complaint about the value of an option into a UsageError, which fits the terminal."""
    try:
        yield
    except typer.BadParameter as error:
        if not error.message:  # a missing argument is best explained by the usage, which typer prints
            raise
        raise UsageError(error.format_message().replace("Value error, ", "")) from error


def _restart() -> NoReturn:
    """Replace this process with a new one that has the same arguments."""
    # These signals would be fatal or lost while Python starts. If they are blocked, they wait for their handlers.
    blocked = [signal.SIGHUP]
    if os.getpid() == 1:
        blocked.append(signal.SIGTERM)
    signal.pthread_sigmask(signal.SIG_BLOCK, blocked)
    os.execv(sys.executable, sys.orig_argv)  # noqa: S606 - the same program with the same arguments


app = typer.Typer(
    name="piriscale",
    cls=_Commands,
    no_args_is_help=True,
    rich_markup_mode=None,  # importing rich would double the time of --help
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
    help="Scales CPU and memory of running containers, verified against the kernel.",
)


def _version(wanted: bool) -> None:
    if wanted:
        print(f"piriscale {__version__}")
        raise typer.Exit


@app.callback()
def _common(
    context: typer.Context,
    config: Annotated[
        Path | None,
        typer.Option(
            "--config",
            "-c",
            metavar="FILE",
            envvar="PIRISCALE_CONFIG",
            help="Configuration (TOML), of every command.",
        ),
    ] = None,
    version: Annotated[
        bool, typer.Option("--version", callback=_version, is_eager=True, help="Print the version and exit.")
    ] = False,
) -> None:
    context.obj = config


for _name, (_, _summary) in COMMANDS.items():
    app.command(_name, help=_summary)(lambda: None)  # this only lists the command; `_Commands` runs it


def main() -> None:
    """Prepare the process, and run the command that its arguments name."""
    if os.getpid() == 1:  # the first process of a container gets only the signals that it handles
        signal.signal(signal.SIGTERM, lambda number, _frame: os._exit(128 + number))
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])
    _prepare_streams()
    gc.set_threshold(_ALLOCATIONS_OF_A_START)
    leave_out_unused_parts()
    atexit.register(gc.freeze)  # spares the last garbage collection, which would search all the models
    app()


def _prepare_streams() -> None:
    """Make stdout and stderr safe to use, even if they are closed or cannot show Unicode.

    If stderr cannot be written, the command goes on. If stdout cannot be written, the writer gets the error.
    """
    for name in ("stdout", "stderr"):
        if getattr(sys, name) is None:  # closed by whoever started us: nobody wants to read it
            setattr(sys, name, os.fdopen(os.open(os.devnull, os.O_WRONLY), "w"))
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="replace")  # a terminal without Unicode shows ? instead of a trace
    if isinstance(sys.stderr, io.TextIOWrapper):
        raw = _ErrorIgnoringFile(os.dup(sys.stderr.fileno()), "w", closefd=False)  # open until the process ends
        # There is no buffer in between. After a Ctrl-C within `write`, a buffer would write the same line again.
        sys.stderr = io.TextIOWrapper(raw, sys.stderr.encoding, "replace", line_buffering=True)


class _ErrorIgnoringFile(io.FileIO):
    """A file that writes all that it is given, and ignores write errors."""

    def write(self, data: Buffer, /) -> int:
        rest = memoryview(data).cast("B")
        with contextlib.suppress(OSError):  # there is no other place to report it
            while rest and (written := super().write(rest)):
                rest = rest[written:]
        return memoryview(data).nbytes
