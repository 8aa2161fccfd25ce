"""Who a component is to the broker: client id, subscriptions, birth message and will."""

from broker.access import component_identity
from broker.bus import Identity, Subscription
from broker.frames import matches
from components.common.component import Component
from components.common.shell.status import OwnStatus
from schemas.codec import Frame, encode
from schemas.enums import ConnectionState
from schemas.message import Wire
from schemas.topics import Role


def identity_of(
    component: Component, status: OwnStatus, wire: Wire = Wire.MSGPACK, topic_prefix: str = ""
) -> Identity:
    """How a component connects. The shell always subscribes to the component's own status."""
    own = () if hears(component, status.topic) else (Subscription(status.topic),)
    return Identity(
        client_id=client_id_of(component.role, component.instance, topic_prefix, component.machine),
        subscriptions=(*component.subscriptions(), *own),
        persistent=component.persistent,
        will=status_frame(status, ConnectionState.LOST, wire),
        birth=status_frame(status, ConnectionState.INIT, wire),
        looks_first=component.machine is not None,
        principal=component_identity(component.role, component.instance),
    )


def hears(component: Component, topic: str) -> bool:
    """Whether a component subscribes to a topic."""
    return any(matches(one.filter, topic) for one in component.subscriptions())


def client_id_of(role: Role, instance: str, topic_prefix: str = "", machine: str | None = None) -> str:
    """The MQTT client id: one per component and vehicle, so that a second instance takes over the first.

    An agent's id includes its machine: an agent on another machine must see the conflict, not evict this one.
    """
    vehicle = f"{topic_prefix.replace('/', ':')}-" if topic_prefix else ""
    return f"piriscale-{vehicle}{role}-{instance}{f'-{machine}' if machine else ''}"


def status_frame(status: OwnStatus, state: ConnectionState, wire: Wire) -> Frame:
    """A status that the bus or the broker publishes for the component."""
    said = status.now(state)
    return encode(said, wire, {"id": f"{said.boot_id}-{state}"})
