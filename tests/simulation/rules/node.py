"""Rules of NodeAgent."""

from typing import Final

from tests.simulation.rules.rule import Edit, rule

_COMMANDS: Final = "components.node_agent.commands:Commands."
_SETTLING: Final = "components.node_agent.turns:Settling."
_TURNS: Final = "components.node_agent.turns:Turns."
_UPDATE: Final = "components.node_agent.update:UpdateProcedure."

RULES: Final = (
    rule(
        "boot-of-command",
        "a command for another boot is carried out",
        _COMMANDS + "request",
        "request.boot_id is not None and request.boot_id != self._boot_id",
        "False",
    ),
    rule(
        "fence-refuses-lower",
        "a command below the fence is carried out",
        _COMMANDS + "_known_command",
        "fence.key < known.fence.key",
        "False",
        Edit(
            _COMMANDS + "_known_command",
            "known is None or fence.key > known.fence.key",
            "known is None or fence.key != known.fence.key",
        ),
    ),
    rule(
        "fence-refuses-equal",
        "an equal command of another action is taken for the same",
        _COMMANDS + "_known_command",
        "action_id != known.action_id",
        "False",
    ),
    rule(
        "fence-by-name",
        "the fence of a container goes when another one has its name",
        _COMMANDS + "seen",
        "self._ids = {container.name: container.id for container in containers}",
        "now = {container.name: container.id for container in containers}; "
        "gone = [name for name in now if name in self._ids and self._ids[name] != now[name]]; "
        "self._fenced = {name: one for name, one in self._fenced.items() if name not in gone}; "
        "self._ids = now",
        decides="any(self._ids.get(one.name, one.id) != one.id for one in containers if one.name in self._fenced)",
    ),
    rule(
        "answer-given-again",
        "a command that is done is refused when it comes again",
        _COMMANDS + "_known_command",
        "return [_again(known.answer, request)]",
        "return [self._reply(request, _refused(Reason.SUPERSEDED, 'it came before'), name)]",
    ),
    rule(
        "answer-by-attempt",
        "every further attempt at a generation gets the first one's answer",
        _COMMANDS + "_known_command",
        "known is None or fence.key > known.fence.key",
        "known is None or (fence.key > known.fence.key and "
        "(known.answer is None or fence.generation > known.fence.generation))",
        Edit(
            _COMMANDS + "_known_command",
            "fence.key < known.fence.key or action_id != known.action_id",
            "fence.key < known.fence.key",
        ),
    ),
    rule(
        "fenced",
        "whatever comes is carried out, in the order it comes",
        _COMMANDS + "_known_command",
        "known is None or fence.key > known.fence.key",
        "True",
    ),
    rule(
        "container-of-command",
        "a command for a container that was re-created is carried out",
        "components.node_agent.update:refuse_container",
        "runtime_id is not None and runtime_id != container.id",
        "False",
    ),
    rule(
        "memory-not-below-use",
        "memory is lowered below what is in use",
        "components.node_agent.podman.kinds:_below_use",
        "falls and wanted < needed + margin_mib",
        "False",
    ),
    rule(
        "busy-waits",
        "a write begins while an earlier one may still take effect",
        _TURNS + "_is_held",
        "(write.order.runtime_id or id_of(write.name)) in self._settling",
        "False",
    ),
    rule(
        "busy-under-any-name",
        "a container that is renamed during a write is told as settled",
        _TURNS + "was_busy",
        "name in self._active or container_id in self._active_ids.values() or container_id in self._settling",
        "name in self._active or container_id in self._settling",
    ),
    rule(
        "broken-call-settles",
        "a call whose connection broke is forgotten at once",
        _COMMANDS + "_done",
        "result.broken",
        "False",
    ),
    rule(
        "one-write-at-a-time",
        "two writes of a name are begun at once",
        _TURNS + "_is_held",
        "write.name in self._active",
        "False",
    ),
    rule(
        "intent-outlives-break",
        "the intent of a call whose connection broke is removed",
        _UPDATE + "_update",
        "not broken",
        "True",
    ),
    rule(
        "intents-read-at-start",
        "an agent forgets what the one before it was writing",
        _SETTLING + "start",
        "self._intents.pending().items()",
        "{}.items()",
    ),
    rule(
        "orphans-end-first",
        "a call without a caller is taken for ended as soon as that is asked",
        _SETTLING + "_ended",
        "frozenset(filter(self._runtime.has_ended, breaks))",
        "frozenset(breaks)",
    ),
    rule(
        "orphans-of-one-origin",
        "a call that came from elsewhere is taken for ended when none from here is found",
        _SETTLING + "start",
        "not began or began != origin",
        "False",
    ),
    rule(
        "observed-while-busy",
        "an observation that a write may have disturbed is told as settled",
        "components.node_agent.reporter:Reporter._report",
        "self._was_busy(container.name, container.id, began_at)",
        "False",
    ),
    rule(
        "deadline-in-queue",
        "a write begins after its deadline",
        _TURNS + "expired",
        "write.order.deadline < now",
        "False",
        Edit(_UPDATE + "run", "self._clock() > order.deadline", "False"),
        Edit(_UPDATE + "_update", "self._clock() > order.deadline", "False"),
    ),
    rule(
        "clean-session",
        "what was sent to an agent while it was away waits for it",
        "components.node_agent.agent:NodeAgent",
        "persistent = False",
        "persistent = True",
        decides="False",
    ),
    rule(
        "boots-rise",
        "a boot is numbered by the clock alone",
        "components.node_agent.store:boot_after",
        "max(last + 1, epoch_s)",
        "epoch_s",
    ),
    rule(
        "orphan-of-its-break",
        "that an earlier call has ended counts for a later one",
        _SETTLING + "_end",
        "self._until.get(container_id) == breaks[container_id]",
        "True",
    ),
    rule(
        "writes-remembered",
        "an agent forgets that it wrote for a generation",
        _COMMANDS + "_done",
        "result.wrote and not write.by_hand",
        "False",
    ),
    rule(
        "intent-before-call",
        "a call is made without an intent",
        _UPDATE + "_update",
        "self._intents.begin(container.id, self._runtime.origin)",
        "pass",
    ),
)
