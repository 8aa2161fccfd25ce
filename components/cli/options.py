"""The options that several commands share."""

from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from components.cli.errors import UsageError
from components.cli.screen import remark
from components.config.settings import Settings, SettingsError, load_settings
from components.runtime.paths import exists
from schemas.message import is_name


def load(context: typer.Context, path: Path | None = None) -> Settings:
    """Load the configuration that `-c` names after the command, or else before it.

    The file's path stays in `context.obj`, so that it can be read again. Raises UsageError, which names each
    mistake.
    """
    context.obj = path or context.obj
    with UsageError.instead_of(SettingsError):
        return load_settings(context.obj)


def load_if_there(context: typer.Context, path: Path | None = None) -> Settings:
    """Work as `load` does, but use the defaults if the file of all commands does not exist yet."""
    with UsageError.instead_of(OSError):
        is_unwritten = path is None and context.obj is not None and not exists(context.obj)
    if is_unwritten:
        remark(f"{context.obj} does not exist yet, so the default configuration is used")
        return Settings()
    return load(context, path)


def one_workload(bare: str | None, flag: str | None) -> str | None:
    """Return the workload that the argument or `--workload` names. Raises UsageError if the two differ."""
    if bare is not None and flag not in (None, bare):
        raise UsageError(f"name one workload, not both {bare} and {flag}")
    return flag if bare is None else bare


def require_names(*names: str | None) -> None:
    """Raise UsageError for a text that cannot be the name of a node or a workload."""
    for name in names:
        if name is not None and not is_name(name):
            raise UsageError(f"{name!r} is not a name: letters, digits, '.', '_' and '-', up to 128")


_config = partial(
    typer.Option,
    "--config",
    "-c",
    metavar="FILE",
    help="Configuration (TOML).",
    parser=Path,
    default_factory=lambda: None,
    show_default=False,
)
Configured = Annotated[Settings, _config(callback=load)]
PerhapsConfigured = Annotated[Settings, _config(callback=load_if_there)]
Json = Annotated[bool, typer.Option("--json", help="Print JSON, for scripts.")]
Scope = Annotated[str | None, typer.Option(help="Only this one.")]
Node = Annotated[str | None, typer.Option("--node", "-n", help="Its node. Needed only if several have this name.")]
Needs = Annotated[bool, typer.Option("--needs", help="Only what needs attention.")]
Workload = Annotated[str, typer.Argument(help="Exact name of the container, or its full id.")]
OneWorkload = Annotated[
    str | None, typer.Argument(metavar="WORKLOAD", help="Only this workload. The same as --workload.")
]
