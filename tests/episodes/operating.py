"""An operator's day on the model of a node, with restarts. The play notes what has really happened."""

import json
import random

from broker.bus import Subscription
from broker.frames import matches
from components.action_controller.controller import ActionController
from components.action_controller.journal import Journal as Inbox
from components.common.settings import FormUse, load_settings
from components.monitoring_server.server import MonitoringServer
from components.node_agent.runtime import OomKills
from components.policy_manager.manager import PolicyManager
from components.policy_manager.storage.journal import Journal
from components.resource_manager.manager import ResourceManager
from components.resource_manager.store.ledger import Ledger
from components.tools.cli.data_folder import add_stored
from components.tools.dashboard.dashboard import Dashboard
from components.tools.episodes import recorder
from components.tools.overview.attention import attention
from components.tools.overview.overview import Overview
from schemas.codec import decode
from schemas.enums import ConnectionState
from schemas.limits import Amount, Limits
from schemas.metrics import OomCause
from schemas.operations import ComponentStatus
from schemas.topics import Role
from tests.cli.fleet import well
from tests.cli.system import configuration
from tests.dashboard.desk import Closed, DashboardDriver
from tests.fixtures.driver import Driver
from tests.integration.vehicle import BOOT, EPOCH_S, NODE, Vehicle

BASELINE = 64
CONTROL_PLANE = [one for one in well(NODE) if isinstance(one, ComponentStatus) and one.instance != NODE]


class Page(Driver):
    """The dashboard with its history, as one more component of a vehicle."""

    role = Role.DASHBOARD
    watch = DashboardDriver.watch

    def __init__(self, car):
        super().__init__()
        self.car, self.clock.epoch_s, self.is_connected = car, EPOCH_S, False

    def boot(self):
        self.clock.seconds = self.car.seconds
        self.recorder = recorder.build(self.car.files, print)
        self.start(Dashboard(Closed(), str, form_use=FormUse.SCALE, recorder=self.recorder), connect=False)
        self.reconnect()

    def reconnect(self):
        self.is_connected = True
        self.connect()
        for _, message in sorted(self.car.retained.items()):
            self.deliver(message, retained=True)

    def lose_broker(self):
        self.is_connected = False
        self.component.disconnected(self.now)

    def cut_power(self):
        self.recorder._store.database.close()
        self.component, self.is_connected = None, False

    def stop(self):
        self.close()
        self.is_connected = False


class Tap:
    """Hands everything on the vehicle's bus to the page."""

    role = Role.DASHBOARD

    def __init__(self, page):
        self._page, self.close = page, page.close

    def subscriptions(self):
        return [Subscription("#", 1)]

    def start(self, _now):
        return []

    connected = start

    def handle(self, message, now):
        self._page.clock.seconds = now.monotonic
        if self._page.is_connected:
            self._page.deliver(message)
        return []

    def tick(self, now):
        self._page.clock.seconds = now.monotonic
        if self._page.component is not None:
            self._page.tick()
        return []


