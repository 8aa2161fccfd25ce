"""Invariant 40: no service stays late behind its own limit while it is entitled to what it needs."""

import math

from tests.simulation.doubt.cast import GRANTABLE, USUAL_PRIORITY
from tests.simulation.world import Violation

FREE = "40 (free capacity and unused raises are given)"
IN_USE = "40 (who must give CPU that is in use gives it)"
WITHIN_S = 5.0
"""That covers a window of samples and an action, or the steps by which a Go program follows its limit."""
SLACK = 1.25
"""Everybody counts with this multiple of its load, so that no margin of the product decides a case."""
STEADY_MARGIN = 0.05
"""The share of the node that is set aside beside the usage of containers without a limit."""


def outranks_unlabelled(service):
    """Whether the usage of an unlabelled container must not block its raise."""
    return service.part.metric is not None or service.part.priority > USUAL_PRIORITY


def _hides_its_queue(service):
    """Without throttling, a Go program with a queue looks like one whose threads only spin."""
    return service.program.go and not service.is_throttled


class Giving:
    def __init__(self, node):
        self._node = node
        self._since = {}
        """By service and invariant, since when it has been owed a raise without a break."""

    def look(self, now):
        before, self._since = self._since, {}
        for one in self._node.service_actors:
            if not (one.is_late and one.limit < min(one.load, one.part.most) and one.uses_its_limit):
                continue
            for invariant in (FREE, IN_USE):
                room = self._room(one, takes=invariant is IN_USE)
                if room >= min(SLACK * one.load, one.part.most):
                    since = self._since[one, invariant] = before.get((one, invariant), now)
                    if now - since > WITHIN_S:
                        text = f"{one.name} needs {one.load}m, has {one.limit}m and could have {room:.0f}m"
                        raise Violation(invariant, f"{text}, for {WITHIN_S:g} s")

    def _room(self, service, *, takes):
        """The highest limit that fits the node, and the set of its processors."""
        cast, others = self._node.cast, [one for one in self._node.actors if one is not service]
        kept = sum(self._keeps(one, service, takes=takes, in_set=False) for one in others)
        room = GRANTABLE * cast.capacity - 1000 * self._node.host_cpus - kept
        if cpuset := service.part.cpuset:
            inside = (one for one in others if one.part.cpuset == cpuset)
            kept = sum(self._keeps(one, service, takes=takes, in_set=True) for one in inside)
            room = min(room, 1000 * len(cpuset) - kept)
        return room

    def _keeps(self, other, service, *, takes, in_set):
        """The CPU that a neighbour need not give. With `takes`, it also gives what it uses, if it must."""
        part = other.part
        if part.kind == "job":
            return part.limit
        if part.kind == "service":
            if takes and part.priority < service.part.priority and not _hides_its_queue(service):
                return part.limit
            return max(part.limit, SLACK * other.load, other.limit if other.program.queue_us else 0)
        if part.kind == "protected" or (part.limit and not in_set):
            return part.limit
        if takes and (outranks_unlabelled(service) or self._takes_all_that_is_left(other)):
            return 0
        used = min(part.program["load"], part.limit or math.inf)
        return used and used + STEADY_MARGIN * self._node.cast.capacity

    def _takes_all_that_is_left(self, other):
        return other.name == "greedy" and other.part.cpuset is None
