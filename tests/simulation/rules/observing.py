"""Rules of ResourceManager about what it sees: snapshots, retained states, containers that come and go."""

from typing import Final

from tests.simulation.rules.rule import Edit, rule

_RETAINED: Final = "components.resource_manager.retained:"
_MANAGER: Final = "components.resource_manager.manager:"
_PRESENCE: Final = "components.resource_manager.presence:"
_CONTAINERS: Final = "components.resource_manager.containers:"
_ENDING: Final = "components.resource_manager.ending:"

RULES: Final = (
    rule(
        "only-newer-replaces",
        "an older observation replaces a newer one",
        "components.resource_manager.turn:Turn.newer",
        "stamp > record.stamp",
        "True",
    ),
    rule(
        "only-later-boots",
        "an agent's earlier boot is heard",
        _PRESENCE + "outdated",
        "boot_id >= node.boot_id",
        "True",
        Edit(_CONTAINERS + "_take_in_answer", "report.boot_id < node.boot_id", "False"),
    ),
    rule(
        "reconcile-ends-at-restart",
        "a reconcile goes on when its agent restarts",
        _PRESENCE + "new_boot",
        "record.reconcile is not None and record.reconcile.boot_id < boot_id",
        "False",
    ),
    rule(
        "fence-shows-loss",
        "a fence above what the ledger knows tells nothing",
        _CONTAINERS + "_check_fence",
        "record.fence is None or record.fence.generation <= known",
        "True",
    ),
    rule(
        "other-image-other-workload",
        "limits of one image are given to another",
        _CONTAINERS + "_same_workload",
        "other_image and container.runtime_id != record.runtime_id",
        "False",
    ),
    rule(
        "other-creation-other-intention",
        "a container that its owner created with other limits gets those that were desired before",
        _CONTAINERS + "_same_workload",
        "record.managed and record.created_with not in (None, born)",
        "False",
    ),
    rule(
        "gone-ends-recorded",
        "an action on a container that is no more stays open",
        _ENDING + "container_gone",
        "row.stage is Stage.RECORDED",
        "False",
        Edit(
            _ENDING + "container_gone",
            "free(turn, row)",
            "if row.stage is Stage.HELD: free(turn, row)",
        ),
    ),
    rule(
        "absence-takes-two",
        "what one snapshot lacks is gone, even if it was cut",
        _PRESENCE + "missed",
        "event or turn.live.missing[record.key] >= SNAPSHOTS_TO_VANISH",
        "True",
        Edit(_CONTAINERS + "snapshot", "not report.truncated", "True"),
    ),
    rule(
        "held-while-absent",
        "the limits of an absent container are let go at once",
        _PRESENCE + "check_holds",
        "until <= turn.now.monotonic",
        "True",
    ),
    rule(
        "only-managed-are-held",
        "what nobody asked limits for keeps its room when it is gone",
        "components.resource_manager.room:share",
        "record.managed or record.running",
        "True",
    ),
    rule(
        "away-is-not-gone",
        "containers are let go while their node is away",
        _PRESENCE + "check_holds",
        "not turn.agent(record.node).reachable",
        "False",
    ),
    rule(
        "let-go-clears",
        "the retained state of a container that was let go stays",
        _PRESENCE + "_end_hold",
        "turn.clear(record.key)",
        "pass",
    ),
    rule(
        "return-needs-room",
        "a container that comes back has its limits again though they do not fit",
        _CONTAINERS + "_seen",
        "was_dormant or (record.withheld and record.confirmed_generation)",
        "False",
    ),
    rule(
        "rebuilt-from-retained",
        "a lost ledger learns nothing from the retained states",
        _RETAINED + "take_over",
        "received.desired is None",
        "True",
    ),
    rule(
        "rebuilt-is-lost",
        "a ledger that learnt from a retained state grants at once",
        _RETAINED + "take_over",
        "turn.ledger.doubt(key, received.generation)",
        "pass",
    ),
    rule(
        "rebuilt-unconfirmed",
        "a rebuilt state keeps an old confirmation",
        _RETAINED + "take_over",
        "replace(record, desired=received.desired, generation=received.generation, synchronized=None, "
        "confirmed_generation=0, dormant=False, withheld=True, revision=max(record.revision, received.revision))",
        "replace(record, desired=received.desired, generation=received.generation, "
        "confirmed_generation=0, dormant=False, withheld=True, revision=max(record.revision, received.revision))",
    ),
    rule(
        "unlimited-recognized",
        "a limit that stands for unlimited counts whole",
        _PRESENCE + "recognize_unlimited",
        "value is not None and (value > total or (value == total and share > 0))",
        "False",
    ),
    rule(
        "ghosts-cleared",
        "a retained state of an unknown workload stays",
        _RETAINED + "state",
        "record is None",
        "False",
        Edit(
            _RETAINED + "state",
            "record is before and _is_overwritten(turn, record, received)",
            "record is not None and record is before and _is_overwritten(turn, record, received)",
        ),
    ),
    rule(
        "untrue-said-again",
        "what somebody else wrote over a state stays",
        _RETAINED + "state",
        "record is before and _is_overwritten(turn, record, received)",
        "False",
    ),
    rule(
        "own-deletion-known",
        "the echo of an own deletion counts as a release",
        _RETAINED + "_release",
        "key not in turn.live.cleared",
        "True",
    ),
    rule(
        "deletion-at-start",
        "a deletion said before a restart counts as a release",
        _MANAGER + "_publish_all",
        "turn.live.cleared[record.key] = turn.now.monotonic",
        "pass",
    ),
    rule(
        "unknown-while-away",
        "what an agent told is taken for true while it is away",
        _PRESENCE + "unobserved",
        "unknown.managed and turn.ledger.open_row(unknown.key) is None",
        "False",
        Edit(_PRESENCE + "unobserved", "turn.save(replace(record, actual_known=False))", "record"),
    ),
)
