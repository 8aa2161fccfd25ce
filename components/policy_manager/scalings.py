"""What follows a scaling: its outcome, another action after a refusal, an undo, the return to the baseline."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from components.common.component import Instant, Output
from components.common.metrics import durations
from components.policy_manager.decision import WEIGHTS, Scale, limits_in_force, raised_to
from components.policy_manager.history import IN_FORCE, within
from components.policy_manager.journal import Change
from components.policy_manager.loans import Loans, usage_request_id
from components.policy_manager.messages import Key, key_of, scaling_action, with_derived_id
from components.policy_manager.restoring import step_back
from components.policy_manager.shortage import describe_part, is_first, is_rest, part_of, rest_of
from components.policy_manager.state import OpenAction, State
from schemas.enums import ActionOutcome, CauseType, EventOutcome
from schemas.limits import Amount, Limits
from schemas.node import StatusReply
from schemas.performance import PerfEvent, PerfOutcome
from schemas.scaling import NodeLoans, ScalingAction, ScalingStatus

EVENT_TO_VERIFIED: Final = "event_to_verified"
"""The phase name for the total time from receiving a performance event to its completed action."""
_BY_HAND: Final = frozenset({CauseType.CLI, CauseType.EXTERNAL})


class Scalings:
    """The scalings of all workloads."""

    def __init__(self, state: State) -> None:
        self.durations = durations()
        self.loans = Loans(state)
        self._state = state

    # An action ends

    def on_final_status(self, status: ScalingStatus, now: Instant) -> list[Output]:
        """Handle an action's final status. Returns the outcome of its event, or a follow-up request."""
        running = self._state.open.get(status.action_id)
        if running is None:
            return self._manual_action(status, now)
        request = self.loans.request_usage(running, status, now)
        return self._end(running, status, now) if request is None else request

    def on_agent_reply(self, reply: StatusReply, now: Instant) -> list[Output]:
        """Borrow the room that a refused action lacked. If no workload can spare any, request the free room."""
        if not reply.success or reply.status is not None:
            return []  # a reply about one container: another client used the same request id
        refused = [one for one in self._state.open.values() if one.refused is not None]
        found = next((one for one in refused if usage_request_id(one.action) == reply.in_reply_to), None)
        return [] if found is None else self._borrow(found, reply, now)

    def settle_loans(self, now: Instant) -> Iterator[Output]:
        """Stop waiting for agents that do not answer. End the loans that are no longer needed."""
        for late in [one for one in self._state.open.values() if one.refused and one.answer_by <= now.monotonic]:
            yield from self._borrow(late, None, now)
        yield from self.loans.return_unneeded(now)
        yield from self.loans.end_outdated(now)

    def _borrow(self, running: OpenAction, reply: StatusReply | None, now: Instant) -> list[Output]:
        offer = None if reply is None else self.loans.offer(running.action, reply, now)
        if offer is not None:
            return self._instead(running.action, offer, now, "LEND")
        return self._end(running, running.refused, now) if running.refused else []

    def _end(self, running: OpenAction, status: ScalingStatus, now: Instant) -> list[Output]:
        state, action = self._state, running.action
        key, room = key_of(action), state.capacity.get(action.node)
        part = part_of(action, status, room)
        if part is not None:
            return self._instead(action, Change(begins=(part,)), now, "PART")
        ended, wanted = status.outcome or ActionOutcome.FAILED, self._wanted(action)
        history = state.history(key).after_action(action, ended, now)
        change = Change(
            outcomes=self._outcome(action, status, wanted, now),
            histories={key: history},
            ends=action,
            loans=self.loans.after(action, ended),
        )
        out = state.commit(change, now)
        if action.cause.type is CauseType.PERF and ended is ActionOutcome.COMPLETED:
            self.durations.labels(EVENT_TO_VERIFIED).observe(now.monotonic - running.begun)
        rest = rest_of(action, status, wanted, room)
        if rest is not None and not state.blocked(key):
            episode = history.episode and history.episode.waits(rest, now.epoch_ms)
            waits = Change(begins=(rest,), histories={key: replace(history, episode=episode)})
            out += state.commit(waits, now, "REST")
        return out

    def _instead(self, action: ScalingAction, change: Change, now: Instant, kind: str) -> list[Output]:
        """Replace a refused action with another. The new action's end is the event's outcome."""
        key = key_of(action)
        history = self._state.history(key)
        episode = history.episode and history.episode.instead(action.action_id, change.begins[0])
        change = replace(change, ends=action, histories={key: replace(history, episode=episode)})
        return self._state.commit(change, now, kind)

    def _outcome(
        self, action: ScalingAction, status: ScalingStatus, wanted: Limits, now: Instant
    ) -> tuple[PerfOutcome, ...]:
        """The outcome of an action's event. Empty: there is no event, or it already has its outcome."""
        event_id = action.cause.event_id
        if action.cause.type not in (CauseType.PERF, CauseType.RETURN) or event_id is None or is_rest(action):
            return ()
        decided = self._state.decided(event_id)
        text = status.message if is_first(action) else describe_part(action, wanted, status.message)
        outcome = PerfOutcome(
            event_id=event_id,
            node=action.node,
            workload_id=action.workload_id,
            action_id=action.action_id,
            outcome=EventOutcome(status.outcome or ActionOutcome.FAILED),
            reason=status.reason,
            message=text,
            wire=decided.wire if decided else None,
            **self._state.stamp(now),
        )
        return (outcome,)

    def _wanted(self, action: ScalingAction) -> Limits:
        """The limits first wanted for an action's event. The target is lower if the node lacked room."""
        if is_first(action):
            return action.target
        policy, before = self._state.policy(key_of(action)), action.current or Limits()
        return Limits(
            **{name: raised_to(name, before.number(name) or 0, policy) for name in action.target.by_name}
        )

    def _manual_action(self, status: ScalingStatus, now: Instant) -> list[Output]:
        """Reset the history when a person sets limits, so that no policy restores the earlier ones."""
        if status.outcome not in IN_FORCE or status.cause.type not in _BY_HAND or status.dry_run:
            return []
        key, known = key_of(status), self._state.loans.get(status.node, ())
        state = self._state.workloads.get(key)
        if state is not None and (status.generation or state.generation) < state.generation:
            return []  # an old final status, sent again because its action was repeated
        kept = tuple(one for one in known if one.lender != status.workload_id)
        loans = NodeLoans(node=status.node, loans=kept) if kept != known else None
        then = self._state.history(key).by_hand(status.desired or Limits())
        return self._state.commit(Change(histories={key: then}, loans=loans), now)

    # Actions that no event requested

    def undo(self, event: PerfEvent, now: Instant) -> list[Output]:
        """Undo the scalings that did not help, once the episode is given up."""
        state, key = self._state, key_of(event)
        known, running = state.workloads.get(key), state.newest(key)
        history, policy = state.history(key), state.policy(key)
        runs, episode = running is not None and not is_rest(running.action), history.episode
        if episode is None or known is None or runs or not policy.undo or not episode.to_undo:
            return []
        current = limits_in_force(known, event.limits) or Limits()
        target = episode.given_back(current, policy.min)
        if target.empty:
            return []
        scale = Scale(current, target, known.generation)
        action = scaling_action(key, event.event_id, CauseType.RESTORE, scale, now)
        then = replace(history, episode=replace(episode, undo=action.action_id))
        return state.commit(Change(begins=(action,), histories={key: then}), now, "UNDO")

    def restore_due(self, now: Instant) -> Iterator[Output]:
        """Take one step back to the baseline for each workload that has been healthy long enough."""
        self._state.end_silent_episodes(now)
        for key, most in list(self._state.peaks.items()):
            policy, history = self._state.policy(key), self._state.history(key)
            # Without `restore_after_s` only the weight returns, and usage does not matter for that.
            used = Amount() if policy.restore_after_s is None else most.amount
            ready = history.step_due(history.returns_after(policy), now) and not self._state.blocked(key)
            if ready and used is not None and key in self._state.workloads:
                yield from self._restore(key, used, now)

    def _restore(self, key: Key, used: Amount, now: Instant) -> list[Output]:
        """Lower the limits one step toward the baseline, as far as the usage allows."""
        state, history, policy = self._state, self._state.history(key), self._state.policy(key)
        current, restoring = state.limits(key), history.restoring
        baseline = (history.baseline or Limits()).merged(policy.baseline)
        if policy.restore_after_s is None:
            baseline = baseline.only(WEIGHTS)
        if current is None:
            return []
        target = step_back(
            baseline.at_least(policy.min) if policy.mode else baseline,
            current,
            used,
            policy,
            held_up=restoring.held_up,
            margin_mib=state.settings.node_agent.memory_margin_mib,
        )
        if target.empty:
            then = history.settled() if within(current, baseline) else replace(history, recovered=now)
            return state.commit(Change(histories={key: then}), now)
        scale = Scale(current, target, state.workloads[key].generation)
        action = scaling_action(key, history.recovered_event, CauseType.RESTORE, scale, now)
        if restoring.steps:
            action = with_derived_id(action, f"back-{restoring.steps + 1}")
        then = replace(history, recovered=None, baseline=baseline)
        return state.commit(Change(begins=(action,), histories={key: then}), now, "RESTORE")
