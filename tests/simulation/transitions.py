"""What a turn of ResourceManager may change, and when: how rows end, what rollbacks are, what replaces what.

Like all invariants derived from what was heard and said, not from the code that is looked at.
"""

import math
from typing import TYPE_CHECKING, Any, Final

from components.resource_manager.records import ActionRow, Key, Stage, Stamp, WorkloadRecord
from components.runtime.component import Output
from schemas.codec import Cleared, Frame
from schemas.enums import DesiredOperation, Reason, SyncState, Verdict
from schemas.limits import KINDS, Limits
from schemas.messages.allocation import WorkloadDemand
from schemas.messages.node import NodeInfo, NodeSnapshot, StatusReply
from schemas.messages.operations import ComponentStatus
from schemas.messages.resources import ActualReport, DesiredRequest, ResourceState, ValidateReply, ValidateRequest
from tests.simulation.absences import Absences
from tests.simulation.processes import Life, Process
from tests.simulation.step import Step
from tests.simulation.world import Violation

if TYPE_CHECKING:
    from tests.simulation.system import System

Records = dict[Key, WorkloadRecord]
Rows = dict[str, ActionRow]
ANSWER_WITHIN_S: Final = 10.0
"""How long an agent may take to say what is in force, once the lease of an action ended."""
YIELDS_AFTER_S: Final = 2.0
SEEN_LATE_S: Final = 10.0
"""How long before it is said a snapshot may have been seen."""


