"""On a busy machine the demo says what it waits for, and ends with the cause."""

import io
from types import SimpleNamespace

import pytest
from rich.console import Console

from components.tools.cli.demo import story, waiting
from components.tools.cli.errors import CliError


@pytest.mark.parametrize("load", [0.0, 9000.0])
def test_a_long_wait_is_named_and_ends_with_its_cause(monkeypatch, load):
    monkeypatch.setattr(waiting, "SAY_EVERY_S", 0.01)
    monkeypatch.setattr(waiting.os, "getloadavg", lambda: (load,) * 3)
    output = io.StringIO()
    system = SimpleNamespace(poll=lambda: 1 if "waiting for the broker, for " in output.getvalue() else None)

    def connect():
        raise OSError("refused")

    with pytest.raises(CliError, match="the broker is not ready: refused") as raised:
        story._wait_for(Console(file=output, soft_wrap=True), "the broker", system, connect)
    assert "waiting for the broker" in output.getvalue()
    assert ("very busy" in output.getvalue()) == ("very busy" in str(raised.value)) == bool(load)
