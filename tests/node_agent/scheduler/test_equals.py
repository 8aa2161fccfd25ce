"""What the scheduler makes of a service that has given CPU to a late equal."""

import pytest

from components.node_agent.scheduler.rules.equals import GivenToEquals
from schemas.proposals import Standing

IN_TIME, LATE = Standing.IN_TIME, Standing.LATE


@pytest.mark.parametrize(
    ("then", "after_s", "asked_s", "expected"),
    [
        (IN_TIME, 5, 10, (IN_TIME, True)),
        (LATE, 5, 10, (None, False)),
        (None, 5, 10, (None, False)),
        (LATE, 5, 3600, (None, False)),
        (LATE, 5, 3610, (IN_TIME, False)),
        (LATE, 310, 320, (IN_TIME, False)),
    ],
    ids=[
        "a poller goes on giving",
        "one that has become late shares evenly",
        "so does one whose samples have stopped",
        "that holds for an hour",
        "then it is tried again",
        "lateness long afterwards says nothing about what it gave",
    ],
)
def test_what_being_in_time_counts_for_afterwards(then, after_s, asked_s, expected):
    given = GivenToEquals()
    given.gave(0)
    given.is_short(then, after_s)
    assert (given.standing(IN_TIME, asked_s, has_only_bursts=False), given.has_given) == expected


def test_lateness_before_it_has_given_spares_no_service():
    given = GivenToEquals()
    given.is_short(LATE, 0)
    assert given.standing(IN_TIME, 10, has_only_bursts=False) is IN_TIME


@pytest.mark.parametrize(("permitted", "expected"), [(IN_TIME, None), (LATE, LATE)])
def test_being_in_time_between_bursts_does_not_count(permitted, expected):
    assert GivenToEquals().standing(permitted, 0, has_only_bursts=True) is expected
