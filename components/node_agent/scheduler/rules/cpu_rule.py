"""The rules for CPU.

A service is held back if its limit throttles it, if it uses its whole limit, or if it waits for processors that
are full. `meters/cpu_meter.py` finds that out. The permit has each container's floor and maximum.

1. A service that its limit holds back gets that limit times `factor`, from free CPU first. If what its threads
   can use is less than a further step away, a queue gets that at once: 400m become 1000m, and not 800m.
2. Then its neighbours give what they do not use, until all have the same slack. With 1600m for usages of 700m and
   500m, the limits become 900m and 700m. A neighbour always keeps a tenth more than it uses, and its busiest
   recent period. If it never gets to sleep, the time that it waits for a processor counts as usage. Against a
   burst, it keeps the room for its own bursts, up to an even share. A queue counts as such a burst only while
   both have recurring bursts, and it is no larger than those. Lenders follow, with their unused baselines.
3. CPU that is in use moves only for a service that is throttled, and no further than its threads can use. Jobs
   give at once, down to their baselines. Services of a lower priority give only as much as its queue has shown
   that it needs: first their slack, and then a quarter of their limits at a time. If that does not add a tenth
   to its limit, or if its raise is an action, they give down to their floors. Unless its load has clearly jumped,
   that queue must first last for half a second. A service that has got CPU in this way gives it back only when
   another tenth is unused, or every dip in its usage would move both limits. While no lower priority is short
   itself, all needs may fit. So before it gives CPU in use, the others give their slack down to a tenth.
4. If it is still held back after half a second, its equals share evenly, a tenth of its limit at a time. If it
   is late by its own metric, those that are in time by theirs go on giving, down to their floors. One that is in
   time takes nothing in this way from a late equal, nor from any equal after it has given. `equals.py` says more.
5. A service that only waits gets no higher limit. The lower ranks give for it, as `waiting_rule.py` says.
6. A job is raised in the same way, at a rank below the services of its priority. Those keep what their peaks and
   bursts need, and give nothing while one of them is short. After a raise of theirs, the job waits five seconds.
7. Nothing else moves CPU that is in use. So when all demands fit, the limits come to rest.

The lowest priority gives first, and among equals the one with the most to give. A service whose raise is in doubt
counts as having a priority below all others. It gives at once like a job, and leaves the others up to an even
share for their recurring bursts.
"""

import math
from bisect import bisect_left
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from components.capacity.steps import one_step_up
from components.node_agent.scheduler.meters.cpu_meter import LASTS_S, SPENT_SHARE, THREAD, Usage
from components.node_agent.scheduler.permit import WORTHWHILE_SHARE, ContainerPermit, Rank
from components.node_agent.scheduler.plan import CPU, CpuRole
from components.node_agent.scheduler.rules.budget import STEP, is_worth, rounded_down, rounded_up
from components.node_agent.scheduler.writes import Shortage
from schemas.proposals import NeedKind, Standing

SMALLEST_CHANGE: Final = 2 * STEP[CPU]
"""The control plane takes two limits for the same if they differ by less."""
BURST_MARGIN: Final = 2.0
"""Against a mere burst, a neighbour keeps this multiple of its own largest one. With less, they would trade."""
SERVICE_SLACK: Final = 0.375
"""Against a job or an event's bursts, a service keeps this share more than it uses, and so shows no shortage."""
DRAIN_FACTOR: Final = 1.25
"""A lasting queue gets this multiple of the demand that it has shown, so that it also drains."""
KEPT_SHARE: Final = 0.75
"""What a service keeps of its limit in one step. A backlog looks like a higher load until it is worked off."""
BELOW_ALL_PRIORITIES: Final = -1
"""Only the background jobs rank below a service that has this priority."""


