"""What nodes tell: the names of their containers, what they cannot change, and what is free there."""

from dataclasses import dataclass, field

from components.common.aliases import Aliases
from schemas.limits import Amount, rooms
from schemas.node import NodeInfo
from schemas.scaling import ScalingAction


@dataclass
class Node:
    """One node. Of one that was not heard yet ResourceManager judges what is asked for."""

    aliases: Aliases = field(default_factory=Aliases)
    available: Amount = field(default_factory=Amount)
    term: str | None = None
    """ResourceManager's, when it told what is available."""
    boot_id: int = 0
    """Of its agent's latest life."""
    lacking: dict[str, str] = field(default_factory=dict)
    """Limits that cannot be changed there, and why."""

    def heard(self, told: NodeInfo) -> bool:
        """Take in what an agent tells, unless a later life of it was heard already; whether it is a new one."""
        if told.boot_id < self.boot_id:
            return False
        is_new, self.boot_id = told.boot_id > self.boot_id, told.boot_id
        self.lacking = {
            name: capability.reason or "not supported there"
            for name, capability in told.capabilities.items()
            if not capability.supported
        }
        return is_new

    def seems_to_fit(self, action: ScalingAction) -> bool:
        """Whether a grant is likely. It is a guess that saves time: ResourceManager decides."""
        if action.workload_id not in self.aliases.known.values():
            return False
        has, wants = action.current.asked if action.current else {}, action.target.asked
        return all(wants.get(name, 0) - has.get(name, 0) <= free for name, free in rooms(self.available).items())

    def refusal(self, action: ScalingAction) -> str:
        """Why an action cannot be carried out here; empty: nothing speaks against it."""
        refused = (name for name in action.target.asked if name in self.lacking)
        return "; ".join(f"{name} on {action.node}: {self.lacking[name]}" for name in refused)
