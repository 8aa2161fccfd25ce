"""Which value is judged: every way to name a metric, under each release since 0.4.0 and under this code.

The named metric shows 5 s, and everything else is fast. A difference fails the test unless `REASONS` has it.
"""

from itertools import product
from typing import NamedTuple

import pytest

from tests.releases.disputed import KNOWN, PROBE_SOURCE, histogram, source
from tests.releases.release import NAMES, OURS, VERSIONS

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

SLOW_MS = 5000
LATENCIES = (
    *("http_server_requests_seconds", "request_latency_seconds", "render_seconds", "frame_time_ms", "wait_us"),
    *("latency_p99_ms", "latency_e2e_ms", "latency_e2e_seconds", "response_time_api_ms", "cpu_inference_ms"),
)
UNCLEAR = ("detect_duration_seconds", "plan_cycle_ms", "lag_us", "age_detection_seconds", "http_handler_ms")
NO_LATENCIES = (
    *("process_uptime_seconds", "uptime_ms", "key_frame_age_ms", "gc_pause_ms", "jvm_gc_pause_seconds"),
    *("request_timeout_ms", "latency_budget_ms", "http_client_request_ms", "process_start_time_seconds"),
)
NO_DURATIONS = ("queue_length", "render_latency")
LABEL, ENTRY = "prometheus=:PORT metric=NAME", source('metric = "NAME"')
WAYS = {
    "a label": (LABEL, ""),
    "a label, as a histogram": (LABEL, ""),
    "a label and an entry": (LABEL, ENTRY),
    "a label, beside another entry": (LABEL, source('metric = "disk_flush_ms"')),
    "an entry": ("", ENTRY),
    "an entry with as": ("", ENTRY + 'as = "latency_ms"\n'),
    "an entry, beside an endpoint": ("prometheus=:PORT", ENTRY),
    "a topic": ("", source('path = "NAME"', at='topic = "nav/stats"')),
}
PROBES = {"": ("", ""), "label": ("probe=:PORT/health", ""), "entry": ("", PROBE_SOURCE)}


class Setup(NamedTuple):
    name: str
    way: str
    probe: str

    @property
    def in_label(self):
        return WAYS[self.way][0] == LABEL

    @property
    def has_rival(self):
        """Whether another source gives a latency."""
        return bool(self.probe) or "beside" in self.way

    @property
    def given(self):
        labels, file = (" ".join(parts) for parts in zip(WAYS[self.way], PROBES[self.probe], strict=True))
        value = SLOW_MS * {"seconds": 0.001, "us": 1000}.get(self.name.rpartition("_")[2], 1)
        own = histogram(self.name, value) if "histogram" in self.way else f"{self.name} {value}\n"
        return {
            "labels": f"latency-ms=2000 {labels}".replace("NAME", self.name),
            "file": file.replace("NAME", self.name),
            "offered": f'{{"{self.name}": {value}}}'
            if self.way == "a topic"
            else f"{own}{KNOWN}disk_flush_ms 3\n",
            "seconds": 8,
        }


SETUPS = [Setup(*one) for one in product(LATENCIES + UNCLEAR + NO_LATENCIES + NO_DURATIONS, WAYS, PROBES)]


REASONS = {
    "it took a duration that is no latency for one": (
        "0.4.0 0.5.0",
        False,
        lambda one: one.name in NO_LATENCIES and one.has_rival,
    ),
    "an entry's unclear duration gets a note instead, as the upgrade page says": (
        "0.5.0",
        False,
        lambda one: one.name in UNCLEAR and one.has_rival and not one.in_label,
    ),
    "it ignored a latency beside another source": (
        "0.4.0 0.6.0",
        True,
        lambda one: one.name in LATENCIES and one.has_rival,
    ),
    "it ignored the metric of a label beside a probe": (
        "0.4.0 0.6.0",
        True,
        lambda one: one.name in UNCLEAR and one.in_label and one.probe == "label",
    ),
    "an entry for another duration replaced the metric of a label": (
        "0.5.0",
        True,
        lambda one: one.name in LATENCIES + UNCLEAR and one.way == "a label, beside another entry",
    ),
}
"""Why a result may differ: from which releases, whether the workload is late now, and in which setups."""


def judged(release):
    """For each setup, the highest latency that is published; None: there is none."""
    read = release.probe("readings", dict(enumerate(one.given for one in SETUPS)), timeout_s=600)
    latencies = (one["values"].get("latency_ms") for one in read.values())
    return {setup: values and round(max(values)) for setup, values in zip(SETUPS, latencies, strict=True)}


def reasons_for(setup, version, theirs, ours):
    return {
        why
        for why, (versions, late, applies) in REASONS.items()
        if version in versions and applies(setup) and ours and (ours if late else theirs) == SLOW_MS
    }


def differences(version, theirs, ours):
    """The setups whose results differ, each with its reasons."""
    return {one: reasons_for(one, version, theirs[one], ours[one]) for one in SETUPS if theirs[one] != ours[one]}


@pytest.fixture(scope="module")
def released(request):
    return {VERSIONS[one.name]: judged(one) for one in map(request.getfixturevalue, NAMES[4:])}


def test_each_difference_has_a_reason_and_each_reason_a_difference(released):
    ours = judged(OURS)
    for version, theirs in released.items():
        found = differences(version, theirs, ours)
        faults = [f"{one}: {theirs[one]} in {version}, now {ours[one]}" for one in found if not found[one]]
        assert not faults, "\n".join(faults)
        assert set().union(*found.values()) == {why for why in REASONS if version in REASONS[why][0]}


def test_the_comparison_finds_the_regressions_of_0_6_0(released):
    found = differences("0.5.0", released["0.5.0"], released["0.6.0"])
    assert found[Setup("detect_duration_seconds", "a label", "label")] == set()
    assert found[Setup("latency_e2e_ms", "an entry", "label")] == set()
