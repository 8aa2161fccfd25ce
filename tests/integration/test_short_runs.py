"""The time for which a raise is unused adds up across runs that are each shorter than `restore_after_s`."""

from contextlib import ExitStack, closing

import pytest

from broker.frames import matches
from components.action_controller.controller import ActionController
from components.action_controller.journal import Journal as Inbox
from components.monitoring_server.server import MonitoringServer
from components.node_agent.agent import NodeAgent
from components.node_agent.permit.store import PermitStore
from components.policy_manager.manager import PolicyManager
from components.policy_manager.storage.journal import Journal
from components.resource_manager.manager import ResourceManager
from components.resource_manager.store.ledger import Ledger
from schemas.enums import ConnectionState
from schemas.limits import Amount, Limits
from schemas.messages.operations import ComponentStatus
from schemas.topics import Role
from tests.fixtures.instant import InlineWatcher
from tests.fixtures.store import MemoryStore
from tests.integration.vehicle import BOOT, EPOCH_S, NODE, Vehicle

pytestmark = pytest.mark.thorough

RESTORE_AFTER_S = 40
RUN_S = 20
PARKED_S = 30_000
CREATED = Limits(cpu_limit=200, memory_limit=64, cpu_shares=1024)
IDLE = Amount(cpu=10, memory=10)


class Car(Vehicle):
    """A node with the service `app`, whose components keep their files across a power cut."""

    def __init__(self, folder, **policy):
        super().__init__(Amount(cpu=2000, memory=4096), policy=[{"restore_after_s": RESTORE_AFTER_S, **policy}])
        self.folder = folder
        self.boot_id = BOOT
        self.create()
        self.boot()
        self.wait(3)

    def create(self):
        self.runtime.add("app", CREATED, IDLE, labels={"piriscale.class": "service"})

    def boot(self):
        self.close()
        self.boot_id += 1
        self.watcher = InlineWatcher(self.runtime, lambda: self.seconds)
        parts = {"node_use": self.runtime.node_use, "pool": self.watcher.pool, "clock": lambda: self.seconds}
        store = PermitStore(self.folder)
        self.components = [
            ResourceManager(Ledger(self.folder / "ledger", EPOCH_S), self.settings, self.now),
            ActionController(Inbox(None), self.settings.action_controller),
            PolicyManager(self.settings, Journal(self.folder / "journal"), lambda: next(self._ids)),
            MonitoringServer(self.settings, new_id=lambda: next(self._ids)),
            NodeAgent(self.settings, self.runtime, MemoryStore(), self.boot_id, permit_store=store, **parts),
        ]
        outputs = {component: component.start(self.now) for component in self.components}
        for component in self.components:
            filters = [subscription.filter for subscription in component.subscriptions()]
            self._carry(component, [*outputs[component], *component.connected(self.now)])
            for topic, message in sorted(self.retained.items()):
                if any(matches(wanted, topic) for wanted in filters):
                    self._carry(component, component.handle(message, self.now))
        agent = {"component": Role.NODE_AGENT, "instance": NODE, "boot_id": self.boot_id}
        self.publish(ComponentStatus(state=ConnectionState.READY, **agent))

    def restart(self):
        self.runtime.restart("app")
        self.changed()

    def cut_power(self):
        self.seconds += PARKED_S
        self.runtime.restart("app")
        self.boot()

    def cut_power_and_create_anew(self):
        """That is what a quadlet does."""
        self.seconds += PARKED_S
        self.create()
        self.boot()

    def use(self, seconds, **usage):
        self.runtime.set_usage("app", IDLE.model_copy(update=usage))
        self.wait(seconds)
        self.runtime.set_usage("app", IDLE)

    def grow_to(self, mib):
        for used in range(IDLE.memory, mib + 1, 4):
            self.use(0.25, memory=used)

    def drives(self, count, begin, *, early=lambda: None):
        """Returns the limits at the end of each run. `early` plays the beginning of each."""
        limits = []
        for _ in range(count):
            begin(self)
            end = self.seconds + RUN_S
            early()
            self.wait(end - self.seconds)
            limits.append(self.runtime.limits_of("app"))
        return limits


