"""A probe follows redirects that stay at its address and port. An image must not make its node call others."""

from collections.abc import Collection
from string import punctuation
from typing import Final
from urllib.parse import quote, urljoin, urlsplit

from components.common.source_settings import DEFAULT_PORTS
from components.metrics_adapter.source import Answer, Get, NoAnswerError

REDIRECTS_MAX: Final = 5
_REDIRECTS: Final = frozenset({301, 302, 303, 307, 308})
_REMEDY: Final = "only the redirect is timed, so probe a path that does the work"


def follow(get: Get, url: str, timeout_s: float, accept: Collection[int]) -> Answer:
    """The last answer, with the time of all. A redirect that leads to no page is the answer, with a `fault`."""
    answer = get(url, timeout_s)
    for left in reversed(range(REDIRECTS_MAX + 1)):
        if answer.status not in _REDIRECTS or answer.status in accept or not answer.location:
            break
        location = quote(answer.location, safe=punctuation, encoding="latin-1")
        leads = f"HTTP {answer.status} leads to {location.partition('?')[0].rpartition('@')[2][:120]}"
        if (target := _at_same_place(url, location)) is None:
            return answer._replace(fault=f"{leads}, and another address or port is never asked; {_REMEDY}")
        if not left:
            return answer._replace(fault=f"more than {REDIRECTS_MAX} redirects; {_REMEDY}")
        url, following = target, _ask_again(get, target, timeout_s, answer.took_s)
        if 400 <= following.status < 500 and following.status not in accept:  # such as a login
            fault = f"{leads}, which answers {following.status}; {_REMEDY}"
            return following._replace(status=answer.status, fault=fault)
        answer = following
    return answer


def _ask_again(get: Get, url: str, timeout_s: float, spent_s: float) -> Answer:
    late = NoAnswerError(f"no whole answer behind its redirect within {timeout_s:g} s")
    if spent_s >= timeout_s:
        raise late
    try:
        answer = get(url, timeout_s - spent_s)
    except NoAnswerError as error:
        raise late from error
    return answer._replace(took_s=spent_s + answer.took_s)


def _at_same_place(url: str, location: str) -> str | None:
    """The URL that `location` means; None: its scheme, host or port is not that of `url`."""
    try:
        here, there = urlsplit(url), urlsplit(urljoin(url, location))
        places = {(one.scheme, one.hostname, one.port or DEFAULT_PORTS.get(one.scheme)) for one in (here, there)}
    except ValueError:
        return None
    return there._replace(netloc=here.netloc).geturl() if len(places) == 1 else None
