"""Rules of ResourceManager about requests: validation, recording, abandoning, leases, the ledger itself."""

from typing import Final

from tests.simulation.rules.rule import Edit, rule

_ADMISSION: Final = "components.resource_manager.admission:"
_ENDING: Final = "components.resource_manager.ending:"
_LEDGER: Final = "components.resource_manager.ledger:"
_MANAGER: Final = "components.resource_manager.manager:ResourceManager."
_RECORDING: Final = "components.resource_manager.recording:"
_RECORDS: Final = "components.resource_manager.records:"
_TURN: Final = "components.resource_manager.turn:Turn."

RULES: Final = (
    rule(
        "base-generation",
        "what was decided on an old generation is granted",
        _ADMISSION + "_refusal",
        "request.base_generation is not None and request.base_generation != generation",
        "False",
    ),
    rule(
        "one-open-row",
        "an action is granted while another is under way",
        _ADMISSION + "_refusal",
        "other is not None and other.action_id != request.action_id",
        "False",
    ),
    rule(
        "lost-ledger-waits",
        "a ledger in place of a lost one grants at once",
        _ADMISSION + "_refusal",
        "turn.ledger.replaces_lost",
        "False",
    ),
    rule(
        "lost-ledger-one-lease",
        "it grants before one lease has passed",
        _ENDING + "trust",
        "turn.now.monotonic - turn.live.started >= turn.rules.lease_s",
        "True",
    ),
    rule(
        "use-told-first",
        "after a restart, the use of unlimited containers is taken as it was",
        _ADMISSION + "unmeasured",
        "() if turn.agent(node).has_reported else turn.ledger.taken(node)[1]",
        "()",
    ),
    rule(
        "reservation-counts",
        "a grant holds no room until it is recorded",
        _RECORDS + "ActionRow.counts",
        "self.stage is not Stage.CLOSED",
        "self.stage in (Stage.RECORDED, Stage.HELD)",
    ),
    rule(
        "rollback-counts",
        "the rollback of an action takes no room",
        "components.resource_manager.room:share",
        "sources.append(_counted(row.rollback, record, row.rollback_unlimited))",
        "pass",
    ),
    rule(
        "same-attempt-same-answer",
        "a validation is judged anew each time it comes",
        _ADMISSION + "_grant",
        "row is not None and row.reason is not None and request.attempt == row.attempt",
        "False",
    ),
    rule(
        "earlier-attempt-is-over",
        "a late copy of a validation opens its row again",
        _ADMISSION + "_grant",
        "row is not None and request.attempt < row.attempt",
        "False",
    ),
    rule(
        "verdict-ends",
        "an action that has its verdict is validated anew",
        _ADMISSION + "_grant",
        "row.ended is not None or row.open",
        "row.open",
    ),
    rule(
        "early-record-of-its-term",
        "a RECORD that did not wait for its grant holds after its action was refused",
        _RECORDING + "_record",
        "request.term != str(turn.live.term)",
        "False",
    ),
    rule(
        "early-record-by-name",
        "a RECORD that did not wait for its grant holds though it gave an id",
        _RECORDING + "_record",
        "request.workload_id != row.workload",
        "False",
        Edit(
            "components.action_controller.nodes:Node.seems_to_fit",
            "action.workload_id not in self.aliases.known.values()",
            "False",
        ),
    ),
    rule(
        "record-within-lease",
        "a RECORD is accepted after its lease",
        _RECORDING + "_record",
        "lease is not None and lease.until <= turn.now.monotonic",
        "False",
    ),
    rule(
        "withheld-needs-room",
        "limits that wait for room come back with a RECORD of others",
        _RECORDING + "_why_not_recorded",
        "why_no_room(turn, record, row.target) if record.withheld else None",
        "None",
    ),
    rule(
        "record-again-same-answer",
        "a RECORD that comes again is recorded again",
        _RECORDING + "_record",
        "row.stage is Stage.RECORDED",
        "False",
    ),
    rule(
        "desired-merged",
        "a target replaces the whole desired state",
        _RECORDING + "_record_granted",
        "record.desired_limits.merged(request.target)",
        "request.target",
    ),
    rule(
        "lease-renewed-at-record",
        "a recorded action has what was left of its reservation's lease",
        _RECORDING + "_record_granted",
        "start_lease(turn, row.action_id)",
        "pass",
    ),
    rule(
        "abandon-rolls-back",
        "an ABANDON after RECORD closes the row",
        _RECORDING + "_abandon",
        "roll_back(turn, record, row, Reason.SUPERSEDED, text)",
        "close(turn, row, ended)",
    ),
    rule(
        "action-ends-reconcile",
        "ResourceManager keeps a reconcile beside an action",
        _ADMISSION + "_grant",
        "record is not None and record.reconcile is not None",
        "False",
    ),
    rule(
        "lease-ends",
        "a reservation never ends",
        _ENDING + "_expire",
        "now < lease.until",
        "True",
    ),
    rule(
        "lease-asks",
        "a recorded action whose lease ended fails unasked",
        _ENDING + "_expire",
        "not lease.queried",
        "False",
    ),
    rule(
        "lease-rolls-back",
        "a recorded action whose lease ended is closed, its target stays desired",
        _ENDING + "_expire",
        "roll_back(turn, record, row, Reason.QUERY_FAILED, text)",
        "close(turn, row, failed(Reason.QUERY_FAILED, text))",
    ),
    rule(
        "lease-answer-settled",
        "the answer about a busy container ends the action",
        _ENDING + "lease_answered",
        "here is not None and here.busy",
        "False",
    ),
    rule(
        "generations-stay",
        "a generation is forgotten with its container",
        _LEDGER + "Ledger.save",
        "record.generation > self.generations.get(record.key, 0)",
        "False",
    ),
    rule(
        "generations-begin-late",
        "the generations of a new ledger begin at 1",
        _LEDGER + "Ledger.next_generation",
        "max(base, record.generation, self.generations.get(record.key, 0), fenced) + 1",
        "record.generation + 1",
    ),
    rule(
        "generation-above-fence",
        "generations do not heed what an agent was sent before the ledger was lost",
        _LEDGER + "Ledger.next_generation",
        "max(base, record.generation, self.generations.get(record.key, 0), fenced)",
        "max(base, record.generation, self.generations.get(record.key, 0) * (fenced <= record.generation))",
    ),
    rule(
        "kept-before-said",
        "actions are answered before they are on disk",
        _LEDGER + "Ledger.commit",
        "self._write(connection, changed)",
        "rows = self._active_rows\n"
        "kept, rows.before = rows.before, self.__dict__.pop('late', {})\n"
        "self._write(connection, changed)\n"
        "self.late = rows.before = kept",
        decides="bool(self._active_rows.before)",
    ),
    rule(
        "nothing-of-a-failed-turn",
        "what only the process knows stays changed when a turn could not be written down",
        _LEDGER + "Ledger.undo",
        "self.tables",
        "self.tables[:5]",
    ),
    rule(
        "states-said-at-connect",
        "ResourceManager does not say its states again",
        "components.resource_manager.manager:_publish_all",
        "turn.send(record.view())",
        "pass",
    ),
    rule(
        "later-when-disk-is-full",
        "what comes once is lost when the disk is full",
        _MANAGER + "failed",
        "isinstance(item, Retained) and len(self._later) < LATER_MAX",
        "False",
    ),
    rule(
        "abandon-leaves-row",
        "the ABANDON of an unknown action leaves no row",
        _RECORDING + "_abandon",
        "row = ActionRow(request.action_id, request.node, request.workload_id, Stage.CLOSED)",
        "return failed(Reason.SUPERSEDED, '')",
    ),
    rule(
        "refusal-leaves-row",
        "a refused validation leaves no row",
        _ADMISSION + "_grant",
        "free(turn, fresh.answered(refusal))",
        "pass",
    ),
    rule(
        "no-rise-no-room",
        "on an overfull node even less is refused",
        "components.resource_manager.room:_short",
        "more <= max(0, free)",
        "more <= free",
    ),
    rule(
        "whole-desired-answered",
        "a RECORD is answered with its target alone",
        _RECORDING + "record_or_abandon",
        "record.desired if record else None",
        "request.target if record else None",
    ),
    rule(
        "lease-answer-compared",
        "after its lease an action ends well whatever is in force",
        _ENDING + "lease_answered",
        "mismatches(record.desired_limits, here.actual)",
        "[]",
    ),
)
