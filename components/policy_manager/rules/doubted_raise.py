"""Keeps the CPU raise of a service that stays late on a full node, for as long as nobody else needs it.

Such a service uses all that it gets, and never got all that it may have. It may be overloaded or hung.

1. `verdict.py` says that it cannot tell, and the raise stays. The service may still get free and unused CPU.
2. The raise may be needless, so the permit ranks it below all priorities. Any neighbour that is held back gets it.
   The doubt lasts until the metric is better, or the service has got its maximum.
3. If the metric gets worse without that CPU, the service has its rank back, and the raise is judged again. That
   happens once in an episode, and after that whenever the service has done without the CPU for `RETRY_S`.
"""

from dataclasses import replace
from typing import Final

from components.policy_manager.inputs.effect import EffectReading
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, PolicyRecord, ScalingEpisode
from components.policy_manager.measurement import tuning
from components.policy_manager.rules.giving_up import takes_all
from components.policy_manager.rules.ranges import ceiling

OVERLOADED_OR_HUNG: Final = "there is no room for more CPU, so it may be overloaded or hung"


def lacks_room(facts: Facts, reading: EffectReading) -> bool:
    """Return whether a workload uses up a CPU raise that is less than it may have."""
    is_short = CPU_LIMIT in facts.episode.short - facts.episode.given_up
    return is_short and _has_part_of_range(facts) and takes_all(facts, reading)


def stays_in_doubt(facts: Facts) -> bool:
    """Return whether an earlier doubt lasts, if the metric is no better.

    The usage does not count here. Just after a neighbour's peak, it is below a limit that has only now come back.
    """
    return is_doubted(facts.episode) and CPU_LIMIT in facts.limits and _has_part_of_range(facts)


def _has_part_of_range(facts: Facts) -> bool:
    maximum = ceiling(facts, CPU_LIMIT, by_threads=True).limit
    return facts.baseline(CPU_LIMIT) < facts.limits[CPU_LIMIT] < maximum


def is_doubted(episode: ScalingEpisode | None) -> bool:
    """Return whether the last verdict of an episode has left this doubt."""
    return episode is not None and episode.judged is not None and episode.judged.doubt == OVERLOADED_OR_HUNG


def after_event(facts: Facts) -> PolicyRecord:
    """Return the record in which a doubted raise is on trial again, if rule 3 says so."""
    episode = facts.episode
    judged = episode.judged
    reading = episode.reading
    if not (judged and reading and is_doubted(episode)) or reading.metric != judged.after.metric:
        return facts.record

    with_raise = judged.after
    if reading.used.cpu * tuning.MARGIN >= with_raise.used.cpu:
        # The highest usage stays, so that many small losses add up.
        newest = replace(reading, used=reading.used.larger(with_raise.used))
        return facts.record.with_episode(judged=replace(judged, after=newest))

    is_worse = with_raise.better_than(reading) or with_raise.has_better_course(reading)
    if (is_worse and not episode.second_trial) or facts.now - with_raise.at >= tuning.RETRY_S:
        # This reading was made without the raise, so the next verdict has something to compare with.
        steps = tuple(replace(step, before=reading, at=facts.now) for step in (*judged.steps, *episode.steps))
        return facts.record.with_episode(steps=steps, judged=None, second_trial=True)
    return facts.record