class Party(NamedTuple):
    """A container that gets or gives CPU."""

    limit: int
    floor: int
    priority: int
    role: CpuRole | None
    """A container without a role neither takes nor gives CPU that is in use."""
    usage: Usage | None = None
    """This is None if the container was short of CPU a moment ago, or has not been measured yet."""
    borrows: bool = False
    by_action: bool = False
    """Whether its raise is an action. It then takes no small steps."""
    has_usual_burst: bool = False
    """Whether the container that asks does no more work than in one of its recurring bursts."""
    peak: int = 0
    """What its peaks need, if it is a service."""
    lowest: int | None = None
    """If it lends to the container that asks, it does so down to this limit."""
    standing: Standing | None = None
    has_given: bool = False
    """Whether it has given CPU that it used to a late equal, and has stayed in time."""

    @classmethod
    def of(cls, member: ContainerPermit, limit: int = 0, floor: int = 0) -> Party:
        """Return a member as a party. One that gets relief is a service, even if its own limit never moves."""
        role = member.cpu_role
        if role is None and member.gets_relief:
            role = "service"
        priority = BELOW_ALL_PRIORITIES if member.standing is Standing.IN_DOUBT else member.priority
        return cls(limit, floor, priority, role, borrows=member.borrows, standing=member.standing)

    @property
    def rank(self) -> Rank:
        """Its place among the others."""
        return Rank.of(self.priority, self.role, borrows=self.borrows)

    def gives_to(self, taker: Party) -> bool:
        """Return whether it gives CPU that it uses to this container."""
        return taker.role is not None and self.role is not None and self.rank < taker.rank

    def is_equal_of(self, taker: Party) -> bool:
        """Return whether it shares CPU that is in use with this container."""
        return self.role is not None and self.rank == taker.rank

    def yields_to(self, taker: Party) -> bool:
        """Return whether it is in time, and this container is a late equal."""
        return self.standing is Standing.IN_TIME and taker.standing is Standing.LATE and self.is_equal_of(taker)


class Transfer(NamedTuple):
    """The CPU limit that a container should get, and the new limits of the neighbours that give to it."""

    wanted: int
    smallest: int
    """The lowest new limit that is worth a change."""
    lowered: dict[str, int]
    in_time: frozenset[str] = frozenset()
    """The equals that give CPU which they use to a late taker, while they are in time themselves."""


type Attainable = Callable[[Mapping[str, int]], int]
"""Returns the highest limit that fits for the taker, if some neighbours have these limits."""
type _Source = Callable[[Party, int], int]
"""Returns what a neighbour keeps under one rule, if the taker gets this limit."""


# Rule 1: how much a container asks for.


def wanted_limit(shortage: Shortage, factor: float) -> int:
    """Return the limit after one step, as far as the container's threads can use it."""
    wanted = rounded_up(CPU, one_step_up(shortage.limit, factor))
    # A queue skips the last small step, or it would drain slowly.
    within_step = wanted * factor if shortage.has_queue else wanted
    if not shortage.limit + SMALLEST_CHANGE <= shortage.reach < within_step:
        return wanted
    if shortage.reach > THREAD:
        # Several threads can use more than they show, since those that share a processor count as one.
        return max(shortage.reach, wanted)
    return shortage.reach  # One thread cannot use more.


def smallest_worthwhile_limit(limit: int) -> int:
    """Return the lowest limit that is worth a raise from this one."""
    return rounded_up(CPU, limit + max(SMALLEST_CHANGE, math.ceil(WORTHWHILE_SHARE * limit)))


def shortage_of_need(limit: int, need: int, kind: str | None) -> Shortage:
    """Return a need of the permit as a shortage. Its kind is the evidence, as the container may not be watched."""
    is_announced = kind == NeedKind.ANNOUNCED
    has_queue = kind is not None and not is_announced
    return Shortage(
        limit=limit,
        # An announcement says what will be used, so an idle neighbour does not keep as much slack as the raise.
        usage=need if is_announced else limit,
        throttled_ms=0,
        has_queue=has_queue,
        reach=need,
        demand=need if kind == NeedKind.BOOST else limit,
        is_throttled=has_queue,
        throttled_s=LASTS_S if has_queue else 0.0,
        lasts=has_queue,
        is_announced=is_announced,
    )


