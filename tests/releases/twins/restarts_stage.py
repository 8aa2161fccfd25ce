"""A stage whose containers end and start again, and whose runtime counts restarts as Podman does."""

from dataclasses import replace

from tests.releases.generated.node import now
from tests.releases.twins.stage import Stage

# isort: split

from components.node_agent.runtime import ContainersChanged, ContainerState


class RestartingStage(Stage):
    def restart(self, name, exit_code, count):
        """`count` is the number of restarts that the restart policy has made in a row."""
        ended = replace(self.runtime.find(name), state=ContainerState.STOPPED, exit_code=exit_code)
        self.runtime._ended.append(ended)
        self.runtime.restart(name)
        member, facts = self.apps[name].member, {"has_restart_policy": True, "restart_count": count}
        known = {field: value for field, value in facts.items() if hasattr(ended, field)}  # by this release
        member.container = replace(member.container, restarts=True, **known)
        (agent,) = (one for one in self.components if one.role == "node_agent")
        self.carry(agent, agent.handle(ContainersChanged(urgent=True), now()))
