"""The modules of PolicyManager that had another path up to 0.4.0. The old paths can still be imported."""

from typing import Final

MOVED_MODULES: Final = {
    "allocate": "components.policy_manager.allocation.allocate",
    "background": "components.policy_manager.allocation.background",
    "claims": "components.policy_manager.allocation.claims",
    "demand": "components.policy_manager.rules.demand",
    "dependencies": "components.policy_manager.handlers.dependencies",
    "diagnosis": "components.policy_manager.output.diagnosis",
    "effect": "components.policy_manager.inputs.effect",
    "episodes": "components.policy_manager.rules.episodes",
    "estimate": "components.policy_manager.measurement.cpu_estimate",
    "events": "components.policy_manager.handlers.events",
    "exposition": "components.policy_manager.output.exposition",
    "facts": "components.policy_manager.inputs.facts",
    "headroom": "components.policy_manager.inputs.headroom",
    "journal": "components.policy_manager.storage.journal",
    "lacks": "components.policy_manager.allocation.unmet_demand",
    "law": "components.policy_manager.rules.control_law",
    "memory_growth": "components.policy_manager.rules.memory_growth",
    "messages": "components.policy_manager.output.messages",
    "migrations": "components.policy_manager.storage.migrations",
    "need": "components.policy_manager.measurement.cpu_need",
    "plan": "components.policy_manager.allocation.plan",
    "reconcile": "components.policy_manager.allocation.reconcile",
    "record": "components.policy_manager.inputs.record",
    "reports": "components.policy_manager.handlers.reports",
    "settling": "components.policy_manager.handlers.node_pass",
    "shortage": "components.policy_manager.rules.bottlenecks",
    "spare": "components.policy_manager.rules.spare",
    "start": "components.policy_manager.rules.startup",
    "threads": "components.policy_manager.measurement.threads",
    "tuning": "components.policy_manager.measurement.tuning",
    "usage": "components.policy_manager.measurement.usage",
    "verdict": "components.policy_manager.rules.verdict",
}
"""Each old path within this package, and the module that it is today."""
