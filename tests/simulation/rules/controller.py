"""Rules of ActionController, PolicyManager and the shell."""

from typing import Final

from tests.simulation.rules.rule import Edit, rule

_CONTROLLER: Final = "components.action_controller.controller:ActionController."
_WORKFLOW: Final = "components.action_controller.workflow:Workflow."
_POLICY: Final = "components.policy_manager.manager:PolicyManager."
_STATE: Final = "components.policy_manager.state:State."
_DISPATCH: Final = "components.common.shell.dispatch:Dispatcher."

RULES: Final = (
    rule(
        "reconcile-keeps-boot",
        "ActionController sends a reconcile to a later boot than it was judged on",
        _WORKFLOW + "updated",
        "task.actual = reply.actual",
        "if reply.reason is Reason.EXPIRED and task.reconcile is not None and reply.boot_id > task.boot_id:\n"
        "    task.boot_id, task.attempt = reply.boot_id, task.attempt + 1\n"
        "    return self._update_again(task, now)\n"
        "task.actual = reply.actual",
        decides="reply.reason is Reason.EXPIRED and task.reconcile is not None and reply.boot_id > task.boot_id",
    ),
    rule(
        "action-keeps-boot",
        "ActionController sends an action to a later boot than it was recorded for",
        _WORKFLOW + "updated",
        "task.actual = reply.actual",
        "if reply.reason is Reason.EXPIRED and task.reconcile is None and reply.boot_id > task.boot_id:\n"
        "    task.boot_id, task.attempt = reply.boot_id, task.attempt + 1\n"
        "    return self._update_again(task, now)\n"
        "task.actual = reply.actual",
        decides="reply.reason is Reason.EXPIRED and task.reconcile is None and reply.boot_id > task.boot_id",
    ),
    rule(
        "reconcile-gives-way",
        "ActionController lets an action wait for a reconcile",
        _CONTROLLER + "_preempt_reconcile",
        "task is None or not self._is_awaited(key)",
        "True",
    ),
    rule(
        "no-reconcile-beside-action",
        "a reconcile begins while an action is under way",
        _CONTROLLER + "_reconcile",
        "key in self._lanes and not self._lanes[key][0].waits_for_room",
        "False",
    ),
    rule(
        "one-action-at-a-time",
        "an action starts while another is under way",
        _CONTROLLER + "_admit",
        "lane.append(task)",
        "lane.insert(0, task)",
        decides="bool(lane)",
    ),
    rule(
        "newer-takes-place",
        "an action that waits its turn outlives a newer one",
        _CONTROLLER + "_admit",
        "one is not lane[0] and not one.resumed_ms",
        "False",
    ),
    rule(
        "granted-keeps-place",
        "an action of which something may be held is superseded",
        _CONTROLLER + "_admit",
        "not one.resumed_ms",
        "True",
    ),
    rule(
        "oldest-first",
        "the newest of those that wait comes next",
        _CONTROLLER + "_begin_next",
        "self._lanes[key][0]",
        "self._lanes[key][-1]",
    ),
    rule(
        "validation-of-this-life",
        "a late answer from before a crash is taken for the present one's",
        _WORKFLOW + "_validate",
        "f'{task.attempt}.{task.resumed_ms}' if task.resumed_ms else task.attempt",
        "task.attempt",
    ),
    rule(
        "attempts-by-time",
        "an action that begins again uses attempts of its earlier life",
        "components.action_controller.task:Task.next_attempt",
        "max(self.attempt + 1, min(seconds, ATTEMPT_BY_TIME_MAX))",
        "self.attempt + 1",
    ),
    rule(
        "waiting-ends",
        "an action waits for room for ever",
        _WORKFLOW + "_wait",
        "now.monotonic >= task.wait_until",
        "False",
        Edit(_WORKFLOW + "due", "now.monotonic >= task.wait_until", "False"),
    ),
    rule(
        "unrecorded-abandoned",
        "an action is refused while a RECORD of it may be carried out yet",
        _WORKFLOW + "_give_up",
        "task.reason is Reason.STORAGE_ERROR and task.record_sent",
        "False",
    ),
    rule(
        "goes-on-above-fence",
        "an action that was here before a crash is told SUPERSEDED by itself",
        _WORKFLOW + "updated",
        "superseded and ahead and reply.fence and reply.fence.attempt > task.attempt",
        "False",
    ),
    rule(
        "ending-written-first",
        "an ending is said though it could not be written down",
        _CONTROLLER + "_close",
        "return []",
        "return [final]",
    ),
    rule(
        "endings-said-again",
        "endings that may not have been heard are not said again",
        _CONTROLLER + "start",
        "self._journal.unpublished()",
        "[]",
    ),
    rule(
        "ended-stays-ended",
        "an action that ended begins anew when it comes again",
        _CONTROLLER + "_accept",
        "known is not None",
        "False",
    ),
    rule(
        "accepted-written-first",
        "an action is accepted though it could not be written down",
        _CONTROLLER + "_accept",
        "self._journal.accept(action, now.epoch_ms)",
        "pass",
    ),
    rule(
        "event-decided-once",
        "an event is decided anew each time it comes",
        _POLICY + "_event",
        "out is not None",
        "False",
    ),
    rule(
        "decision-written-first",
        "a decision is said before it is written down",
        _STATE + "commit",
        "self._journal.write(replace(change, histories=changed), now)",
        "late, self._late = getattr(self, '_late', None), (replace(change, histories=changed), now)\n"
        "if late: self._journal.write(*late)",
    ),
    rule(
        "one-open-action",
        "a workload is scaled again while its action is under way",
        _POLICY + "_facts",
        "state.newest(key)",
        "None",
    ),
    rule(
        "open-actions-repeated",
        "actions that were open before a restart are forgotten",
        _STATE + "start",
        "self._journal.open_actions()",
        "[]",
    ),
    rule(
        "patience-ends",
        "an episode is given more and more though it does not help",
        "components.policy_manager.decision:decide",
        "len(ineffective) >= facts.policy.patience",
        "False",
    ),
    rule(
        "episode-written",
        "a restart forgets what did not help",
        "components.policy_manager.journal:Journal.write",
        "_HISTORY.dump_json(one, exclude_none=True)",
        "_HISTORY.dump_json(replace(one, episode=None), exclude_none=True)",
    ),
    rule(
        "acknowledged-after-effect",
        "a message is acknowledged before it is handled",
        _DISPATCH + "_take",
        "self._route(self._decoded(delivery), delivery)",
        "self._outbox._bus.ack(delivery); self._route(self._decoded(delivery), delivery); return",
    ),
    rule(
        "synced-before-said",
        "what a turn says leaves before its changes are on disk",
        "components.common.shell.outbox:Outbox.send",
        "self._component.sync()",
        "pass",
    ),
    rule(
        "cooldown-written",
        "a restart forgets the cooldown",
        "components.policy_manager.journal:Journal.histories",
        "moment(history.ended, now)",
        "None",
    ),
    rule(
        "will-of-its-boot",
        "the will of an earlier boot counts for the present one",
        "components.common.presence:supersedes",
        "received.boot_id == known.boot_id",
        "True",
    ),
    rule(
        "lost-is-denied",
        "who is called lost while it lives leaves it at that",
        "components.common.shell.status:OwnStatus.received",
        "self.held or not retained",
        "False",
    ),
)