# Rules 2 to 4: who gives.


def transfer(
    taker: Party, shortage: Shortage, offered: int, neighbours: Mapping[str, Party], attainable: Attainable
) -> Transfer:
    """Return who gives how much, so that a container which its limit holds back gets up to `offered`.

    Free and unused CPU go for all of `offered`. If they are not enough, the stages add one source after another.
    """
    tenth_more = smallest_worthwhile_limit(taker.limit)
    has_lasted = shortage.throttled_s >= LASTS_S
    # The further sources give no more than the taker's threads can use.
    usable = offered
    if shortage.limit + SMALLEST_CHANGE <= shortage.reach:
        usable = min(offered, shortage.reach)
    # For a shortage that has lasted, even the smallest raise is worth a write. It is not worth an action.
    smallest = taker.limit + SMALLEST_CHANGE if has_lasted and not taker.by_action else tenth_more
    smallest = min(smallest, usable)

    keeping = _Keeping(taker, shortage, neighbours)
    sources: list[_Source] = [keeping.without_unused]
    limit = _highest_limit(smallest, offered, sources, neighbours, attainable)
    for stage in _stages(keeping, taker, shortage, usable):
        if limit < min(stage.enough, usable):
            sources.append(stage.source)
            limit = _highest_limit(smallest, min(stage.up_to, usable), sources, neighbours, attainable)
    lowered = _lowered_for(limit, sources, neighbours, attainable) if limit else {}
    in_time = frozenset(
        container_id
        for container_id, kept in lowered.items()
        if neighbours[container_id].yields_to(taker)
        and kept < _kept(neighbours[container_id], limit, [keeping.without_unused])
    )
    return Transfer(offered, smallest, lowered, in_time)


def _stages(keeping: _Keeping, taker: Party, shortage: Shortage, usable: int) -> list[_Stage]:
    """Return the further sources that the shortage is evidence for, in their order."""
    tenth_more = smallest_worthwhile_limit(taker.limit)
    for_queue = max(tenth_more, rounded_up(CPU, math.ceil(DRAIN_FACTOR * shortage.demand)))
    has_lasted = shortage.throttled_s >= LASTS_S

    stages = []
    if not shortage.is_guess:
        if keeping.has_lenders:
            stages.append(_Stage(keeping.as_lender, enough=usable, up_to=usable))
        stages.append(_Stage(keeping.as_job, enough=usable, up_to=usable))
    if shortage.lasts:
        stages.append(_Stage(keeping.without_slack, enough=tenth_more, up_to=for_queue))
    if shortage.lasts and taker.by_action:
        stages.append(_Stage(keeping.as_lower_rank, enough=tenth_more, up_to=for_queue))
    elif shortage.lasts:
        stages.append(_Stage(keeping.as_lowest_priority, enough=tenth_more, up_to=for_queue))
        stages.append(_Stage(keeping.as_lower_rank, enough=tenth_more, up_to=tenth_more))
    if has_lasted:
        stages.append(_Stage(keeping.as_equal, enough=tenth_more, up_to=usable if taker.by_action else tenth_more))
    if has_lasted and taker.standing is Standing.LATE:
        up_to = for_queue if taker.by_action else tenth_more
        stages.append(_Stage(keeping.as_equal_in_time, enough=tenth_more, up_to=up_to))
    return stages


class _Stage(NamedTuple):
    """A further source of CPU, and how far it is tapped."""

    source: _Source
    enough: int
    """The source is left alone if the earlier ones already pay for this limit."""
    up_to: int
    """Once it is tapped, the sources together pay for no higher limit than this."""


