"""A service's first two peaks as an SVG: its CPU, its latency, and the CPU of xz."""

import math
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from tests.bench.drive.contenders import THRESHOLD_MS
from tests.bench.drive.load import SLOT_S
from tests.bench.drive.results import Run, Slot

LEFT, TOP, WIDTH, HEIGHT, GAP, RIGHT = 52, 54, 690, 100, 36, 18
USE, LIMIT, LATENCY, THRESHOLD = "#1f6fb2", "#b45309", "#222", "#c0262d"
AFTER_S = 4
TICK_S = 5


class Line(NamedTuple):
    name: str
    colour: str
    values: Sequence[float | None]
    """One for each slot."""


def chart(run: Run, service: str) -> str:
    peaks = [peak for peak in run.peaks[service][:2] if peak[0] < run.setup.seconds]
    slots = run.slots[service][: int((peaks[-1][1] + AFTER_S) / SLOT_S) if peaks else None]
    seconds = len(slots) * SLOT_S
    panels = {
        "The service's CPU": _cpu(slots),
        "Its latency, ms": [
            Line("longest wait", LATENCY, [slot.wait_ms for slot in slots]),
            Line("threshold", THRESHOLD, [THRESHOLD_MS] * len(slots)),
        ],
        **({"The job's CPU": _cpu(run.slots["xz"][: len(slots)])} if "xz" in run.slots else {}),
    }
    bottom = TOP + len(panels) * (HEIGHT + GAP) - GAP
    width, height = LEFT + WIDTH + RIGHT, bottom + 28
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" viewBox="0 0 {width} {height}"',
        ' font-family="sans-serif" font-size="12">',
        f"<title>drive {run.setup}, {run.contender}, seed {run.seed}: the {service} service</title>",
        f'<rect width="{width}" height="{height}" fill="#fff"/>',
    ]
    for name, peak, late_s in zip(("first", "second"), peaks, run.late_s(service), strict=False):
        start, end = (LEFT + WIDTH * min(at / seconds, 1) for at in peak)
        parts.append(f'<path d="M{start:.1f} 24H{end:.1f}V{bottom}H{start:.1f}z" fill="#f0f2f5"/>')
        parts.append(
            _text((start + end) / 2, 17, f"{name} peak: {f'late for {late_s:g} s' if late_s else 'in time'}")
        )
    for number, (title, lines) in enumerate(panels.items()):
        parts += _panel(TOP + number * (HEIGHT + GAP), title, lines)
    parts += (
        _text(LEFT + WIDTH * at / seconds, bottom + 18, f"{at} s") for at in range(0, int(seconds) + 1, TICK_S)
    )
    return "\n".join([*parts, "</svg>", ""])


def _cpu(slots: Sequence[Slot]) -> list[Line]:
    return [
        Line("use", USE, [slot.used_cpus for slot in slots]),
        Line("limit", LIMIT, [slot.limit_cpus for slot in slots]),
    ]


def _panel(top: float, title: str, lines: Sequence[Line]) -> Iterator[str]:
    highest = max(value or 0 for line in lines for value in line.values) or 1
    step = 10 ** math.floor(math.log10(highest)) / 2.5
    highest = math.ceil(highest / step) * step
    yield _text(LEFT, top - 9, f'<tspan font-weight="bold">{title}</tspan>', "start")
    legend = "".join(f'<tspan dx="12" fill="{line.colour}">━ {line.name}</tspan>' for line in lines)
    yield _text(LEFT + WIDTH, top - 9, legend, "end")
    for share in (0, 0.5, 1):
        y = top + HEIGHT * (1 - share)
        yield f'<path d="M{LEFT} {y:g}h{WIDTH}" stroke="#d5d9de"/>'
        yield _text(LEFT - 6, y + 4, f"{highest * share:g}", "end")
    for line in lines:
        points = " ".join(
            f"{LEFT + WIDTH * (number + 0.5) / len(line.values):.1f},{top + HEIGHT * (1 - value / highest):.1f}"
            for number, value in enumerate(line.values)
            if value is not None
        )
        yield f'<polyline points="{points}" fill="none" stroke="{line.colour}" stroke-width="1.5"/>'


def _text(x: float, y: float, text: str, anchor: str = "middle") -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}">{text}</text>'
