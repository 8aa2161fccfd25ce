"""Recognizes borrowed CPU or preallocation whose record was lost, so that it does not become a baseline. Pure.

A record is lost when `up --temporary` is killed, or when the journal is lost together with the retained plans.
Normally a changed limit is assumed to be the owner's choice. So this rule recognizes only limits that an owner
would hardly choose: the lowest weight on a background job, and exactly the target of preallocation.
"""

from dataclasses import replace

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, WEIGHT, Account, Record
from components.policy_manager.rules import preallocation
from schemas.enums import CauseType
from schemas.limits import KINDS, Limits, is_lowest_weight


def recognize(facts: Facts, own: Limits) -> Record:
    """The record with an account for each leftover. `own` has the limits that its owner gave the container."""
    baselines = {WEIGHT: facts.default_weight, **own.numbers}
    yielded = facts.policy.background and is_lowest_weight(facts.limits.get(WEIGHT))
    yielded = yielded and not is_lowest_weight(baselines[WEIGHT])
    found = {}
    for name in facts.limits.keys() & baselines.keys() - facts.record.accounts.keys():
        baseline, limit = baselines[name], facts.limits[name]
        account = Account(baseline=baseline, given=limit, need=baseline)
        if yielded and (name == WEIGHT or (name == CPU_LIMIT and limit > baseline)):
            found[name] = replace(account, cause=CauseType.LEND)
        elif name in facts.preallocates and limit > baseline:
            assumed = replace(facts, record=Record(), limits={**facts.limits, name: baseline})
            if KINDS[name].same(preallocation.target(assumed, name), limit):
                found[name] = replace(account, cause=CauseType.RESTORE, preallocated=True)
    return facts.record.with_accounts(**found) if found else facts.record