class _Keeping:
    """Each public method is one source of CPU. It returns what a neighbour keeps if the taker gets `target`."""

    def __init__(self, taker: Party, shortage: Shortage, neighbours: Mapping[str, Party]) -> None:
        self._taker = taker
        self._shortage = shortage
        self.has_lenders = any(neighbour.lowest for neighbour in neighbours.values())
        raised_priorities = [
            neighbour.priority
            for neighbour in neighbours.values()
            if neighbour.role == "service" and neighbour.floor + SMALLEST_CHANGE <= neighbour.limit
        ]
        self._lowest_priority = min(raised_priorities, default=None)
        lower_services = [
            neighbour
            for neighbour in neighbours.values()
            if neighbour.role == "service" and neighbour.gives_to(taker)
        ]
        self._all_may_fit = bool(lower_services) and all(service.usage is not None for service in lower_services)

    def without_unused(self, neighbour: Party, target: int) -> int:
        """Rule 2: a neighbour gives what it does not use, until it has the same slack as the taker."""
        return self._with_slack(neighbour, target, target - self._shortage.usage)

    def _with_slack(self, neighbour: Party, target: int, slack: float) -> int:
        """Return the limit that leaves a neighbour this slack, and at least what it always keeps."""
        usage = neighbour.usage
        if usage is None:
            return neighbour.limit
        slack = max(self._slack_share(neighbour) * usage.mean, slack)
        keeps = max(usage.mean + slack, usage.busiest)
        if self._is_mere_burst(neighbour, usage):
            keeps = max(keeps, min(BURST_MARGIN * usage.busiest_of_minute, self._even_share(neighbour, target)))
        if neighbour.role == "service" and self._taker.role == "job" and neighbour.rank >= self._taker.rank:
            keeps = max(keeps, neighbour.peak, usage.busiest_lately)  # Rule 6.
        keeps = math.ceil(keeps)

        # Rule 3: one that has won CPU from a lower priority gives back only a worthwhile amount.
        has_won = usage.was_throttled and neighbour.priority > self._taker.priority
        if has_won and not is_worth(CPU, keeps, neighbour.limit):
            return neighbour.limit
        return max(neighbour.floor, keeps)

    def as_lender(self, neighbour: Party, _target: int) -> int:
        """Rule 2: a lender also gives the unused part of its baseline."""
        if neighbour.lowest is None or neighbour.usage is None:
            return neighbour.limit
        return max(neighbour.lowest, math.ceil(neighbour.usage.mean * DRAIN_FACTOR))

    def as_job(self, neighbour: Party, _target: int) -> int:
        """Rule 3: a job of a lower rank gives its whole raise. So does a service whose raise is in doubt."""
        needs_no_evidence = neighbour.role == "job" or neighbour.standing is Standing.IN_DOUBT
        return neighbour.floor if needs_no_evidence and neighbour.gives_to(self._taker) else neighbour.limit

    def without_slack(self, neighbour: Party, target: int) -> int:
        """Rule 3: slack goes first, so that nobody falls below its usage while that is enough."""
        if neighbour.usage is None:
            return neighbour.limit
        if not neighbour.gives_to(self._taker):
            return self._with_slack(neighbour, target, 0) if self._all_may_fit else neighbour.limit
        return max(neighbour.floor, math.ceil(neighbour.usage.mean / SPENT_SHARE))

    def as_lowest_priority(self, neighbour: Party, _target: int) -> int:
        """Rule 3: the lowest priority that has a raise gives a quarter of its limit."""
        if neighbour.gives_to(self._taker) and neighbour.priority == self._lowest_priority:
            return max(neighbour.floor, math.floor(KEPT_SHARE * neighbour.limit))
        return neighbour.limit

    def as_lower_rank(self, neighbour: Party, _target: int) -> int:
        """Rule 3: if that is not enough for the smallest worthwhile raise, any lower rank gives to its floor."""
        return neighbour.floor if neighbour.gives_to(self._taker) else neighbour.limit

    def as_equal(self, neighbour: Party, target: int) -> int:
        """Rule 4: equals share evenly."""
        taker = self._taker
        stands_back = neighbour.standing is Standing.LATE or taker.has_given
        if not neighbour.is_equal_of(taker) or (taker.standing is Standing.IN_TIME and stands_back):
            return neighbour.limit
        return self._even_share(neighbour, target)

    def as_equal_in_time(self, neighbour: Party, _target: int) -> int:
        """Rule 4: an equal that is in time gives its whole raise to a late one."""
        return neighbour.floor if neighbour.yields_to(self._taker) else neighbour.limit

    def _even_share(self, neighbour: Party, target: int) -> int:
        """Return the neighbour's limit at which both have the same amount above their floors."""
        return neighbour.floor + max(0, target - self._taker.floor)

    def _slack_share(self, neighbour: Party) -> float:
        """Return how much more than its usage a neighbour keeps at the least, as a share of that usage."""
        if neighbour.role != "service":
            return WORTHWHILE_SHARE
        if self._taker.role == "job":
            return SERVICE_SLACK
        if self._taker.by_action and not self._shortage.has_queue:
            return BURST_MARGIN - 1 if neighbour.rank >= self._taker.rank else SERVICE_SLACK
        return WORTHWHILE_SHARE

    def _is_mere_burst(self, neighbour: Party, usage: Usage) -> bool:
        """Return whether this neighbour treats the taker's shortage as a burst."""
        if self._shortage.is_guess or self._shortage.is_announced:
            return False
        if not self._shortage.has_queue:
            return True
        # A neighbour of the same or a higher rank would take this CPU back at its next burst, making both late.
        would_take_back = usage.has_only_bursts and neighbour.rank >= self._taker.rank
        return would_take_back and (self._taker.has_usual_burst or self._taker.standing is Standing.IN_DOUBT)


