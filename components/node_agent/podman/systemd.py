"""Changes a unit through systemd's D-Bus API, as `systemctl set-property --runtime` does.

systemd owns a unit's cgroup, and would overwrite what others write there.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from jeepney import DBusAddress, DBusErrorResponse, new_method_call
from jeepney.bus import get_bus
from jeepney.io.blocking import DBusConnection, prep_socket
from jeepney.wrappers import unwrap_msg

from components.node_agent.podman.units import Properties, Unit
from components.node_agent.runtime import RuntimeRefusedError, RuntimeTimeoutError, RuntimeUnavailableError

_SERVICE: Final = "org.freedesktop.systemd1"
_MANAGER: Final = DBusAddress("/org/freedesktop/systemd1", _SERVICE, f"{_SERVICE}.Manager")
_NO_REPLY: Final = "org.freedesktop.DBus.Error.NoReply"
_UNTIL_REBOOT: Final = True


class _Connection(DBusConnection):  # type: ignore[misc]
    """A connection with a time-out for each call. The library's own greeting has none."""

    def __init__(self, address: str, timeout_s: float) -> None:
        self._timeout_s = timeout_s
        connected = prep_socket(get_bus(address), timeout=timeout_s)
        try:
            super().__init__(connected)
        except BaseException:
            connected.close()
            raise

    def send_and_get_reply(self, message: Any, *, timeout: float | None = None) -> Any:
        return super().send_and_get_reply(message, timeout=timeout or self._timeout_s)

    def call(self, target: Any, method: str, signature: str, *arguments: Any) -> Any:
        return unwrap_msg(self.send_and_get_reply(new_method_call(target, method, signature, arguments)))


def remedy(unit: Unit) -> str:
    """What lets an agent change the unit."""
    if unit.uid is None:
        return (
            "run the agent as root and start dbus.socket; give an agent in a container -v /run/dbus:/run/dbus:ro"
        )
    return f"run the agent as user {unit.uid}, who needs the bus /run/user/{unit.uid}/bus (dbus-user-session)"


def check_access(unit: Unit, timeout_s: float) -> None:
    """Find the unit in systemd, and change nothing. Raises RuntimeUnavailableError."""
    with _connected(unit, timeout_s):
        pass


def set_properties(unit: Unit, properties: Properties, timeout_s: float) -> None:
    """Change a unit until the next boot. Raises the errors of `ContainerRuntime.update`."""
    values = [(name, ("t", value)) for name, value in properties.items()]
    what = f"{', '.join(properties)} of {unit.name}"
    with _connected(unit, timeout_s) as bus:
        try:
            bus.call(_MANAGER, "SetUnitProperties", "sba(sv)", unit.name, _UNTIL_REBOOT, values)
        except (OSError, DBusErrorResponse) as error:
            if isinstance(error, DBusErrorResponse) and error.name != _NO_REPLY:
                raise RuntimeRefusedError(f"systemd refused to set {what}: {_cause(error)}") from error
            raise RuntimeTimeoutError(f"systemd may or may not set {what}: {_cause(error)}") from error


@contextmanager
def _connected(unit: Unit, timeout_s: float) -> Iterator[_Connection]:
    """A new connection to the systemd that runs the unit."""
    address = "SYSTEM" if unit.uid is None else f"unix:path=/run/user/{unit.uid}/bus"
    try:
        with _Connection(address, timeout_s) as bus:
            _identify(bus, unit)
            yield bus
    except (OSError, ValueError, RuntimeError, DBusErrorResponse) as error:  # also of an unusable address
        raise RuntimeUnavailableError(f"cannot reach {unit.name} through systemd: {_cause(error)}") from error


def _identify(bus: _Connection, unit: Unit) -> None:
    """Another systemd, such as the one outside of QM, may have a unit of the same name."""
    (path,) = bus.call(_MANAGER, "GetUnit", "s", unit.name)
    found = DBusAddress(path, _SERVICE, "org.freedesktop.DBus.Properties")
    ((_, cgroup),) = bus.call(found, "Get", "ss", f"{_SERVICE}.Service", "ControlGroup")
    if cgroup != unit.cgroup:
        raise ValueError(f"its unit of that name is not the cgroup {unit.cgroup}")


def _cause(error: Exception) -> str:
    if isinstance(error, DBusErrorResponse):
        return " ".join(map(str, error.data)) or str(error.name)
    return str(error) or "no answer in time"
