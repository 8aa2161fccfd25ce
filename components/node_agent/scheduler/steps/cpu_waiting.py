"""Protects a service that waits for processors, as `rules/waiting_rule.py` says.

The lower ranks are lowered until the processors are no longer full. Afterwards they may grow back only slowly.
"""

import math
from collections.abc import Collection, Iterator, Mapping
from typing import Final, NamedTuple

from components.capacity.contention import is_full, waiting_for_others
from components.node_agent.scheduler.ledger import Ledger
from components.node_agent.scheduler.look import Look
from components.node_agent.scheduler.meters.cpu_meter import PEAK_S, THREAD, WINDOW_S
from components.node_agent.scheduler.plan import CPU
from components.node_agent.scheduler.rules import waiting_rule
from components.node_agent.scheduler.rules.cpu_rule import Party
from components.node_agent.scheduler.run import Run
from components.node_agent.scheduler.state import Processors, Waited
from components.node_agent.scheduler.writes import Change, Evidence
from schemas.limit_status import Rule
from schemas.proposals import Purpose

RETURN_AFTER_S: Final = 0.5
"""Nothing comes back for this long after the node was too full. Even a small raise brings a whole fresh quota."""
FORGOTTEN_S: Final = 30.0
"""This long after a service has waited, the lower ranks may fill the whole node again."""

type _Usages = Mapping[str, float]
"""The CPU usage of containers, by their ids."""


class _Load(NamedTuple):
    """What some processors can run, and what they do run."""

    size: float
    used: float


class Room(NamedTuple):
    """How much more CPU a container may use, and the service of a higher rank whose waiting bounds that."""

    more: float
    waiting: Run | None


def review_processors(look: Look) -> None:
    """Measure the load outside containers, and forget the waiting of long ago."""
    cpu = look.state.cpu
    now = look.now
    if cpu.donors and cpu.load.is_due(now):
        ticks = look.readings.processor_ticks()
        cpu.load.add(ticks, {run.id: run.cpu.used_us for run in look.state.runs.values() if run.cpu.used_us}, now)
    cpu.waited = {where: waited for where, waited in cpu.waited.items() if now - waited.at < FORGOTTEN_S}
    cpu.full_at = {where: at for where, at in cpu.full_at.items() if now - at < RETURN_AFTER_S}


def has_donor(look: Look, service: Run) -> bool:
    """Return whether a container that gives to this one is known to be above its floor."""
    return any(_floor(donor) < donor.cpu.limit < math.inf for donor in _donors_of(look, service))


def _donors_of(look: Look, service: Run) -> Iterator[Run]:
    """Yield the containers of a lower rank that share a processor with a service which gets relief."""
    if not service.member.gets_relief:
        return
    runs_on = look.state.cpu.runs_on
    for donor in look.state.cpu.donors:
        if donor.member.rank >= service.member.rank:
            return  # The donors are sorted by rank.
        if not runs_on[service.id].isdisjoint(runs_on[donor.id]):
            yield donor


def _floor(donor: Run) -> int:
    return donor.member.cpu.floor or 0


# Lowering the others.


def relieve(look: Look, service: Run, is_guarded: bool) -> None:
    """Plan to lower the others for a service that waits, or that catches up after a raise.

    The service `is_guarded` if it has a donor, and its waiting was therefore read in this look.
    """
    now = look.now
    meter = service.cpu
    waits = is_guarded and meter.pressure.share(now) >= waiting_rule.WAITING_SHARE
    if not (waits or (meter.catches_up(now) and has_donor(look, service))):
        return
    if now - look.state.cpu.relieved_at < PEAK_S:  # The usage does not show the effect of the last relief yet.
        return
    waiting_share = _waiting_for_donors(look, service)
    threads = meter.threads(now)
    weight_protects = waiting_rule.weight_protects(threads, meter.pressure.awake_s(now))
    needs_borrowed_cpu = meter.catches_up(now) and not weight_protects
    if waiting_share < waiting_rule.WAITING_SHARE and not needs_borrowed_cpu:
        return

    taker = Party.of(service.member)
    usages = _usages(look, PEAK_S, unhindered={service.id})
    if waiting_rule.needs_idle_processor(threads, has_backlog=meter.has_backlog(now)):
        look.then(_lower_if_full, service, waiting_rule.above_background(taker), usages, math.inf)

    # The other lower ranks follow only if the waiting costs the service much of its work.
    own_usage = meter.recent_usage(now, PEAK_S)
    hindrance = waiting_rule.hindrance_by_others(threads, meter.pressure.hindrance(own_usage, now), waiting_share)
    if not weight_protects and hindrance >= look.permit.long_waiting_share:
        gain = waiting_rule.possible_gain(service.member, threads, meter.limit, own_usage)
        look.then(_lower_if_full, service, taker, _without_background(look, usages), gain)


def _waiting_for_donors(look: Look, service: Run) -> float:
    """Return the share of its waiting that the donors can have caused, with what they use above their floors."""
    cpu = look.state.cpu
    processors = cpu.runs_on[service.id]
    confined = 0.0
    elsewhere = 0.0
    for donor in _donors_of(look, service):
        above_floor = max(0, donor.cpu.recent_usage(look.now) - _floor(donor))
        if cpu.runs_on[donor.id] <= processors:
            confined += above_floor
        else:
            elsewhere += above_floor
    # Only the kernel knows whether the others run on these processors or on their further ones.
    beside = confined + min(elsewhere, cpu.load.of_others(processors, service.id))
    return waiting_for_others(service.cpu.pressure.share(look.now), beside)