class Operator(Vehicle):
    """The operator scales `tool`. The service `web` has peaks, and `logger` is left to other programs."""

    def __init__(self, seed, folder):
        super().__init__(Amount(cpu=2000, memory=2048), resource_manager={"reserved": {"cpu": "0m", "memory": 0}})
        self.rng, self.configuration = random.Random(seed), configuration(folder)
        self.files, self.page = load_settings(self.configuration.path), Page(self)
        self.scalings, self.peaks, self.kills, self.absences, self.removals = [], [], [], 0, 0
        self._build_control_plane()
        self.components.insert(4, Tap(self.page))
        self.page.boot()
        self.start()
        for status in CONTROL_PLANE:
            self.publish(status)
        self.wait(3)
        self.add("web", 100, BASELINE, **{"class": "service"})
        for name in ("tool", "logger"):
            self.add(name, 100, BASELINE)
        for name in self.needs:
            self.need(name, memory=10)
            self.latency[name] = None
        self.wait(2)

    def _build_control_plane(self):
        for component in self.components[:4]:
            component.close()
        settings, file, new_id = self.settings, self.files.database_of, lambda: next(self._ids)
        self.components[:4] = [
            ResourceManager(Ledger(file(Role.RESOURCE_MANAGER), self.now.epoch_ms // 1000), settings, self.now),
            ActionController(Inbox(file(Role.ACTION_CONTROLLER)), settings.action_controller),
            PolicyManager(settings, Journal(file(Role.POLICY_MANAGER)), new_id),
            MonitoringServer(settings, new_id=new_id),
        ]

    # What happens.

    def scale_by_hand(self):
        before, is_recorded = self.memory("tool"), self.page.is_connected
        wanted = self.rng.choice([mib for mib in range(100, 300, 10) if mib != before])
        self.scale("tool", memory_limit=wanted)
        self.wait(1)
        assert self.memory("tool") == wanted, self.history()
        self.scalings.append(f"COMPLETED memory {f'{before} MiB ' * is_recorded}→ {wanted} MiB CLI")

    def ask_for_less_than_it_uses(self):
        self.scale("tool", memory_limit=8)
        self.wait(15)
        self.scalings.append("FAILED asked 8 MiB")

    def send_an_unknown_key(self):
        action = {"action_id": next(self._ids), "node": NODE, "workload_id": "tool", "target": {"gpu": 3}}
        controller = self.components[1]
        self._carry(controller, controller.handle(decode("scaling/action", json.dumps(action).encode()), self.now))
        self.scalings.append("REJECTED UNSUPPORTED target.gpu is not a known limit, so 3 cannot be set")

    def create_anew(self):
        self.add("tool", 100, 30 + len(self.said) % 60)
        self.need("tool", memory=10)
        self.wait(2)

    def rise_or_fall(self):
        is_high = self.needs["web"].memory > BASELINE
        highest = 10 if is_high else self.rng.randrange(80, 200, 2)
        for used in range(10, highest + 1, 2):
            self.need("web", memory=used)
            list(self.run(0.05, 0.01))
        self.peaks += [] if is_high else [highest]
        self.wait(5)

    def kill_a_worker(self):
        limits = self.runtime.limits_of("logger")
        self.runtime._oom_kills.append(OomKills(self.runtime.find("logger"), 1, limits, OomCause.CONTAINER))
        self.kills.append(limits.memory_limit)
        self.wait(3)

    def lose_the_agent(self):
        agent = {"component": Role.NODE_AGENT, "instance": NODE, "boot_id": BOOT}
        self.publish(ComponentStatus(state=ConnectionState.LOST, **agent))
        if self.rng.random() < 0.5:
            self.restart_piriscale()
        self.publish(ComponentStatus(state=ConnectionState.READY, **agent))
        self.absences += 1
        self.wait(2)

    def remove_a_limit(self):
        """Another program does it, and the operator undoes it later."""
        cpu = self.cpu("logger")
        self.runtime._named("logger").limits = Limits(cpu_limit=cpu)
        self.changed()
        self.wait(2)
        self.removals += 1
        needs = self.status_needs()
        self.runtime.set_limits("logger", Limits(memory_limit=self.rng.randrange(60, 90)))
        self.changed()
        self.wait(2)
        return needs

    # Restarts.

    def restart_piriscale(self):
        self.rng.choice((self.page.stop, self.page.cut_power))()
        self._build_control_plane()
        outputs = []
        for component in self.components[:4]:
            said = [*component.start(self.now), *component.connected(self.now)]
            for topic, message in sorted(self.retained.items()):
                if any(matches(one.filter, topic) for one in component.subscriptions()):
                    said += component.handle(message, self.now)
            outputs.append((component, said))
        for component, said in outputs:
            self._carry(component, said)
        self.page.boot()
        self.wait(6)

    def scale_while_the_page_is_away(self):
        leave, come_back = self.rng.choice(
            ((self.page.stop, self.page.boot), (self.page.lose_broker, self.page.reconnect))
        )
        leave()
        self.scale_by_hand()
        come_back()

    # What the screens say.

    def picture(self):
        """What a command gets from the broker."""
        overview = Overview()
        for _, message in sorted(self.retained.items()):
            overview.update(message, self.now.epoch_ms, retained=True)
        add_stored(overview, self.files)
        return overview

    def status_needs(self):
        return [one.text for one in attention(self.picture(), self.now.epoch_ms)]

    def ask(self, *words):
        result = self.configuration.cli(*words)
        assert (result.exit_code, result.stderr) == (0, "")
        return result.stdout
