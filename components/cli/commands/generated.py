"""`schema` and `systemd-units` write the files that describe piriscale itself."""

import json
import shutil
import sys
from pathlib import Path
from typing import Annotated, Any, Final

import typer
import yaml

from components.cli.errors import CliError
from components.cli.options import Json
from components.cli.screen import tell
from schemas.documents import document

_WIDTH: Final = 115
_HEAD: Final = "# Made by `piriscale schema` from the code in schemas/; not to be edited by hand.\n"
_IN_THE_PACKAGE: Final = Path(__file__).parents[1] / "systemd"
_IN_A_CHECKOUT: Final = Path(__file__).parents[3] / "compose" / "systemd"
_COMMAND: Final = "/opt/piriscale/bin/piriscale"
"""The stored units name this command, and `systemd-units` replaces it."""


class _Dumper(yaml.SafeDumper):
    """Writes a text of several lines as a literal block."""

    def represent_scalar(self, tag: str, value: str, style: str | None = None) -> yaml.ScalarNode:
        return super().represent_scalar(tag, value, "|" if "\n" in value else style)


def schema(as_json: Json = False) -> None:
    """Print every topic and message, as AsyncAPI 3.0."""
    sys.stdout.write(as_text(document(), as_json=as_json))


def as_text(contents: dict[str, Any], *, as_json: bool) -> str:
    """Return a document as YAML, or as JSON."""
    if as_json:
        return json.dumps(contents, indent=2, ensure_ascii=False) + "\n"
    written: str = yaml.dump(contents, Dumper=_Dumper, sort_keys=False, allow_unicode=True, width=_WIDTH)
    return _HEAD + written


def systemd_units(
    directory: Annotated[Path, typer.Argument(help="Folder to write, such as /etc/systemd/system.")],
    command: Annotated[Path | None, typer.Option(help="The piriscale that they start; default: this one.")] = None,
) -> None:
    """Write piriscale's services for systemd. Starts nothing."""
    source = _IN_THE_PACKAGE if _IN_THE_PACKAGE.is_dir() else _IN_A_CHECKOUT
    program = command or Path(shutil.which(sys.argv[0]) or sys.argv[0]).absolute()
    files = [path for path in sorted(source.rglob("*")) if path.is_file() and path.suffix != ".md"]
    for path in files:
        target = directory / path.relative_to(source)
        try:
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_text(path.read_text(encoding="utf-8").replace(_COMMAND, str(program)), encoding="utf-8")
        except OSError as error:
            raise CliError(f"cannot write {target}: {error.strerror}") from error
    tell(f"{len(files)} files for systemd are in {directory}; they start {program}")
