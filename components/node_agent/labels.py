"""The released place of two names that have moved."""

from components.common.labels import own_policy
from components.node_agent.identity import pullpiris

__all__ = ["own_policy", "pullpiris"]
