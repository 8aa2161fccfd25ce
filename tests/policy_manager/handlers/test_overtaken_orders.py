"""An old copy of an order can arrive after the backlog, or for a second time."""

import uuid

import pytest

from components.config.settings import Settings
from components.policy_manager.manager import PolicyManager
from components.policy_manager.storage.journal import Journal
from schemas.messages.scaling import ControlState, ScalingControl, VehicleMode
from tests.fixtures.driver import Driver

PAUSES = (ScalingControl(paused=True, workload="nav"), ScalingControl(paused=False, workload="nav"))
MODES = (VehicleMode(mode="parking"), VehicleMode(mode="driving"))


@pytest.fixture
def driver(tmp_path):
    driver = Driver()
    driver.start(PolicyManager(Settings(), Journal(tmp_path / "journal"), lambda: uuid.uuid4().hex))
    driver.deliver(driver.only(ControlState))
    yield driver
    driver.close()


def in_force(driver):
    control = driver.component.state.control
    return control.mode, control.pauses


@pytest.mark.parametrize(("old", "new"), [PAUSES, MODES], ids=["pause", "mode"])
def test_a_copy_is_old_until_the_own_one_has_come_back_on_its_topic(driver, old, new):
    kind = type(old)
    driver.deliver(old)
    old_copy = driver.only(kind)
    under_old = in_force(driver)
    driver.component.disconnected(driver.now)
    driver.connect()
    state = driver.only(ControlState)
    driver.deliver(new)
    under_new = in_force(driver)
    assert under_new != under_old
    driver.deliver(state)
    restored = driver.only(kind)

    driver.deliver(old_copy)
    assert in_force(driver) == under_new

    driver.deliver(restored)
    driver.deliver(old_copy)  # Now somebody must have published it again.
    assert in_force(driver) == under_old


@pytest.mark.parametrize(("old", "new"), [PAUSES, MODES], ids=["pause", "mode"])
def test_a_copy_that_is_delivered_twice_undoes_no_later_order(driver, old, new):
    driver.deliver(old)
    old_copy = driver.only(type(old))
    driver.deliver(new)
    under_new = in_force(driver)

    driver.deliver(old_copy)
    driver.deliver(old_copy)
    assert in_force(driver) == under_new
