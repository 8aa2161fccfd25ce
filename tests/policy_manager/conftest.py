"""Every driver is closed when its test is over."""

from collections.abc import Iterator

import pytest

from tests.policy_manager.driver import PolicyDriver


@pytest.fixture(autouse=True)
def _drivers_are_closed() -> Iterator[None]:
    yield
    for driver in PolicyDriver.in_use:
        driver.close()
    PolicyDriver.in_use.clear()