def _kept(neighbour: Party, target: int, sources: Sequence[_Source]) -> int:
    """Return the lowest limit that any of the sources leaves a neighbour. It makes no tiny step."""
    lowest = rounded_up(CPU, min(source(neighbour, target) for source in sources))
    is_worthwhile = lowest + min(SMALLEST_CHANGE, WORTHWHILE_SHARE * lowest) <= neighbour.limit
    return lowest if is_worthwhile else neighbour.limit


def _highest_limit(
    smallest: int, up_to: int, sources: Sequence[_Source], neighbours: Mapping[str, Party], attainable: Attainable
) -> int:
    """Return the highest limit that the sources pay for, or 0 if they do not even pay for the smallest."""

    def is_too_high(target: int) -> bool:
        kept = {container_id: _kept(neighbour, target, sources) for container_id, neighbour in neighbours.items()}
        return attainable(kept) < target

    if is_too_high(smallest):
        return 0
    targets = [*range(smallest, up_to, STEP[CPU]), up_to]
    first_too_high = bisect_left(targets, True, key=is_too_high)
    return targets[first_too_high - 1]


def _lowered_for(
    target: int, sources: Sequence[_Source], neighbours: Mapping[str, Party], attainable: Attainable
) -> dict[str, int]:
    """Tap the sources in their order until `target` fits. Return the new limits of those who give."""
    lowered: dict[str, int] = {}
    reached = attainable(lowered)
    for source in sources:
        lowest = {container_id: _kept(party, target, [source]) for container_id, party in neighbours.items()}
        turns = {
            container_id: (party.priority, lowest[container_id] - party.limit)
            for container_id, party in neighbours.items()
        }
        for container_id in sorted(turns, key=turns.__getitem__):
            if reached >= target:
                return lowered
            limit = lowered.get(container_id, neighbours[container_id].limit)
            if lowest[container_id] >= limit:
                continue
            # A neighbour outside the taker's full pod or set of processors cannot help it.
            if attainable(lowered | {container_id: lowest[container_id]}) > reached:
                enough = rounded_down(CPU, limit - max(SMALLEST_CHANGE, target - reached))
                lowered[container_id] = max(lowest[container_id], enough)
                reached = attainable(lowered)
    return lowered
