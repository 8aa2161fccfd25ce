"""Which usage is remembered as a peak. Unless a case says otherwise, a service uses 400m of a raise to 800m."""

from components.policy_manager.rules.peaks import remember
from tests.policy_manager.rules.given import (
    CPU,
    NOW,
    case,
    cpu_at,
    episode,
    facts,
    preallocated,
    saturated,
    table,
    using,
)

RAISED = {"cpu": cpu_at(800), "usage": using(400, limit=800)}


@table(
    case("it is the limit under which the usage shows no shortage", 550),
    case("it is no higher than the limit", 800, usage=using(700, limit=800)),
    case("the usage of a preallocation is a peak", 550, cpu=preallocated(cpu_at, 800)),
    case("usage that fits the baseline is no peak", None, usage=using(150, limit=800)),
    case("a job remembers nothing", None, serves=False),
    case("a service at its baseline remembers nothing", None, cpu=None, usage=using(190)),
    case("a start is no peak", None, boost_until=NOW + 1),
    case("the first seconds of a run are no peak", None, running_since=NOW - 2),
    case("a saturation says nothing yet", None, usage=saturated(800)),
    case("a late service says nothing yet", None, episode=episode()),
    case("a hang is no peak", None, episode=episode(given_up=CPU, about_cpu=False)),
    case("the usage of a useless raise is no peak", None, useless_until=NOW),
    case("a stale sample is no peak", None, now=NOW + 60),
    case("a higher peak stays for an hour", 700, peak_need=700, running_s=3599),
    case("then the next one counts", 550, peak_need=700, running_s=3600),
    case("restore_after_s changes that time", 550, peak_need=700, running_s=60, policy={"restore_after_s": 60}),
    case("with never it stays", 700, peak_need=700, running_s=1e6, policy={"restore_after_s": "never"}),
    case("the same load keeps the same peak", 520, peak_need=520, running_s=1000),
)
def test_the_remembered_peak(given, expected):
    headroom = remember(facts(**RAISED | given)).headroom
    assert (headroom and headroom.peak_need) == expected
