"""`tail` shows messages as they pass, decoded."""

import json
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from typing import Annotated, Final

import typer
from rich.console import Console
from rich.text import Text

from broker.bus import Delivery, Subscription
from components.cli.bus.connection import Session
from components.cli.errors import UsageError
from components.cli.options import Configured, Json
from components.cli.screen import GAP, STYLE_OF, console, page, printable, remark, say_beside
from components.debug_tap.rendering import body_of
from schemas.topics import DEBUG_PREFIX, is_secret

_FAMILY_STYLES: Mapping[str, str] = {
    "metrics": "dim",
    "perf": "magenta",
    "scaling": "cyan",
    "resources": "blue",
    "node": "green",
    "component": "yellow",
    "deadletter": "red",
}
WAIT_S: Final = 3600.0
"""How long to wait for one message, or for news of the connection."""
_COMMON: Final = ("v", "id", "ts", "source")
"""Every message has these fields. Only `--json` shows them."""
_BOOKKEEPING: Final = (
    *("generation", "base_generation", "revision", "baseline_revisions"),
    *("boot_id", "seq", "runtime_id", "in_reply_to"),
)
"""With these fields the components order and match their messages. They are left to `--wide`."""
_NAMES: Final = ("node", "workload_id")
"""These fields often only repeat a level of the topic."""


def tail(
    settings: Configured,
    pattern: Annotated[str, typer.Argument(metavar="FILTER", help="MQTT topic filter, such as scaling/#.")] = "#",
    *,
    wide: Annotated[bool, typer.Option("--wide", help="Each message on one line, with its counters.")] = False,
    as_json: Json = False,
) -> None:
    """Show messages as they pass, decoded.

    It leaves out debug/, unless the filter begins with it. It never shows secrets/.
    """
    _check(pattern)
    with Session(settings.broker, (Subscription(pattern, 0),)) as session:
        try:
            _follow(session, pattern, wide=wide, as_json=as_json)
        except KeyboardInterrupt:
            if session.dropped:
                remark(f"{session.dropped} messages came too fast to be shown")


def _follow(session: Session, pattern: str, *, wide: bool, as_json: bool) -> None:
    """Show messages until Ctrl-C. Report on stderr when the connection is lost or back."""
    wants_debug = pattern.startswith(DEBUG_PREFIX)
    screen = console() if wide else page()
    connected = True
    while True:
        delivery = session.receive(WAIT_S)
        if session.connected != connected:
            connected = session.connected
            remark("connected again" if connected else session.problem)
        if delivery is None or is_secret(delivery.topic):
            continue
        if delivery.topic.startswith(DEBUG_PREFIX) and not wants_debug:
            continue
        if as_json:
            message = body_of(delivery.payload) if delivery.payload else None
            print(
                json.dumps({"topic": delivery.topic, "retained": delivery.retained, "message": message}),
                flush=True,
            )
        else:
            show(screen, delivery, wide=wide)


def _check(pattern: str) -> None:
    levels = pattern.split("/")
    misplaced = [level for level in levels if level not in ("+", "#") and any(mark in level for mark in "+#")]
    if not pattern or misplaced or "#" in levels[:-1] or "\0" in pattern:
        raise UsageError(
            f"{pattern!r} is not a topic filter: + stands for one level, and a final # for all further levels"
        )


def show(screen: Console, delivery: Delivery, *, wide: bool) -> None:
    """Print a message. If it does not fit on one line, its fields stand below its topic."""
    heading = _heading(delivery)
    fields = list(_fields(delivery, wide=wide))
    line = Text(" ").join([heading, *fields])
    if wide or not fields or line.cell_len <= screen.width:
        screen.print(line, soft_wrap=True)
        return
    with screen:  # one write for the whole message
        screen.print(heading, soft_wrap=True)
        say_beside(screen, Text(" " * GAP), Text(" ").join(fields))


def _heading(delivery: Delivery) -> Text:
    now = datetime.now(UTC)
    heading = Text()
    heading.append(f"{now:%H:%M:%S}.{now.microsecond // 1000:03} ", "dim")
    family = delivery.topic.partition("/")[0]
    return heading.append(printable(delivery.topic), _FAMILY_STYLES.get(family, ""))


def _fields(delivery: Delivery, *, wide: bool) -> Iterator[Text]:
    if delivery.retained:
        yield Text("(retained)", "dim")
    if not delivery.payload:
        yield Text("deleted", "red")
        return
    levels = delivery.topic.split("/")
    for name, value in body_of(delivery.payload).items():
        repeats_topic = name in _NAMES and value in levels
        is_detail = name in _BOOKKEEPING or repeats_topic
        if name in _COMMON or (is_detail and not wide):
            continue
        text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
        yield Text.assemble((f"{printable(name)}=", "dim"), (printable(text), STYLE_OF.get(text, "")))
