"""Fixtures: a ResourceManager beside a node of 8 CPUs."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.resource_manager.bench import ResourceManagerDriver, container


@pytest.fixture
def bench() -> Iterator[ResourceManagerDriver]:
    """A node of 8000m and 16384 MiB on which cam has 2000m and 1024 MiB, and nav 3000m and 2048 MiB."""
    yield from _ready(None)


@pytest.fixture
def kept(tmp_path: Path) -> Iterator[ResourceManagerDriver]:
    """The same, with a ledger that survives."""
    yield from _ready(tmp_path / "ledger.sqlite3")


def _ready(path: Path | None) -> Iterator[ResourceManagerDriver]:
    bench = ResourceManagerDriver(path)
    bench.info()
    bench.snapshot(container("cam"), container("nav", 3000, 2048))
    yield bench
    bench.component.close()


@pytest.fixture
def scaled(bench: ResourceManagerDriver) -> ResourceManagerDriver:
    """One action has been carried out: cam is synchronized at 2500m."""
    bench.scaled("a-1", cpu_limit=2500)
    return bench