class Transitions:
    """Looks at each turn of ResourceManager. Raises Violation."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._began: dict[Life, float] = {}
        self.known: dict[Key, int] = {}
        """Generations that ResourceManager knew before the turn."""
        self._learnt: set[Life] = set()
        """Lives that met what a lost ledger had said."""
        self._boots: dict[str, int] = {}
        self._synchronized: dict[Key, dict[str, object]] = {}
        """The limits that were synchronized last; absent: not known here."""
        self._reserved: dict[tuple[Life, str, int], float] = {}
        self._recorded: dict[tuple[Life, str], float] = {}
        self._asked: dict[tuple[Life, str], float] = {}
        self._failures: dict[tuple[str, int], int] = {}
        self._seen: dict[tuple[str, Stamp], float] = {}
        self._verdicts: set[str] = set()
        self._forged: set[tuple[int, int]] = set()
        """Generation and attempt of commands by somebody who speaks for ActionController."""
        self._ran: dict[Key, float] = {}
        """Until when each ran, as far as its agent has told ResourceManager."""
        self._lacking: set[Key] = set()
        """The workloads whose last plan that ResourceManager received has an unmet demand."""
        self._absences = Absences()
        self._over: dict[str, int] = {}
        """By action: the attempt whose reservation has ended, without a verdict."""

    def ledger_lost(self) -> None:
        """Nothing that was known of it holds of what comes in its place."""
        self._boots.clear()
        self._synchronized.clear()
        self._failures.clear()
        self._verdicts.clear()
        self._over.clear()

    def renamed(self, key: Key) -> None:
        """A name has another container: what was synchronized is said of it again."""
        self._synchronized.pop(key, None)

    def said(self, process: Process, frame: Frame, message: Any) -> None:
        """Note when snapshots are first said, what others command, and what agents are asked after a lease."""
        if isinstance(message, NodeSnapshot):
            self._seen.setdefault((message.node, (message.boot_id, message.seq)), self._system.world.now)
        elif process.name == "client":
            self._forged.add((message.generation, message.attempt))
        elif frame.topic.endswith("status/get") and message.id.startswith("lease:"):
            about, now = (process.this_life, message.id.partition(":")[2]), self._system.world.now
            self._asked.setdefault(about, now)
            lasted = now - self._recorded.get(about, -math.inf)
            if lasted < self._system.settings.resource_manager.lease_s:
                self._fail("9 (a lease lasts)", f"{about[1]}: over {lasted:.1f} s after the last news")

    def take(self, step: Step) -> None:
        """Judge what a turn did to what was there before."""
        process, item, records, rows = step.process, step.item, step.records, step.rows
        life = process.this_life
        began = self._began.setdefault(life, self._system.world.now)
        ledger = self._system.monitor.ledger
        if self._system.monitor.ledger_lost_at is not None and self._is_learning(item):
            self._learnt.add(life)
        self._waits_when_lost(life, began, item, step.outputs, rows)
        away_now = {node for node, agent in process.component.live.agents.items() if agent.away}
        if type(item) is ComponentStatus:
            self._absences.heard(life, item, away_now)
        self._note_demand(item)
        self._absences.judge(ledger, item, records, away_now, written=not self._system.storage_broken)
        for old, record in step.changed_records:
            self._record(record.key, old, record, item)
        for before, row in step.changed_rows:
            self._row(life, before, row, item, records)
        if isinstance(item, ActualReport):
            self._repeat_changes_nothing(item, rows)
        tells = not isinstance(item, StatusReply) or (item.success and item.node in ledger.nodes)
        if isinstance(item, NodeInfo | NodeSnapshot | StatusReply) and tells:
            self._boots[item.node] = max(item.boot_id, self._boots.get(item.node, 0))
            for record in ledger.workloads.data.values():
                begun = record.reconcile if record.node == item.node else None
                if begun is not None and begun.boot_id < item.boot_id:
                    self._fail("15 (earlier boots do nothing)", f"{begun} goes on in boot {item.boot_id}")

    def _note_demand(self, item: object) -> None:
        if isinstance(item, WorkloadDemand):
            full = item.unmet or any(one.bottleneck == "NODE_FULL" for one in item.diagnoses or ())
            (self._lacking.add if full else self._lacking.discard)((item.node, item.workload_id))
        elif isinstance(item, Cleared) and item.message is WorkloadDemand:
            self._lacking.discard((item.values["node"], item.values["workload_id"]))

    def _fail(self, invariant: str, text: str) -> None:
        raise Violation(invariant, text)

    def _is_learning(self, item: object) -> bool:
        """Whether this tells of a generation that the ledger does not know: it was lost, or is an old copy."""
        ledger = self._system.monitor.ledger
        told: dict[Key, int] = {}
        if isinstance(item, ResourceState):
            key = item.node, item.workload_id
            if item.desired is not None and ledger.generations.get(key, 0) >= item.generation:
                told[key] = item.generation
        elif isinstance(item, NodeSnapshot | StatusReply):
            for one in item.containers:
                record = ledger.workloads.get((item.node, one.workload_id))
                if one.fence is not None and record is not None and record.stamp == (item.boot_id, item.seq):
                    told[record.key] = one.fence.generation
        return any(new > self.known.get(key, 0) for key, new in told.items())

    # Requests.

    def _waits_when_lost(self, life: Life, began: float, item: object, outputs: list[Output], rows: Rows) -> None:
        """A ledger in place of a lost one grants nothing for one lease."""
        monitor = self._system.monitor
        now = self._system.world.now
        if isinstance(item, ValidateRequest) and any(isinstance(o, ValidateReply) and o.allowed for o in outputs):
            fresh = item.action_id in monitor.ledger._active_rows and item.action_id not in rows
            waited = now - began >= self._system.settings.resource_manager.lease_s
            if fresh and life in self._learnt and not waited:
                self._fail(
                    "1 (a lost ledger waits)", f"{item.action_id}: granted {now - began:.1f} s after the start"
                )
            record = monitor.ledger.workloads.get((item.node, item.workload_id))
            generation = record.generation if record is not None and record.managed else 0
            if fresh and record is not None and item.base_generation not in (None, generation):
                text = f"{item.action_id}: decided on {item.base_generation}, granted on {generation}"
                self._fail("15 (decided on the present)", text)

    def _repeat_changes_nothing(self, told: ActualReport, rows: Rows) -> None:
        """The same report counts once."""
        row, before = self._system.monitor.ledger._active_rows.get(told.action_id), rows.get(told.action_id)
        if row is None or before is None:
            return
        failures = self._failures.setdefault((told.action_id, told.attempt), row.failures)
        if row.failures > failures and before.failures < row.failures:
            self._fail("6 (a repeat changes nothing)", f"{told.action_id}: attempt {told.attempt} failed twice")

    # Rows.

    def _row(self, life: Life, old: ActionRow | None, new: ActionRow, item: object, records: Records) -> None:
        now = self._system.world.now
        before = old.stage if old is not None else None
        lease = self._system.settings.resource_manager.lease_s
        if new.stage is Stage.RESERVED:
            self._reserved.setdefault((life, new.action_id, new.attempt), now)
        self._stays_over(before, new)
        if new.open:
            record = self._system.monitor.ledger.workloads.get(new.key)
            if record is not None and record.reconcile is not None:
                self._fail(
                    "5 (no reconcile beside an action)", f"{new.action_id} and {record.reconcile.action_id}"
                )
        if new.stage is Stage.RECORDED and before is not Stage.RECORDED:
            since = [at for (of, name, _), at in self._reserved.items() if (of, name) == (life, new.action_id)]
            if since and now - max(since) > lease:
                self._fail(
                    "9 (recorded within the lease)", f"{new.action_id}: {now - max(since):.1f} s after the grant"
                )
            self._rollback_is_right(new, records.get(new.key))
            if new.action_id in self._system.monitor.spoken.ended:
                self._fail("6 (nothing after the end)", f"{new.action_id} is recorded after its final status")
        if new.stage is Stage.RECORDED and (
            old is None or old.stage is not new.stage or old.failures < new.failures
        ):
            self._recorded[life, new.action_id] = now
        if before is Stage.RECORDED and new.stage in (Stage.ROLLING_BACK, Stage.CLOSED):
            self._ended(life, new, item, lease)

    def _stays_over(self, before: Stage | None, row: ActionRow) -> None:
        """What has ended does not begin again."""
        if row.open and row.action_id in self._verdicts:
            self._fail("6 (a verdict stays)", f"{row.action_id} is {row.stage} again")
        if before is None and row.stage is Stage.RESERVED and row.attempt <= self._over.get(row.action_id, 0):
            self._fail("9 (a reservation ends once)", f"{row.action_id}: attempt {row.attempt} is reserved again")
        if row.verdict is not None:
            self._verdicts.add(row.action_id)
        elif row.stage is Stage.CLOSED:
            self._over[row.action_id] = row.attempt

    def _ended(self, life: Life, row: ActionRow, item: object, lease: float) -> None:
        now = self._system.world.now
        if row.verdict is Verdict.FAILED and row.rollback_generation == 0:
            self._fail("8 (a failed action is taken back)", f"{row.action_id} is closed, its target stays desired")
        by_lease = item == "tick" or isinstance(item, StatusReply)
        if (
            row.verdict is Verdict.FAILED
            and by_lease
            and row.reason in (Reason.QUERY_FAILED, Reason.VERIFY_FAILED)
        ):
            since = self._recorded.get((life, row.action_id))
            if since is not None and now - since < lease:
                self._fail("9 (a lease lasts)", f"{row.action_id}: ended {now - since:.1f} s after the last news")
            asked = self._asked.get((life, row.action_id), now)
            if item == "tick" and row.reason is Reason.QUERY_FAILED and now - asked < ANSWER_WITHIN_S:
                self._fail(
                    "9 (asked before it fails)", f"{row.action_id}: its agent was not asked what is in force"
                )
        fence = item.fence if isinstance(item, ActualReport) and row.reason is Reason.SUPERSEDED else None
        record = self._system.monitor.ledger.workloads.get(row.key)
        overtaken = record is not None and record.unrecorded is not None  # by an instant change
        if fence and fence.generation == row.generation and fence.key not in self._forged and not overtaken:
            self._fail("6 (not superseded by itself)", f"{row.action_id}: {fence}")

    def _rollback_is_right(self, row: ActionRow, before: WorkloadRecord | None) -> None:
        """Per limit: what was synchronized last, else what is in force; beside a failure, what desired is.

        An instant change comes before all of these. Withheld limits have no capacity, so nothing returns to them.
        """
        known = self._synchronized.get(row.key)
        if before is None or known is None:
            return
        ledger = self._system.monitor.ledger
        held = any(
            ledger._active_rows[one].stage is Stage.ROLLING_BACK
            for one in ledger.active.get(row.key, ())
            if one != row.action_id
        )
        settled = (before.desired or Limits()).by_name if held else known
        in_force = (before.actual or Limits()).by_name
        recorded = (before.instant or Limits()).by_name.items() & before.desired_limits.by_name.items()
        unrecorded = dict((before.unrecorded or Limits()).by_name)
        more_is_desired = unrecorded.get("memory_limit", math.inf) < (before.desired_limits.memory_limit or 0)
        if more_is_desired and before.confirmed_start != before.start:  # the reconcile of this run covers it
            del unrecorded["memory_limit"]
        settled = ({} if before.withheld else {**settled, **dict(recorded)}) | unrecorded
        for name in row.target.by_name:
            goes_to = row.rollback.by_name.get(name)
            wanted = settled[name] if name in settled else in_force.get(name, goes_to)
            if name not in {**settled, **in_force} and name not in row.rollback_unlimited:
                self._fail("8 (what a failure goes back to)", f"{row.action_id}: {name} was unlimited")
            if goes_to == in_force.get(name) == before.desired_limits.by_name.get(name):
                continue  # it is desired and in force, although no reconcile has confirmed that yet
            if goes_to != wanted and not (goes_to and wanted and KINDS[name].same(goes_to, wanted)):
                self._fail("8 (what a failure goes back to)", f"{row.action_id}: {name} {goes_to}, not {wanted}")

    # Records.

    def _note_synchronized(self, key: Key, old: WorkloadRecord | None, new: WorkloadRecord, item: object) -> None:
        if old is None:  # an earlier record of this name was deleted, and what it had synchronized with it
            self._synchronized.pop(key, None)
        for name in self._synchronized.get(key, {}).keys() - new.desired_limits.by_name.keys():
            del self._synchronized[key][name]  # its owner has increased it
        if new.desired is None:
            self._synchronized[key] = {}
        elif old is not None and (_confirmed(old, new) or _deferred(old, new, item)):
            self._synchronized[key] = dict(new.desired.by_name)
        elif (
            old is not None
            and old.desired
            and new.confirmed_generation >= old.generation != old.confirmed_generation
        ):
            self._synchronized[key] = dict(old.desired.by_name)  # the same report has recorded an instant change

    def _record(self, key: Key, old: WorkloadRecord | None, new: WorkloadRecord, item: object) -> None:
        self._note_synchronized(key, old, new, item)
        proved = old is not None and new.fence is not None and new.fence.generation >= new.generation
        rebuilt = isinstance(item, ResourceState) or (proved and isinstance(item, NodeSnapshot | StatusReply))
        if rebuilt and (old is None or new.generation > old.generation):
            self._synchronized[key] = {}  # that something was confirmed once tells nothing
            if new.confirmed_generation:
                self._fail("8 (confirmed by a look)", f"{key} is taken over, with a confirmation of before")
        begun = new.reconcile if old is None or old.reconcile is None else None
        fence = new.fence if begun is not None and new.fence and new.fence.generation == new.generation else None
        if begun is not None and fence is not None and begun.attempt <= fence.attempt:
            self._fail("4 (attempts above the fence)", f"{key}: {begun.attempt}, the agent was sent {fence}")
        monitor = self._system.monitor
        if old is not None:
            self._only_newer(key, old, new, item)
            self._was_absent(key, old, new, item)
            if old.running and not new.running and isinstance(item, NodeSnapshot):
                self._is_gone(key, item)
            renamed = old.runtime_id != new.runtime_id  # and what it desires came with it from its other name
            adopts = self._system.settings.resource_manager.drift == "adopt"
            if adopts and monitor.ledger_lost_at is None and not renamed:
                self._adopted_by_hand(key, old, new, item)

    def _only_newer(self, key: Key, old: WorkloadRecord, new: WorkloadRecord, item: object) -> None:
        invariant = "13 (only newer observations)"
        if new.stamp < old.stamp:
            self._fail(invariant, f"{key}: {new.stamp} after {old.stamp}")
        told = item.boot_id if isinstance(item, NodeInfo | NodeSnapshot | StatusReply) else None
        if told is not None and told < self._boots.get(key[0], 0):
            self._fail(invariant, f"{key}: changed by boot {told}, {self._boots[key[0]]} was heard")

    def _was_absent(self, key: Key, old: WorkloadRecord, new: WorkloadRecord, item: object) -> None:
        if old.runtime_id != new.runtime_id and not new.managed:
            return  # another container took the name, and nothing is held for that one
        if old.running:
            self._ran[key] = self._system.world.now
        if old.running and not new.running and isinstance(item, NodeSnapshot | StatusReply):
            # The hold counts from the agent's observation, however long its report was on the way.
            uptime_s = self._system.kernels[key[0]].process.now().monotonic
            self._ran[key] -= uptime_s - item.uptime_ms / 1000
        absent = self._system.world.now - self._ran.get(key, -math.inf)
        hold_s = self._system.settings.resource_manager.absent_hold_s
        if any(node == key[0] and name != key[1] for node, name in self._lacking):
            hold_s = min(hold_s, YIELDS_AFTER_S)
        if new.dormant and not old.dormant and absent < hold_s:
            self._fail("12 (held while absent)", f"{key}: let go after {absent:.1f} s")

    def _is_gone(self, key: Key, told: NodeSnapshot) -> None:
        if any(container.workload_id == key[1] for container in told.containers):
            return
        truth = self._system.kernels[key[0]].containers_by_name.get(key[1])
        seen = self._seen.get((told.node, (told.boot_id, told.seq)))
        if (
            truth is not None
            and truth.running
            and not truth.names  # else it may have had another name then
            and seen is not None
            and truth.started_at / 1000 < seen - SEEN_LATE_S
        ):
            self._fail("12 (gone is gone)", f"{key}: runs since {truth.started_at / 1000:.0f} s, taken for gone")

    def _met_restart(self, record: WorkloadRecord, memory: int) -> bool:
        """Whether the update of the desired raise was confirmed in a new run, and left it this limit."""
        ended = (record.runtime_id, record.desired_limits.memory_limit, memory)
        is_unrecorded = (record.unrecorded or Limits()).memory_limit == memory
        return is_unrecorded and ended in self._system.monitor.instant.ended_under_way

    def _adopted_by_hand(self, key: Key, old: WorkloadRecord, new: WorkloadRecord, item: object) -> None:
        """What is adopted was given by somebody; what a restart brought back was not."""
        if self._system.monitor.ledger_lost_at is not None:
            return  # it may take what an action gave that it forgot for given by somebody else
        observed = isinstance(item, NodeSnapshot | StatusReply) or item == "tick"
        observed = observed or (isinstance(item, ActualReport) and new.last_failure is old.last_failure)
        # The record of a container that is gone does not stay FAILED when its action expires and is rolled back.
        has_expired = item == "tick" and not new.running and new.last_failure not in (None, old.last_failure)
        if not observed or new.generation == old.generation or new.sync_state is SyncState.FAILED or has_expired:
            return
        before, given = (old.desired or Limits()).by_name, self._system.kernels[key[0]].given
        for name, value in (new.desired or Limits()).by_name.items():
            instant = (new.runtime_id, name, value) in self._system.monitor.instant.values
            # A restart ends an instant raise of memory, so the baseline is desired again. If an update meets that
            # restart, the first limit is desired until PolicyManager has restored a higher baseline.
            ended = (
                name == "memory_limit"
                and (old.confirmed_start != new.start or self._met_restart(old, value))
                and (old.instant or Limits()).memory_limit
            )
            first = (new.created_with or Limits()).memory_limit
            instant = instant or (ended and value in (new.baseline(name), first))
            if name == "cpu_limit" and not old.running:  # others have taken the rest of its raise meanwhile
                instant = instant or 0 < new.baseline(name) <= value < before.get(name, 0)
            if before.get(name) != value and (key[1], name, value) not in given and not instant:
                self._fail("12 (lost limits return)", f"{key}: {name} {value} was adopted, nobody gave it")


def _confirmed(old, new):
    return new.confirmed_generation == new.generation != old.confirmed_generation


def _deferred(old, new, item):
    """A target for a container that does not run is complete when it is recorded."""
    records = isinstance(item, DesiredRequest) and item.operation is DesiredOperation.RECORD
    return records and not old.running and new.desired != old.desired
