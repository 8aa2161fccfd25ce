"""The scheduler's entry point."""

from components.node_agent.scheduler.decision import Decision
from components.node_agent.scheduler.look import Look
from components.node_agent.scheduler.permit import NodePermit
from components.node_agent.scheduler.readings import NotReadError, Readings
from components.node_agent.scheduler.state import Measurements, SchedulerState
from components.node_agent.scheduler.steps import following, looking, results


def decide(readings: Readings, permit: NodePermit, state: SchedulerState, now: float) -> Decision:
    """Decide what the watcher does next.

    A look at the node is a list of steps, the agenda. This function runs them until one lacks a reading or has
    something to write. The same arguments always give the same decision.

    The caller hands `state` over, and goes on with the one in the decision. It is changed in place, because
    copying the meters of all containers would cost more than the look. To keep the earlier state, pass a copy.
    """
    if readings.cause:
        state.agenda.clear()  # The last look may have been cut short by an error.
        state.agenda.extend(looking.first_steps(readings.cause, readings.awake))
    elif readings.results:
        state.agenda.extendleft(reversed(results.steps_after(readings.results, state)))
    if permit is not state.permit:
        following.forget_former_members(permit, state)
    return _run_agenda(Look(readings, permit, state, now))


def _run_agenda(look: Look) -> Decision:
    state = look.state
    while state.agenda:
        look.step = state.agenda[0]
        function, arguments = look.step
        try:
            function(look, *arguments)
        except NotReadError as missing:
            # The step stays on the agenda, and begins anew when the watcher has made these readings.
            if look.needs_lock:
                state.return_to_checkpoint()
            return Decision(state, is_final=False, wanted=missing.requests)

        state.agenda.popleft()
        if look.next_steps:
            state.agenda.extendleft(reversed(look.next_steps))
            look.next_steps.clear()
        if look.writes or look.needs_lock:
            # A raise must not wait for the later steps, and the agent must not wait long for the lock.
            return Decision(state, is_final=False, writes=look.writes)
    return _final_decision(state)


def _final_decision(state: SchedulerState) -> Decision:
    decision = Decision(
        state,
        is_final=True,
        reports=state.reports,
        proposals=state.proposals.take(),
        refusals=state.refusals.take(),
        changed_statuses=state.statuses.take_changed(),
        measurements=state.measurements,
    )
    state.reports = []
    state.measurements = Measurements()
    state.checkpoint = None
    return decision
