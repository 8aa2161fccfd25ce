"""One workload's moves: which of its limits may change now, their causes, and their order in actions. Pure."""

from components.common.refusal_wording import describe
from components.policy_manager.allocation import preallocation
from components.policy_manager.allocation.claims import is_idle_lender
from components.policy_manager.allocation.plan import Declined, Move, Plan
from components.policy_manager.inputs.record import CPU_LIMIT
from components.policy_manager.rules.demand import baseline_in_mode
from components.policy_manager.rules.refusals import for_processors
from schemas.enums import CauseType, EventOutcome, Reason
from schemas.labels import OwnPolicy
from schemas.limits import KINDS, ROOMS
from schemas.scaling import Cause


def attainable_demand(plan: Plan, name: str, now: float) -> int | None:
    """The part of a demand that can be asked for now; None: this limit cannot be changed at all."""
    workload, labels = plan.workload, plan.workload.labels or OwnPolicy()
    if name not in plan.demands or not workload.reported or labels.untouchable:
        return None
    if name in labels.frozen_limits:
        plan.declined[name] = Declined(f"a label is unreadable: {labels.unreadable}", Reason.UNSUPPORTED)
        return None
    if workload.foreign:
        plan.declined[name] = Declined("somebody else's action has not ended yet")
        return None
    state, refused, limit = workload.reported.state, workload.refusals.get(name), plan.facts.limits[name]
    # To answer an event, an increase is tried even if it looks hopeless: ResourceManager gives the exact reason.
    rises = state.actual is not None or state.oom_killed or plan.facts.record.pending_event_id is not None
    if refused is not None and now < refused.retry_at:
        text = f"its last action is tried again in {refused.retry_at - now:.1f} s: {refused.text}"
        plan.declined[name] = Declined(text, shortage=refused.shortage)
        # A failed raise is no failed decrease, even if the agent has since raised the limit beyond its target.
        if (refused.action.target.number(name) or 0) < min(limit, refused.action.replaced.number(name) or limit):
            return None
        rises = rises and bool(refused.action.cause.preallocation)  # a refused preallocation delays no need
    frees_capacity = workload.stopped and name in workload.reported.desired and name in ROOMS
    if not rises and state.actual is None and not frees_capacity:
        return None
    if name == CPU_LIMIT and (withheld := for_processors(plan.facts)):
        plan.declined[name] = Declined(describe(withheld), Reason.INSUFFICIENT_CPU, EventOutcome.REJECTED)
        return min(plan.demands[name].limit, max(limit, baseline_in_mode(plan.facts, name)))
    return plan.demands[name].limit if rises else min(limit, plan.demands[name].limit)


def note_move(
    plan: Plan, name: str, share: int, *, waits: bool = False, gainer: str | None = None, for_lender: bool = False
) -> None:
    """Note a change, and name its cause."""
    facts, wanted = plan.facts, plan.demands[name]
    gave_up = name in facts.episode.given_up
    if facts.is_preallocated(name) and wanted.limit <= share < facts.limits[name] and not gave_up:
        preallocation.take_back(plan, name, share, wanted.limit, gainer)
        return
    if KINDS[name].same(share, facts.limits[name]):
        return
    caller = facts.account(name).caller if wanted.cause is CauseType.PERF else None
    cause = Cause(type=wanted.cause, for_workload=caller, message=wanted.why)
    if share > facts.limits[name] and facts.account(name).lent_to:
        why = "there is free capacity again" if is_idle_lender(facts) else "it needs what it lent"
        cause = Cause(type=CauseType.RETURN, message=why)
    elif share < min(facts.limits[name], wanted.limit):
        gainer = gainer if gainer != facts.name else None
        kind = CauseType.LEND if share < baseline_in_mode(facts, name) else CauseType.RESTORE
        why = f"{gainer} needs the capacity" if gainer else "the node is full"
        cause = Cause(
            type=CauseType.RETURN if for_lender and kind is CauseType.RESTORE else kind,
            for_workload=gainer,
            message=why,
        )
    plan.moves[name] = Move(share, cause, waits)


def next_moves(plan: Plan) -> dict[str, Move]:
    """The moves of a workload's next action. Moves with the same cause share an action, and decreases go first.

    A move that is likely to be refused goes alone and late, so that it cannot make the others fail. Increases for
    preallocation go last, because nobody waits for them.
    """
    limits, moves = plan.facts.limits, plan.moves
    risky = {name for name in moves if moves[name].limit < limits[name] and not KINDS[name].falls_freely}
    risky |= plan.workload.refusals.keys()
    rises = {name: moves[name].limit > limits[name] for name in moves}
    causes = {name: (move.cause.type, move.cause.preallocation) for name, move in moves.items()}
    optional = {name for name in moves if rises[name] and moves[name].cause.preallocation}
    first = min(moves, key=lambda name: (name in optional, name in risky, rises[name]), default="")
    alike = {name for name in moves.keys() - risky if causes[name] == causes[first]}
    alike = {name for name in alike if (name in optional) == (first in optional)}
    return {name: moves[name] for name in moves if name == first or name in alike}
