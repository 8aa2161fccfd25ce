"""One run as text: waits, use and limits for each quarter of a second, with piriscale's decisions in between."""

import json
import time

from tests.bench.drive.load import SLOT_S
from tests.bench.drive.results import Run, Slot
from tests.system.foreign import read

TOPICS = (
    "perf/degraded",
    "perf/recovered",
    "perf/effect",
    "scaling/action/#",
    "scaling/status",
    "scaling/demand/#",
)
_FIELDS = {
    "perf/degraded": (),
    "perf/recovered": ("reason", "message"),
    "perf/effect": ("helped", "verdict", "message"),
    "scaling/action": ("target", "cause"),
    "scaling/status": ("outcome", "target", "reason"),
    "scaling/demand": (
        "phase",
        "need",
        "peak_need",
        "demand",
        "given",
        "borrowed",
        "not_borrowing",
        "preallocated",
        "not_preallocated",
        "message",
        "attention",
    ),
}
_LEGEND = "second | NAME [offered CPUs, longest wait] used/limit, T if throttled, weight"


class Messages:
    """What piriscale says during a run. It is decoded afterwards, so that listening costs little."""

    def __init__(self) -> None:
        self._heard: list[tuple[float, str, bytes]] = []

    def record(self, topic: str, payload: bytes, _retained: bool) -> None:
        if payload:
            self._heard.append((time.monotonic(), "/".join(topic.split("/")[:2]), payload))

    def scalings(self, began: float, ended: float) -> int:
        statuses = (
            read(body) for at, topic, body in self._heard if topic == "scaling/status" and began <= at < ended
        )
        return len({one["action_id"] for one in statuses if one.get("outcome") == "COMPLETED"})

    def events(self, began: float) -> list[tuple[float, str]]:
        events = []
        for at, topic, payload in self._heard:
            body = read(payload)
            if topic != "scaling/status" or "outcome" in body:
                told = json.dumps({key: body[key] for key in _FIELDS[topic] if key in body}, ensure_ascii=False)
                events.append(
                    (round(at - began, 3), f"{topic} {body['workload_id']} {told[1:-1]}".replace('"', ""))
                )
        return events


def render(run: Run) -> str:
    lines = [(at, f"> {text}") for at, text in run.events]
    for number, slots in enumerate(zip(*run.slots.values(), strict=True)):
        lines.append((number * SLOT_S, " ".join(map(_cell, run.slots, slots))))
    lines.sort(key=lambda line: line[0])
    return "\n".join([f"# {run}", _LEGEND, *(f"{at:6.2f} {text}" for at, text in lines)])


def _cell(name: str, slot: Slot) -> str:
    if slot.offered_cpus is not None:
        wait = "" if slot.wait_ms is None else f"{slot.wait_ms:.0f}ms"
        name += f" [{slot.offered_cpus:.2f} {wait:>6} {'LATE' if slot.late else '':4}]"
    limit = f"{slot.limit_cpus:.2f}" if slot.limit_cpus else "none"
    return f"| {name} {slot.used_cpus:.2f}/{limit} {'T' if slot.throttled else ' '} w{slot.weight}"
