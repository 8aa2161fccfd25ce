"""The options that several commands share."""

from pathlib import Path
from typing import Annotated

import typer

from components.common.settings import Settings, SettingsError, load_settings
from components.tools.cli.errors import UsageError


def load(context: typer.Context, path: Path | None = None) -> Settings:
    """The configuration that `-c` names after the command, else before it. Raises UsageError naming each mistake.

    The file stays in `context.obj`, so that it can be read again.
    """
    context.obj = path or context.obj
    try:
        return load_settings(context.obj)
    except SettingsError as error:
        raise UsageError(str(error)) from error


Configured = Annotated[
    Settings,
    typer.Option(
        "--config",
        "-c",
        metavar="FILE",
        help="Configuration (TOML).",
        parser=Path,
        callback=load,
        default_factory=lambda: None,
        show_default=False,
    ),
]
Json = Annotated[bool, typer.Option("--json", help="Print JSON, for scripts.")]
Scope = Annotated[str | None, typer.Option(help="Only this one.")]
Node = Annotated[str | None, typer.Option("--node", "-n", help="Its node. Needed only if there are several.")]
Needs = Annotated[bool, typer.Option("--needs", help="Only what needs attention.")]
Workload = Annotated[str, typer.Argument(help="Exact name of the container, or its full id.")]
