"""Fills in `$NAME` and `${NAME:-DEFAULT}`, as the Compose specification defines them."""

import io
import os
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from components.common.manifests.places import text_of
from components.tools.cli.gate.declared import FILE_BYTES_MAX

LENGTH_MAX: Final = 4096
"""Of a value with variables, before and after they are filled in."""
_NESTING_MAX: Final = 16
_TOKEN: Final = re.compile(
    r"\$\$|\$(?P<bare>[A-Za-z_]\w*+)|\$\{(?P<name>\w++)(?:\}|(?P<operator>:?[-+?]))|[^$}]++|[$}]", re.ASCII
)


def environment_in(folder: Path) -> dict[str, str]:
    """The variables of a compose project: those of this process, and then those of its `.env`."""
    found = dict(os.environ)
    if not (file := folder / ".env").is_file():
        return found
    from dotenv import dotenv_values

    # The library's own substitution has no limit of length.
    written = dotenv_values(stream=io.StringIO(text_of(file, FILE_BYTES_MAX)), interpolate=False)
    for name, text in written.items():
        if text is not None and name not in found:
            with suppress(ValueError):  # it counts as unset, which is told where it matters
                found[name] = expand(text, found)
    return found


def expand(text: str, variables: Mapping[str, str]) -> str:
    """The text with its variables filled in. Raises ValueError, also for an unset one without a default."""
    if "$" not in text:
        return text
    return _up_to_brace(_TOKEN.finditer(_bounded(text)), variables, 0, is_used=True)


def expand_if_set(text: str, variables: Mapping[str, str]) -> str:
    """As `expand`, but a text that cannot be filled in stays as it is."""
    try:
        return expand(text, variables)
    except ValueError:
        return text


def _up_to_brace(
    tokens: Iterator[re.Match[str]], variables: Mapping[str, str], depth: int, *, is_used: bool
) -> str:
    if depth > _NESTING_MAX:
        raise ValueError(f"its variables are nested more than {_NESTING_MAX} deep")
    text = ""
    for token in tokens:
        if token[0] == "}" and depth:
            return text
        name, operator = token["bare"] or token["name"], token["operator"] or ""
        if not name:
            text += token[0].replace("$$", "$")
            continue
        value = variables.get(name)
        is_set = bool(value) if operator.startswith(":") else value is not None
        if operator:
            takes_operand = operator.endswith("+" if is_set else "-")
            operand = _up_to_brace(tokens, variables, depth + 1, is_used=is_used and takes_operand)
            value = operand if takes_operand else value
        if is_used and not is_set and not operator.endswith(("-", "+")):
            raise ValueError(f"the variable {name} is not set; set it for this command, or give it a default")
        text = _bounded(text + (value or ""))
    if depth:
        raise ValueError("a ${ lacks its }")
    return text


def _bounded(text: str) -> str:
    if len(text) > LENGTH_MAX:
        raise ValueError(f"a value with variables has more than {LENGTH_MAX} characters")
    return text