each_way = pytest.mark.parametrize("begin", [Car.restart, Car.cut_power, Car.cut_power_and_create_anew])


@pytest.fixture
def car(tmp_path):
    with ExitStack() as stack:
        yield lambda **policy: stack.enter_context(closing(Car(tmp_path, **policy)))


def with_cpu_raise(car):
    vehicle = car()
    vehicle.use(5, cpu=500)
    assert vehicle.cpu("app") > 500
    return vehicle


@each_way
def test_an_idle_cpu_raise_returns_step_by_step(car, begin):
    limits = [run.cpu_limit for run in with_cpu_raise(car).drives(8, begin)]
    assert list(dict.fromkeys(limits)) == [800, 400, 200]


@pytest.mark.parametrize("begin", [Car.restart, Car.cut_power])
def test_the_work_of_a_start_keeps_no_raise(car, begin):
    vehicle = with_cpu_raise(car)
    limits = [run.cpu_limit for run in vehicle.drives(4, begin, early=lambda: vehicle.use(1.5, cpu=350))]
    assert min(limits) == 400


@each_way
@pytest.mark.parametrize("seconds", [0.5, 3], ids=["too short for a peak", "a peak"])
def test_a_cpu_raise_stays_if_each_run_needs_it_early(car, begin, seconds):
    vehicle = with_cpu_raise(car)

    def load():
        vehicle.wait(3)
        vehicle.use(seconds, cpu=500)

    vehicle.drives(5, begin, early=load)
    assert min(vehicle.changes("app"), default=800) > 600


def test_a_need_just_before_a_power_cut_begins_the_wait_anew(car):
    vehicle = with_cpu_raise(car)
    for _ in range(5):
        vehicle.drives(1, Car.cut_power)
        vehicle.use(0.5, cpu=500)
        vehicle.wait(2)
    assert min(vehicle.changes("app"), default=800) > 600


def test_time_in_which_it_does_not_run_does_not_count(car):
    vehicle = with_cpu_raise(car)
    vehicle.wait(10)
    vehicle.runtime.stop("app")
    vehicle.changed()
    vehicle.idle(2 * RESTORE_AFTER_S)
    assert vehicle.drives(1, Car.restart)[0].cpu_limit > 500


def with_memory_raise(car, instant):
    vehicle = car(instant=instant, factor=4)
    vehicle.grow_to(62)
    vehicle.use(3, memory=62)
    assert vehicle.memory("app") == 256
    return vehicle


@each_way
@pytest.mark.parametrize("instant_raise", [True, False], ids=["instant", "by action"])
def test_an_idle_memory_raise_returns(car, begin, instant_raise):
    vehicle = with_memory_raise(car, instant_raise)
    assert vehicle.drives(4, begin)[-1].memory_limit == 64


@each_way
@pytest.mark.parametrize("instant_raise", [True, False], ids=["instant", "by action"])
def test_a_memory_raise_stays_if_each_run_needs_it_early(car, begin, instant_raise):
    vehicle = with_memory_raise(car, instant_raise)
    vehicle.use(2, memory=230)

    def load():
        vehicle.wait(1)
        assert vehicle.memory("app") == 256
        vehicle.use(1, memory=230)

    vehicle.drives(4, begin, early=load)


def with_raised_weight(car):
    vehicle = car()
    labels = {"piriscale.class": "service", "piriscale.priority": "10"}
    vehicle.runtime.add("radio", CREATED, IDLE, labels=labels)
    vehicle.changed()
    vehicle.wait(4)
    assert vehicle.runtime.limits_of("app").cpu_shares == 4096
    return vehicle


@each_way
def test_a_weight_that_is_no_longer_needed_returns(car, begin):
    vehicle = with_raised_weight(car)
    vehicle.runtime.remove("radio")
    vehicle.changed()
    vehicle.wait(1)
    weights = [run.cpu_shares for run in vehicle.drives(3, begin)]
    assert (weights[0], weights[-1]) == (4096, 1024)


def test_a_weight_stays_beside_another_priority(car):
    vehicle = with_raised_weight(car)
    vehicle.drives(4, Car.cut_power)
    assert vehicle.lowered("app", "cpu_shares") == []
