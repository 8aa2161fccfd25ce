"""The text in a payload of another program, and the number that a text spells."""

import json
from typing import Final

PADDING: Final = b"\x00\xff \t\r\n"
"""What fills the rest of a buffer of a fixed size."""


def text_of(payload: bytes) -> str:
    """The text without a byte order mark and padding. As in C, it ends at the first NUL."""
    terminated = payload.rstrip(PADDING) + b"\0\0\0"  # a wide character may have lost its zeros with the padding
    return terminated.decode(json.detect_encoding(terminated), "replace").partition("\0")[0].strip()


def number_of(text: str) -> float | None:
    """The number that a text spells, which may be NaN or infinite; None: it spells none."""
    if "_" in text:  # only Python takes 1_0 for 10
        return None
    try:
        return float(text)
    except ValueError:
        return None
