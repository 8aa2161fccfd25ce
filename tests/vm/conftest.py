"""The machines of a run, started when the first test asks for one."""

from collections.abc import Iterator

import pytest

from tests.requirements import require
from tests.vm.board import booted
from tests.vm.fleet import Fleet, Job, can_build


@pytest.fixture(scope="session")
def fleet(request: pytest.FixtureRequest) -> Iterator[Fleet]:
    """Machines for the jobs of the tests that were selected, and no others."""
    require(can_build() is None, can_build() or "")
    selected = [getattr(item, "callspec", None) for item in request.session.items]
    asked = [spec.params.get("job") for spec in selected if spec is not None]
    fleet = Fleet(job for job in asked if isinstance(job, Job))
    fleet.start()
    yield fleet
    fleet.close()


@pytest.fixture(scope="module")
def failed_before(request: pytest.FixtureRequest) -> int:
    return request.session.testsfailed


@pytest.fixture
def in_order(request: pytest.FixtureRequest, failed_before: int) -> None:
    """For tests that go on from the last: after a failure, what comes next would wait in vain."""
    if request.session.testsfailed > failed_before:
        pytest.fail("a test before this one failed")


@pytest.fixture(scope="module")
def board(tmp_path_factory):
    require(can_build() is None, can_build() or "")
    with booted(tmp_path_factory.mktemp("board")) as running:
        yield running
