"""One play as text: waits, use and limits for each quarter of a second, with piriscale's decisions in between."""

import json
import time
from itertools import pairwise

from tests.bench.drive.counters import Counters
from tests.bench.drive.load import SLOT_S, Users
from tests.bench.drive.scenarios import Load
from tests.system.foreign import read

TOPICS = (
    "perf/degraded",
    "perf/recovered",
    "perf/effect",
    "scaling/action/#",
    "scaling/status",
    "scaling/demand/#",
)
_FIELDS = ("target", "outcome", "reason", "effect", "verdict", "helped", "need", "demand", "given", "message")
_LEGEND = "second | NAME [offered CPUs, longest wait] used/limit, T if throttled, weight"


class Timeline:
    def __init__(self) -> None:
        self._messages: list[tuple[float, str, bytes]] = []

    def record(self, topic: str, payload: bytes, _retained: bool) -> None:
        if payload:
            self._messages.append((time.monotonic(), topic, payload))

    def render(
        self,
        began: float,
        samples: list[dict[str, Counters]],
        services: dict[str, tuple[Load, Users]],
        threshold_s: float,
    ) -> str:
        lines = []
        by_slot = {int(sample["xz"].at_s / SLOT_S): sample for sample in reversed(samples)}
        for (slot, before), (_, after) in pairwise(sorted(by_slot.items())):
            cells = ""
            for name, now in after.items():
                cells += f"| {name} "
                if name in services:
                    load, users = services[name]
                    wait_s = max((took for due, took in users.answers if due // SLOT_S == slot), default=0)
                    late = "LATE" if wait_s > threshold_s else ""
                    cells += f"[{load(slot * SLOT_S):.2f} {wait_s * 1000:4.0f}ms {late:4}] "
                throttled = "T" if now.throttled_periods > before[name].throttled_periods else " "
                cells += f"{now.cpus_since(before[name]):.2f}/{now.limit_cpus:.2f} {throttled} w{now.weight} "
            lines.append((slot * SLOT_S, cells.rstrip()))
        for at, topic, payload in self._messages:
            body = read(payload)
            if topic != "scaling/status" or "outcome" in body:
                told = json.dumps({key: body[key] for key in _FIELDS if key in body}, ensure_ascii=False)
                lines.append((at - began, f"> {'/'.join(topic.split('/')[:2])} {body['workload_id']} {told}"))
        return "\n".join([_LEGEND, *(f"{at:6.2f} {text}" for at, text in sorted(lines)), ""])
