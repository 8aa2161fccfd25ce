r"""No regular expression of the product backtracks. One that does lets a single message stop a whole process.

Possessive quantifiers (`\d++`), a bound (`\d{1,18}`), or a look-behind at the start usually mend a failure.
"""

import itertools
import random
import re
import time

import pytest

from components.metrics_adapter import scrape
from tests.parsers.cpu_cap import cpu_cap
from tests.parsers.patterns import ANCHORED, attacks, uses

TRIAL_LENGTH = 1000
TRIALS_MAX = 1000
LENGTHS = (30_000, 90_000, 270_000)
"""They rise, because a search notices the cap only when it has ended."""
CAP_S = 2
"""At the last length, a linear pattern takes some hundredths of a second, and a quadratic one many seconds."""
USES = list(uses())


def run(pattern, method, attack, length):
    start, piece, end = attack
    text = start + piece * (length // len(piece)) + end
    apply = getattr(pattern, method if method in ANCHORED else "findall")
    with cpu_cap(CAP_S, f"{method} of {pattern.pattern!r} on {start!r} + {piece!r} * n + {end!r}"):
        began = time.thread_time()
        apply(text if isinstance(pattern.pattern, str) else text.encode())
        return time.thread_time() - began


def assert_linear(pattern, methods):
    """Short trials choose the costliest texts, which must then pass at full length."""
    for method in {method if method in ANCHORED else "search" for method in methods}:
        every = attacks(pattern)
        trials = random.Random(0).sample(every, min(len(every), TRIALS_MAX))
        costliest = sorted(trials, key=lambda attack: -run(pattern, method, attack, TRIAL_LENGTH))
        for length, attack in itertools.product(LENGTHS, costliest[:2]):
            run(pattern, method, attack, length)


@pytest.mark.thorough
@pytest.mark.parametrize("use", USES, ids=[f"{use.module}:{use.call.lineno}" for use in USES])
def test_a_pattern_takes_linear_time(use):
    assert_linear(use.compiled(), use.methods)


def test_labels_with_a_quote_that_never_closes_are_split_in_linear_time():
    """The short trials above choose this text only now and then."""
    for length in LENGTHS:
        run(scrape._TERM, "search", ('"', '\\"', "\n!"), length)


def test_the_patterns_of_all_packages_are_found():
    assert {use.module.partition(".")[0] for use in USES} == {"schemas", "broker", "components"}


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("pattern", "method"),
    [(r"\s*[+-]?(\d+\.?\d*|\.\d+)", "fullmatch"), (r"(a=)\S*@", "sub"), (r"key=(\w+,?)+;", "match")],
)
def test_a_pattern_that_backtracks_is_caught(pattern, method):
    with pytest.raises(pytest.fail.Exception, match="CPU time"):
        assert_linear(re.compile(pattern), {method})
