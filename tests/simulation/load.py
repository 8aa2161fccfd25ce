"""The peaks of one node's containers. Memory grows in small steps, and is killed at its limit."""

from components.node_agent.scheduler.plan import CPU, MEMORY
from schemas.limits import Amount
from tests.fixtures.cpu import held_per_period_us
from tests.simulation import brakes, pods

STEP_S = 0.35
"""The time between two steps of a peak. It is long enough for the watcher to find the neighbours idle."""
GROWTH_STEP_S = 0.0101
"""That is just above the watcher's shortest period."""
LOOKS = 3
"""The watcher needs this many looks to learn of a plan, to measure growth, and to raise a limit."""
UNANNOUNCED_S = 0.05
"""Nothing wakes the watcher for a limit that is lowered by hand. Its next reading can be this far away."""
FULL_SHARE = 0.9
CALM_MIB = 100


class Load:
    """Lets the watcher look after each step."""

    def __init__(self, kernel, watcher, survival):
        self._kernel, self._world, self._watcher, self._survival = kernel, kernel.world, watcher, survival

    def peak(self, name, limit, steps=1, lasts_s=3.0):
        """Begin a peak that needs `steps` doublings, and takes `STEP_S` for each. Memory stays for `lasts_s`."""
        truth = self._running(name)
        if limit == CPU:
            self._world.note("{}/{} has a peak of CPU", self._kernel.node, name)
            self._watcher.look()
            for step in range(1, steps + 1):
                self._world.after(step * STEP_S, self._throttle, name)
        elif truth and (most := truth.limits.memory_limit):
            mib = int(most * FULL_SHARE * 2 ** (steps - 1))
            self._grow(truth, mib, (mib - truth.usage.memory) / (steps * STEP_S), lasts_s)

    def grow(self, name, factor, mib_s, lasts_s):
        """Let the memory of a container grow to a multiple of its first limit, and stay there for a while."""
        if (truth := self._running(name)) and truth.born_with.memory_limit:
            self._grow(truth, int(factor * truth.born_with.memory_limit), mib_s, lasts_s)

    def _running(self, name):
        truth = self._kernel.containers_by_name.get(name)
        return truth if truth is not None and truth.running else None

    def _throttle(self, name):
        if (truth := self._running(name)) and (most := truth.limits.cpu_limit):
            truth.cpu_time_us += most * STEP_S * 1000
            truth.periods.count(self._world.now, STEP_S, held_per_period_us(2 * most, most))
        self._watcher.look()

    def _grow(self, truth, mib, mib_s, lasts_s):
        if mib > truth.usage.memory and not truth.growth_mib_s:
            self._world.note(
                "{} grows from {} to {} MiB, by {} MiB/s", truth.id, truth.usage.memory, mib, round(mib_s)
            )
            self._watcher.look()
            self._kernel.use(truth, truth.usage)
            truth.growth_mib_s = mib_s
            self._world.after(GROWTH_STEP_S, self._step, truth, truth.used_since, mib, lasts_s, 0)

    def _is_donor_in_call(self):
        """Whether a call keeps a container with unused memory from giving it."""
        return any(
            one.running
            and one.usage.memory < (one.limits.memory_limit or 0)
            and self._survival.is_in_call(self._kernel, one, brakes.REACTION_S)
            for one in self._kernel.containers_by_name.values()
        )

    def _step(self, truth, began_at, mib, lasts_s, owed_looks, braked=(0, 0.0)):
        """`owed_looks`: for how many looks in a row the node has had room for this growth.

        `braked`: the MiB of growth that brakes have cost it, and for how long the present one has held it.
        """
        lost_mib, held_s = braked
        if not (truth.running and truth.growth_mib_s and truth.used_since == began_at):
            return
        unbraked = truth.used_before + int(truth.growth_mib_s * (self._world.now - began_at))
        wanted, high = min(mib, unbraked - lost_mib), truth.cgroups.high
        trips, used = high.trips(), high.charge(truth.usage.memory, wanted, self._world.now, brakes.STEP_MIB)
        lost_mib, held_s = (unbraked - used, held_s + GROWTH_STEP_S) if used < wanted else (lost_mib, 0.0)
        in_call = self._survival.is_in_call(self._kernel, truth, brakes.REACTION_S)
        brakes.must_be_brief(truth, held_s, in_call=in_call or (held_s > 0 and self._is_donor_in_call()))
        truth.usage = Amount(cpu=truth.usage.cpu, memory=used)
        if truth.exceeds_its_limit:
            seen_at = truth.changed_at + (UNANNOUNCED_S if MEMORY in truth.by_hand else 0)
            is_undisturbed = max(seen_at, self._watcher.started_at) < self._world.now - LOOKS * GROWTH_STEP_S
            has_crept = in_call and max(braked[1], braked[0] / truth.growth_mib_s) > brakes.LONG_SLEEP_S
            if owed_looks >= LOOKS and is_undisturbed and self._watcher.runs and not has_crept:
                self._survival.killed_by_growth(self._kernel, truth)
            self._kernel.kill(truth)
            return
        inside = pods.members(self._kernel, truth.pod) if truth.pod else ()
        if inside and sum(one.usage.memory for one in inside) > truth.pod.mib:
            self._kernel.kill(largest := max(inside, key=lambda one: one.usage.memory))
            if largest is truth:
                return
        is_near = used + (LOOKS + 1) * GROWTH_STEP_S * truth.growth_mib_s > (truth.limits.memory_limit or 0)
        owed_looks = owed_looks + 1 if is_near and self._survival.is_owed_room(self._kernel, truth) else 0
        if high.trips() > trips:
            self._watcher.alarm()
        self._watcher.look()
        if used < mib:
            self._world.after(
                GROWTH_STEP_S, self._step, truth, began_at, mib, lasts_s, owed_looks, (lost_mib, held_s)
            )
        else:
            truth.last_growth = (truth.growth_mib_s, self._world.now)
            self._kernel.use(truth, truth.usage)
            self._world.after(lasts_s, self._calm, truth, truth.used_since)

    def _calm(self, truth, since):
        if truth.used_since == since:
            self._world.note("{} frees its memory", truth.id)
            self._kernel.use(truth, Amount(cpu=truth.usage.cpu, memory=min(CALM_MIB, truth.usage.memory)))
            self._watcher.look()
