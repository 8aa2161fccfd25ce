"""Plays a drawn cast on one node, and lets each rule look after every step."""

from tests.fixtures.cpu import PERIOD_US
from tests.simulation.doubt.actor import Actor
from tests.simulation.doubt.cast import EARLY_AT, PEAK_AT, PEAK_S, Cast
from tests.simulation.doubt.giving import Giving
from tests.simulation.doubt.guessing import IN_TIME_S, Guessing
from tests.simulation.doubt.keeping import Keeping
from tests.simulation.doubt.taking import Taking
from tests.simulation.modelled import ModelledNode

STEP_US = 20_000
"""Around the beginning of loads. At other times, a step is a whole period."""
SILENT_S = 41.0
"""A history with a silent service lasts this long, because a silence of less than 30 s is not reported."""
STOPPED_S = 4.0


class DoubtfulNode(ModelledNode):
    """One node with services and their neighbours, all of which are configured by labels."""

    charges_overhead = False
    """With it, no seed shows that a slow mean must keep its raise."""

    def __init__(self, world, directory):
        self.cast, self.actors = Cast(world.seed), []
        super().__init__(world, directory, self.cast.processors, self.cast.capacity)
        self.background.jobs = {one.name for one in self.cast.parts if one.kind == "job"}

    @property
    def service_actors(self):
        return [one for one in self.actors if one.part.kind == "service"]

    def _draw_containers(self, kernel):
        for part in self.cast.parts:
            truth = self._create(kernel, part.name, part.limit, part.program, part.shares)
            truth.labels = part.labels
            self.actors.append(Actor(part, truth))

    def check(self):
        """Play the loads, and the calm after them. Then stop an idle service. Raises Violation."""
        self.world.note("SCENE {}", self.cast)
        self.start()
        rules = (Giving(self), Taking(self), Keeping(self), guessing := Guessing(self))
        is_silent = any(one.silent_from < PEAK_AT for one in self.cast.parts)
        while self.world.now < max(self.cast.peak_ends + IN_TIME_S + 1, SILENT_S * is_silent):
            self._step()
            for rule in rules:
                rule.look(self.world.now)
        self.kernel.stop("idle")
        stopped_at = self.world.now
        while "idle" in self.kernel.containers_by_name and self.world.now < stopped_at + STOPPED_S:
            self._step()
        guessing.at_the_end(self.world.now)

    def _step(self):
        now = self.kernel.cpu.now_us / 1e6
        is_fine = EARLY_AT <= now < EARLY_AT + 2 or PEAK_AT <= now < PEAK_AT + PEAK_S
        step_us = STEP_US if is_fine else PERIOD_US
        running = [one for one in self.actors if one.truth.running]
        for one in running:
            one.before(now, step_us / 1e6)
        self.step(step_us)
        if samples := [sample for one in running if (sample := one.after(self.world.now, step_us / 1e6))]:
            self.client.perform(lambda: self.client.dispatcher.publish(samples))
