"""What kills are aimed at."""

from typing import Final

MOMENTS: Final = (
    *(("resource_manager", one) for one in ("ValidateRequest", "DesiredRequest", "ActualReport", "StatusReply")),
    *(("resource_manager", one) for one in ("NodeSnapshot", "Cleared", "tick", "connected")),
    *(("action_controller", one) for one in ("ScalingAction", "ValidateReply", "DesiredReply", "UpdateReply")),
    *(("action_controller", one) for one in ("ActualReply", "Reconcile", "tick", "connected")),
    *(("policy_manager", one) for one in ("PerfDegraded", "ScalingStatus", "connected")),
    *(("agent", one) for one in ("UpdateRequest", "update", "snapshot")),
)
OF_MONITORING: Final = tuple(
    ("monitoring_server", one)
    for one in ("AppMetrics", "ContainerMetrics", "PerfOutcome", "PerfState", "connected")
)
