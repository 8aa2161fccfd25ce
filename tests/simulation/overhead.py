"""The CPU that piriscale and its calls to Podman take from a node. The amounts were measured on two processors."""

AT_REST_CPUS, CHANGING_CPUS = 0.05, 0.2
CHANGING_S = 1.0
"""For this long after an instant change, piriscale's own processes use the second of these amounts."""
CALL_CPU_S = 0.15
"""Of one update through Podman."""


class Overhead:
    """Like the host's other programs, it comes before any container."""

    def __init__(self, world, processors):
        self._world = world
        self._podman_cpus = min(1, processors / 2)
        """The host's services together weigh as much as all containers, so they do not fill a single processor."""
        self._owed_s, self._cpus = 0.0, 0.0
        self._since, self._used_us = 0.0, 0.0

    def call(self):
        """Begin a call to Podman. Returns how long it takes, behind those that are under way."""
        self._owed_s += CALL_CPU_S
        return self._owed_s / self._podman_cpus

    def charge(self, step_s, changed_at):
        """The CPUs that it uses in the step that begins now. `changed_at`: when the watcher last wrote."""
        self._since, self._used_us = self._world.now, self.used_us
        podman_s = min(self._owed_s, self._podman_cpus * step_s)
        self._owed_s -= podman_s
        own = CHANGING_CPUS if self._world.now - changed_at < CHANGING_S else AT_REST_CPUS
        self._cpus = own + podman_s / step_s
        return self._cpus

    @property
    def used_us(self):
        return self._used_us + (self._world.now - self._since) * self._cpus * 1e6
