"""The demo's comparison shows only what it has measured."""

import io
import time
from dataclasses import replace
from types import SimpleNamespace

from rich.console import Console

from components.tools.cli.demo import cpu_peaks
from components.tools.cli.demo.applications import SIMULATED, Response
from schemas.examples import EXAMPLES
from schemas.limits import Limits
from schemas.performance import PerfDegraded


class AlwaysDegraded:
    """A session in which the application is reported late even before the peak, as on a busy machine."""

    def publish(self, message):
        pass

    def until(self, deadline):
        yield SimpleNamespace(decoded=EXAMPLES[PerfDegraded])


def request(cpu_ms, limits):
    time.sleep(cpu_ms / 1000)
    return Response(limits)


def test_the_first_peak_is_measured_although_an_event_came_before_it(monkeypatch):
    for name, value in {"CALM_S": 0.1, "FAST_WITHIN_S": 0.2, "STEADY_MS": 100}.items():
        monkeypatch.setattr(cpu_peaks, name, value)
    story = cpu_peaks.Story(Console(file=io.StringIO()), replace(SIMULATED, request=request), AlwaysDegraded())
    assert story.run()["before"]["latency_ms_p50"] >= cpu_peaks.PEAK_CPU_MS


def test_the_time_before_the_raise_has_no_request_under_the_new_limit():
    old, new = Response(Limits(cpu_limit=100)), Response(Limits(cpu_limit=200))
    first, slow, quick = (cpu_peaks.Sample(0, 30, ms, it) for ms, it in ((210, old), (300, old), (150, new)))
    assert cpu_peaks._before_the_raise([first, slow, quick, quick], old) == [slow]
    assert cpu_peaks._before_the_raise([first, quick], old) == [first]