def _lower_if_full(look: Look, service: Run, taker: Party, usages: _Usages, max_given: float) -> None:
    """If these usages fill the service's processors, plan to lower those that rank below `taker`."""
    cpu = look.state.cpu
    processors = cpu.runs_on[service.id]
    full = {
        part: load for part, load in _loads(look, usages, processors).items() if is_full(load.used / load.size)
    }
    if full or (taker.rank, processors) in cpu.waited:
        cpu.waited[taker.rank, processors] = Waited(look.now, service.id, service.cpu.threads(look.now))
    if not full:
        return
    excesses = {}
    for part, load in full.items():
        cpu.full_at[taker.rank, part] = look.now
        excesses[part] = min(max_given, -waiting_rule.room_for_lower_ranks(load.size, load.used))
    look.then(_lower_donors, service, taker, usages, excesses)


def _lower_donors(
    look: Look, service: Run, taker: Party, usages: _Usages, excesses: Mapping[Processors, float]
) -> None:
    ledger = Ledger(look, CPU, Rule.CPU_WAITING)
    donors = {}
    for donor in _donors_of(look, service):
        limit = ledger.limit(donor.id)
        floor = ledger.floor(donor.id)
        if limit and floor and donor.id in usages:
            donors[donor.id] = Party.of(donor.member, limit, floor)

    # The smallest full set comes first. What its members give also relieves the sets around it.
    runs_on = look.state.cpu.runs_on
    for part, excess in excesses.items():
        inside = {container_id: party for container_id, party in donors.items() if runs_on[container_id] <= part}
        lowered = waiting_rule.relief(taker, excess, inside, usages)
        for container_id, limit in lowered.items():
            ledger.move(Change(container_id, CPU, donors[container_id].limit, limit), Purpose.ROOM, service.id)
        if lowered:
            break
    for change in ledger.changes:
        ledger.write(change, Evidence(in_use=True, for_workload=service.member.name))


# Letting them grow back.


def room_for(look: Look, run: Run) -> Room:
    """Return how much more a container may use without making a higher rank wait again."""
    cpu = look.state.cpu
    own_rank = run.member.rank
    processors = cpu.runs_on[run.id]
    higher = [waited for (rank, part), waited in cpu.waited.items() if rank > own_rank and processors & part]
    last = max(higher, default=None)
    if last is None or last.container_id not in look.state.runs:
        return Room(math.inf, None)
    waiting = look.state.runs[last.container_id]

    for (rank, part), full_at in cpu.full_at.items():
        if look.now - full_at < RETURN_AFTER_S and rank > own_rank and processors <= part:
            return Room(0, waiting)

    higher_ranks = {other.id for other in look.state.runs.values() if other.member.rank > own_rank}
    usages = _usages(look, WINDOW_S, unhindered=higher_ranks)
    for donor in cpu.donors:
        if donor.member.rank < own_rank:  # It would give before this container does.
            usages[donor.id] = min(usages[donor.id], _floor(donor))
    if not run.member.borrows:
        usages = _without_background(look, usages)
    loads = _loads(look, usages, processors | cpu.runs_on[waiting.id]).values()
    returned = waiting_rule.returned_share(look.now - last.at, last.threads, is_background=run.member.borrows)
    return Room(min(waiting_rule.room_for_lower_ranks(load.size, load.used, returned) for load in loads), waiting)


# How full the processors are.


def _usages(look: Look, seconds: float, unhindered: Collection[str]) -> dict[str, float]:
    """Return the usage of all containers. For the `unhindered` ones, waiting for a processor counts as usage."""
    now = look.now
    usages = {}
    for run in look.state.runs.values():
        meter = run.cpu
        if run.member.cpu.loan_above is not None and not run.member.borrows:
            usage = 0.0  # Only its weight holds this job back, so it fills whatever the others leave.
        elif meter.catches_up(now):
            usage = meter.limit
        else:
            usage = meter.recent_usage(now, seconds)
        if run.id in unhindered:
            usage = max(usage, min(meter.limit, meter.pressure.unhindered(usage, now)))
        usages[run.id] = usage
    return usages


def _without_background(look: Look, usages: _Usages) -> dict[str, float]:
    runs = look.state.runs
    return {container_id: usage for container_id, usage in usages.items() if not runs[container_id].member.borrows}


def _loads(look: Look, usages: _Usages, processors: Processors) -> dict[Processors, _Load]:
    """Return the load of these processors, and of their union with those of each rival, the smallest first."""
    cpu = look.state.cpu
    parts = {processors | rival for rival in cpu.runs_on.values() if processors & rival}
    loads = {}
    for part in sorted(parts, key=len):
        confined = [container_id for container_id in look.state.runs if cpu.runs_on[container_id] <= part]
        size = THREAD * len(part)
        in_containers = sum(usages.get(container_id, 0) for container_id in confined)
        busy = in_containers + cpu.load.outside(part, confined)
        if in_containers / cpu.capacity > busy / size:
            # The node's capacity is fuller than the processors, as under a quota that the agent cannot see.
            loads[part] = _Load(cpu.capacity, in_containers)
        else:
            loads[part] = _Load(size, busy)
    return loads
