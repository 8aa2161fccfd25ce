"""Quantities in words: short, and as people say them."""

import pytest

from components.views.words.quantities import (
    describe_indicators,
    describe_loans,
    describe_strain,
    joined,
    lasting,
    listed,
    natural,
)
from components.wording.limits import describe, describe_actual, for_people
from schemas.limits import CPU, Amount, Limits, ranges
from schemas.messages.metrics import Strain
from schemas.messages.performance import Indicator
from schemas.messages.scaling import Loan, NodeLoans


@pytest.mark.parametrize(
    ("milliseconds", "words"),
    [
        (-5, "0 ms"),
        (54.4, "54 ms"),
        (1000, "1 s"),
        (1290, "1.2 s"),
        (42_900, "42 s"),
        (125_000, "2 min"),
        (3 * 3_600_000, "3 h"),
        (50 * 3_600_000, "2 d"),
    ],
)
def test_a_duration(milliseconds: float, words: str) -> None:
    assert lasting(milliseconds) == words


def test_limits() -> None:
    assert describe(None) == "–"
    assert describe(Limits()) == "unlimited"
    assert describe(Limits(cpu_limit=500, memory_limit=64, cpu_shares=512, cpuset_cpus="0,1,2,4")) == (
        "0.5 CPU, 64 MiB, 512 shares, CPUs 0-2,4"
    )


def test_what_is_in_force_says_what_has_no_limit_and_else_only_what_was_desired() -> None:
    actual = Limits(memory_limit=64, cpu_shares=512)

    assert describe_actual(actual) == "unlimited CPU, 64 MiB"
    assert describe_actual(actual, Limits(cpu_shares=512)) == "unlimited CPU, 64 MiB, 512 shares"
    assert describe_actual(None) == "–"


def test_what_says_nothing_is_left_out() -> None:
    assert joined("a", None, "", "b") == "a b"
    assert listed(None, "a", "", "b") == "a; b"


def test_names_are_sorted_as_people_do() -> None:
    assert sorted(["a10", "a9", "b", "a", "9" * 40], key=natural) == ["9" * 40, "a", "a9", "a10", "b"]


def test_numbers_of_cpus() -> None:
    assert ranges(frozenset({0, 1, 2, 4, 7, 8})) == "0-2,4,7-8"


def test_what_a_container_suffers_is_told_where_there_is_some() -> None:
    assert describe_strain(Strain(cpu_throttled_percent=36.2, cpu_pressure_percent=0.4)) == "throttled 36 %"
    hurt = Strain(memory_pressure_percent=12, memory_limit_hits=3, oom_kills=1)
    assert describe_strain(hurt) == "memory pressure 12 %, memory limit hit 3, OOM kills 1"
    assert describe_strain(Strain()) is None


def test_who_lends_to_whom_is_told_of_both() -> None:
    loan = {
        "lender": "media",
        "borrower": "navigation",
        "lent": Amount(cpu=900),
        "had": Amount(cpu=1500),
        "since": 1,
    }
    told = NodeLoans(node="hpc-1", loans=(Loan.model_validate(loan),))
    assert describe_loans(told, "media") == "lends 0.9 CPU to navigation"
    assert describe_loans(told, "navigation") == "has 0.9 CPU lent by media"
    assert describe_loans(told, "map") is describe_loans(None, "media") is None


def test_quantities_are_rewritten_and_names_that_look_like_them_are_not() -> None:
    said = "held by radar-100m 500m, 200m-lidar 2048Mi, cam.30m (100m), 50m.a; needs 300m."
    assert for_people(said) == "held by radar-100m 0.5, 200m-lidar 2 GiB, cam.30m (0.1), 50m.a; needs 0.3."


def test_the_unit_of_every_kind_is_rewritten() -> None:
    exact = str(Limits(cpu_limit=500, memory_limit=64, cpu_burst=20_000))
    assert for_people(exact) == "CPU limit 0.5, memory limit 64 MiB, burst 20 ms"


@pytest.mark.parametrize("metric", ["latency_ms", "throughput"])
def test_a_value_at_its_threshold_is_not_over_it(metric: str) -> None:
    at_it = Indicator(metric=metric, value=300, threshold=300)
    assert not at_it.over
    assert describe_indicators([at_it]).startswith("300 = 300")


def test_what_somebody_wrote_or_is_to_write_stays_as_it_is():
    text = "'16m' is no quantity; write 512Mi, 2Gi, 512m or bytes; the node's 500m"
    assert for_people(text) == text.replace("500m", "0.5")


def test_a_small_cpu_limit_is_shown_exactly():
    assert [CPU.plain(millicores) for millicores in (0, 4, 15, 20, 1234)] == [
        "0",
        "0.004",
        "0.015",
        "0.02",
        "1.23",
    ]
