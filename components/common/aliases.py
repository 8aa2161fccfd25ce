"""Aliases of a node's containers: the full id, or the Pullpiri model if it has just one container there."""

from collections import defaultdict

from schemas.node import NodeSnapshot


class Aliases:
    """Names of the containers of one node by their aliases, as its agent reports them."""

    def __init__(self) -> None:
        self.known: dict[str, str] = {}
        """Names by full container id, and by model. Each snapshot replaces the ids."""
        self._models: dict[str, str] = {}

    def learn(self, snapshot: NodeSnapshot) -> None:
        """Learn the ids, and the models of running containers. A container's own name never becomes an alias."""
        names = {container.workload_id for container in snapshot.containers}
        members: defaultdict[str, list[str]] = defaultdict(list)
        for container in snapshot.containers:
            if container.running and container.model not in ("", *names):
                members[container.model].append(container.workload_id)
        found = {model: of_model[0] for model, of_model in members.items() if len(of_model) == 1}
        self._models = {**self._models, **found} if snapshot.truncated else found
        ids = {c.runtime_id: c.workload_id for c in snapshot.containers if c.runtime_id not in ("", *names)}
        self.known = {**ids, **self._models}

    def forget(self, alias: str, name: str) -> None:
        """Forget an alias, unless it means another name by now: containers can be renamed."""
        if self.known.get(alias) == name:
            del self.known[alias]

    def name_of(self, given: str) -> str:
        """The container's name if `given` is an alias; else `given` itself."""
        return self.known.get(given, given)
