"""Hides the parts of a URL that may be secret: its user with the password, and its query."""

import re
from typing import Final

HIDDEN: Final = "***"
_USER: Final = re.compile(r"\A([a-z]+://)[^/?#]*@", re.IGNORECASE | re.ASCII)
_SCHEME_ENDS: Final = re.compile(r"(?:https?|grpc|mqtts?|wss?)://", re.IGNORECASE)
_QUOTE: Final = re.compile(r"['\"]")
_QUERY: Final = re.compile(r"\?[^\s'\"].*?(?=['\"](?:[\s;,]|\Z)|\Z)", re.DOTALL)
"""Up to the closing quote, because a mistaken query may have spaces."""


def may_hold_secret(url: str) -> bool:
    """Whether a URL has a user or a query. Its redacted form has them too."""
    return bool(_USER.match(url) or url.partition("?")[2])


def redacted(url: str) -> str:
    """A valid URL as others may see it. It may lack its scheme and host, as in a label."""
    place, mark, query = url.partition("?")
    return _USER.sub(rf"\1{HIDDEN}@", place) + (f"?{HIDDEN}" if query else mark)


def redacted_text(text: str) -> str:
    """A text that may quote one URL with a mistake, such as a "/" in its password. In doubt more is hidden."""
    if ":" not in text and "/" not in text:
        return text
    head, _, tail = text.rpartition("@")
    if ":" in head:
        begins = _SCHEME_ENDS.search(head) or _QUOTE.search(head)
        kept = head[: begins.end()] if begins else ""
        text = f"{kept}{HIDDEN}{'?' if '?' in head else '@'}{tail}"
    return _QUERY.sub(f"?{HIDDEN}", text)
