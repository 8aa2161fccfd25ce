"""What the name of a duration says about what it times. Pure.

Users' labels and files rely on these patterns, so a wider or a narrower one breaks some of them.
"""

import re
from typing import Final

_NO_REQUEST: Final = re.compile(
    r"^(envoy|consul)_|^django_http_ajax_|_active_(milli)?seconds|(^|_)(gc|(http|g?rpc)_client)_|http[23]_.*frames"
)
"""Known wrong guesses: connections, long polls, running requests, garbage collection, calls to others."""
_TIMES_WORK: Final = re.compile(
    r"(^|[_.-])(latency|request|response|rpc|frame|render|inference|processing|wait)s?"
    r"([_.-]?(duration|time))?([_.-](p\d+|avg|mean|max))?$",
    re.IGNORECASE,
)


def is_no_request(name: str) -> bool:
    """Whether a metric outside the catalog is known to measure something else than the application's work."""
    return bool(_NO_REQUEST.search(name))


def times_work(stem: str) -> bool:
    """Whether a name without its unit ends in the application's work: `frame_time` does, `frame_age` does not."""
    return bool(_TIMES_WORK.search(stem))
