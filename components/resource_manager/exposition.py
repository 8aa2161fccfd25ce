"""What ResourceManager shows to Prometheus, in base units: cores and bytes.

Removed workloads and forgotten nodes are not shown. Label values are enum members, and the names of nodes and
workloads that the ledger knows.
"""

from collections.abc import Iterator
from typing import Final

from prometheus_client.core import Metric

from components.common.metrics import gauges, totals
from components.resource_manager.drift import ADOPTED
from components.resource_manager.ledger import Ledger
from components.resource_manager.turn import Live
from schemas.enums import ReconcileCause, SyncState, Verdict
from schemas.limits import KINDS, Limits
from schemas.units import BYTES_PER_MIB, MILLICORES_PER_CPU

_WORKLOAD: Final = ("node", "workload")


def families(ledger: Ledger, live: Live) -> Iterator[Metric]:
    """All metric families."""
    nodes, counts = list(ledger.nodes), live.counts
    present = [record for record in ledger.workloads.values() if not record.dormant]
    yield gauges(
        "piriscale_sync_state",
        "1 for the present synchronization state of a workload, 0 for the others",
        (*_WORKLOAD, "state"),
        (((*one.key, state), int(one.sync_state is state)) for one in present for state in SyncState),
    )
    desired = [(record.key, record.wished) for record in present]
    actual = [(record.key, record.in_force if record.actual_known else Limits()) for record in present]
    yield from _limits("desired", "desired", desired)
    yield from _limits("actual", "in force", actual)
    yield from _capacity(live)
    yield gauges(
        "piriscale_node_up",
        "1 while the agent of a node can be reached and tells what is in force, 0 while it is away or silent; "
        "before it spoke it counts as there",
        ("node",),
        (((node,), int(node not in live.agents or live.agents[node].reachable)) for node in nodes),
    )
    causes = (*ReconcileCause, ADOPTED)  # all start at 0, or the first count would show no increase
    yield totals(
        "piriscale_drift",
        "Times that limits in force were found to differ from those desired",
        ("node", "cause"),
        (((node, cause), counts["drift", node, cause]) for node in nodes for cause in causes),
    )
    yield totals(
        "piriscale_reconcile_attempts",
        "Reconciles that ended, by verdict",
        ("result",),
        (((verdict,), counts["reconcile", verdict]) for verdict in Verdict),
    )
    yield totals(
        "piriscale_states_overwritten",
        "Retained states that somebody else wrote, said again from the ledger",
        ("node",),
        (((node,), counts["overwritten", node]) for node in nodes),
    )
    yield gauges(
        "piriscale_reservations",
        "Actions that hold room: open, or ended without it being known what is in force",
        (),
        [((), sum(map(len, ledger.active.values())))],
    )


def _limits(which: str, text: str, told: list[tuple[tuple[str, str], Limits]]) -> Iterator[Metric]:
    for name, kind in KINDS.items():
        if kind.gauge is not None:
            values = ((key, getattr(limits, name)) for key, limits in told)
            yield gauges(
                f"piriscale_{which}_{kind.gauge.name}",
                f"{kind.title} {text}, {kind.gauge.unit}; absent: none",
                _WORKLOAD,
                ((key, value / kind.gauge.per_unit) for key, value in values if value is not None),
            )


def _capacity(live: Live) -> Iterator[Metric]:
    kinds = ("total", "allocated", "reserved", "available")
    amounts = [((node, kind), getattr(room, kind)) for node, room in live.capacities.items() for kind in kinds]
    yield gauges(
        "piriscale_node_capacity_cores",
        "CPU of a node, cores: available is total without allocated and reserved",
        ("node", "kind"),
        ((labels, amount.cpu / MILLICORES_PER_CPU) for labels, amount in amounts),
    )
    yield gauges(
        "piriscale_node_capacity_bytes",
        "Memory of a node, bytes: available is total without allocated and reserved",
        ("node", "kind"),
        ((labels, amount.memory * BYTES_PER_MIB) for labels, amount in amounts),
    )
