"""Fixtures: an ActionController with the settings that come by default."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.action_controller.bench import ActionControllerDriver


@pytest.fixture
def bench() -> Iterator[ActionControllerDriver]:
    """3 retries, 5 s apart; an agent has 10 s."""
    bench = ActionControllerDriver()
    yield bench
    bench.component.close()


@pytest.fixture
def kept(tmp_path: Path) -> Iterator[ActionControllerDriver]:
    """The same, with a journal that survives."""
    bench = ActionControllerDriver(tmp_path / "journal.sqlite3")
    yield bench
    bench.component.close()
