"""Lowers the claims of containers that give up a part of their baselines: lenders, and those that a mode caps."""

import math
from collections.abc import Sequence
from dataclasses import replace

from components.cli.readers.declared import Declared
from components.config.labels.merging import policy_for
from components.config.settings import PolicySettings, Settings
from components.sizing.fit import Claim
lazy from components.policy_manager.rules import lending


def claims_in_mode(settings: Settings, limit: str, claims: Sequence[tuple[Claim, Declared]]) -> list[Claim]:
    """Return the claims in the mode of `settings`, each with the baseline that it keeps beside a peak."""
    policies = [policy_for(settings, container.workload, container.labels) for _, container in claims]
    priorities_of_raised = [
        policy.priority
        for (claim, _), policy in zip(claims, policies, strict=True)
        if claim.baseline is not None and claim.peak > claim.baseline
    ]
    lowest_priority = min(priorities_of_raised, default=0)
    lowered = []
    for (claim, container), policy in zip(claims, policies, strict=True):
        is_protected = container.labels is not None and container.labels.untouchable
        if is_protected or policy.observe or settings.policy_manager.observe:
            lowered.append(claim)
            continue
        # Neither a mode nor a loan takes the memory that a container has used.
        safe = claim.peak + settings.node_agent.memory_margin_mib if limit == "memory_limit" else 0
        kept = _capped(claim, policy.mode_max.number(limit), safe)
        # A lender gives nothing to a lower priority.
        if policy.lend and policy.priority <= lowest_priority:
            kept = _lending(kept, limit, policy, safe)
        lowered.append(kept)
    return lowered


def _capped(claim: Claim, maximum: int | None, safe: int) -> Claim:
    if claim.baseline is None or maximum is None or not safe <= maximum < claim.baseline:
        return claim
    return replace(claim, baseline=maximum, maximum=maximum)


def _lending(claim: Claim, limit: str, policy: PolicySettings, safe: int) -> Claim:
    if claim.baseline is None:
        return claim
    minimum = lending.DEFAULT_MIN.merged(policy.min).number(limit) or 0
    kept = max(minimum, safe, math.ceil(lending.KEPT_FACTOR * claim.typical))
    return replace(claim, baseline=min(claim.baseline, kept))
