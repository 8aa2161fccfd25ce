"""Invariant 24: no automatic action leaves a container below the limits that its owner last gave it.

Owners here also choose the very numbers that piriscale had set, which a baseline must not be guessed from.
"""

from collections import defaultdict
from random import Random

from components.resource_manager.records import Stage
from schemas.enums import SyncState, Verdict
from schemas.limits import ROOMS, Amount, Limits
from schemas.messages.scaling import OURS
from tests.simulation.world import some

REPEATS_MAX = 3


class Owners:
    """Knows, for each container and limit, the values that may be its owner's last word.

    There can be several, because piriscale may see a change late or never, and corrects one that it takes for
    drift. A container must end with at least the lowest of them.
    """

    def __init__(self, system):
        self._system = system
        self._rng = Random(f"owners {system.world.seed}")
        self._repeats = 0 if system.staged or self._rng.random() < 0.5 else REPEATS_MAX
        self.until = 0.0
        """When owners stop changing their containers."""
        self.changes = set()
        """Container id, limit and value of each change that was neither piriscale's nor a repeat of its value."""
        self._truths = {}
        self._wishes = defaultdict(set)
        """By container id and limit."""
        self._manual = defaultdict(set)
        """The targets of manual actions, by node, name and limit. They pass to a container that is made alike."""

    # What owners do.

    def raised(self, kernel, truth, limits):
        """An automatic action has set these limits. Sometimes the owner chooses the same ones a little later."""
        born = truth.born_with
        higher = {name for name in ROOMS if 0 < (born.number(name) or 0) < (limits.number(name) or 0)}
        if higher and self._repeats and self._rng.random() < 0.5:
            self._repeats -= 1
            repeat = self._rng.choice((self._recreate, self._recreate, self._edit))
            self._system.world.after(some(self._rng, 0.1, 15), repeat, kernel, truth, limits.only(higher))

    def _recreate(self, kernel, truth, limits):
        if self._may_change(kernel, truth):
            image = self._rng.choice((truth.image, truth.image, "image-b"))
            self._system.world.note(
                "FAULT {}/{} is re-created with its raise, {}", kernel.node, truth.name, limits
            )
            kernel.remove(truth.name)
            kernel.create(truth.name, image, truth.born_with.merged(limits), Amount(cpu=100, memory=100))

    def _edit(self, kernel, truth, limits):
        if self._may_change(kernel, truth) and (limits.memory_limit or truth.usage.memory) >= truth.usage.memory:
            self._system.world.note("FAULT {}/{} is edited to its raise, {}", kernel.node, truth.name, limits)
            kernel.change_by_hand(truth.name, limits)

    def _may_change(self, kernel, truth):
        return self._system.world.now < self.until and kernel.containers_by_name.get(truth.name) is truth

    # What they have given.

    def changed(self, truth, limits):
        """Somebody has set these limits on purpose."""
        self.changes |= {(truth.id, name, value) for name, value in limits.by_name.items()}

    def may_wish(self, truth, limits):
        """The owner has given limits that piriscale may or may not come to take as the baseline."""
        self._truths[truth.id] = truth
        for name, value in limits.only(ROOMS).numbers.items():
            self._wishes[truth.id, name].add(value)

    def take(self, step):
        """Note the owners' changes that ResourceManager has certainly seen in this turn."""
        for old, record in step.changed_records:
            if (truth := self._truths.get(record.runtime_id)) is not None and old is not None:
                self._record_changed(truth, old, record)
        for old, row in step.changed_rows:
            if row.action_id.startswith(OURS) or row.stage is not Stage.CLOSED:
                continue
            if row.verdict is Verdict.SYNCHRONIZED and old is not None and old.stage is not Stage.CLOSED:
                for name, value in row.target.only(ROOMS).numbers.items():
                    self._wishes[row.runtime_id, name] = {value}
                    self._manual[*row.key, name].add(value)

    def _record_changed(self, truth, old, record):
        for name in ROOMS:
            value, desired = record.in_force.number(name), record.desired_limits.number(name)
            edited = name in truth.by_hand and old.start == record.start and value == truth.limits.number(name)
            # A late report of the watcher's own value does not show that systemd has since written it again.
            is_late_report = (record.unrecorded or Limits()).number(name) == value
            if is_late_report and (truth.id, name, value) not in self.changes:
                edited = False
            if edited and value != old.in_force.number(name) and desired is None:
                self._wishes[truth.id, name] = {value}
            if desired is not None and desired != old.desired_limits.number(name) and name in truth.by_hand:
                self._manual[*record.key, name].add(desired)  # adopted drift
        if old.managed and not record.managed and old.runtime_id == record.runtime_id:
            self.may_wish(truth, record.in_force)  # a release
            self.may_wish(truth, truth.born_with.only(truth.instant))  # an instant change never is a baseline

    # The invariant.

    def unrest(self):
        """The limits and the planned baselines that are below what the owner gave."""
        system = self._system
        if system.monitor.ledger_lost_at is not None:
            return  # baselines may then be guesses
        for (node, name), record in system.monitor.ledger.workloads.items():
            truth = system.kernels[node].containers_by_name.get(name)
            if truth is None or not truth.running or record.sync_state is SyncState.FAILED:
                continue
            plan = system.policies.plan_of(node, name)
            for limit, kind in ROOMS.items():
                least, has = self._least(node, truth, limit), truth.limits.number(limit)
                if least is None or has is None:
                    continue
                if plan is not None and kind.exceeds(least, plan.baseline.number(limit) or least):
                    yield f"24: the owner gave {node}/{name} {limit} {least}, but its plan is {plan}"
                allowed = system.policies.allows_less(node, name, kind, least - has)
                if limit in truth.ours and kind.exceeds(least, has) and not allowed:
                    yield f"24: the owner gave {node}/{name} {limit} {least}, but it is left with {has}"

    def _least(self, node, truth, limit):
        """The lowest value that may be the owner's last word; None: the owner gave no such limit."""
        names = {truth.name, *self._system.kernels[node].former_names[truth.name]}
        wishes = self._wishes[truth.id, limit]
        same = (one for one in self._truths.values() if one is not truth and names & {one.name, *one.names})
        if any((one.image, one.born_with) == (truth.image, truth.born_with) for one in same):
            wishes = wishes.union(*(self._manual[node, name, limit] for name in names))
        return min(wishes, default=None)
