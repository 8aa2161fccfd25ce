"""Memory peaks that overlap, while the memory in use always fits the node.

The emulated board plays the same load, so this imports only the standard library.
"""

import re
import select
import time
from random import Random
from typing import NamedTuple

from tests.bench.compare.orders import KILLED_CODE, restarting

SERVICES = ("camera", "lidar", "maps", "media", "radar", "speech")
WRITERS, WRITE_MIB_PER_S = SERVICES[:2], 20
CREATED_MIB, STEADY_MIB, POOL_MIB = 64, 24, 256
NODE_MIB = len(SERVICES) * CREATED_MIB + POOL_MIB
PEAKS, SECONDS, PERCENT = 20, 25, 80
RELEASE_S = 0.05
"""A peak counts for this long after its end, because freeing memory takes time."""
AFTER_S = 15
"""The cost is counted for this long after the load, because limits are recorded late."""


class Peak(NamedTuple):
    begins_s: float
    ends_s: float
    service: str
    mib: int
    mib_per_s: int

    def above_created_mib(self, at_s, release_s):
        if not self.begins_s <= at_s <= self.ends_s + release_s:
            return 0
        return max(0, min(self.mib, STEADY_MIB + self.mib_per_s * (at_s - self.begins_s)) - CREATED_MIB)

    def collides_with(self, other):
        gap_s = max(self.begins_s - other.ends_s, other.begins_s - self.ends_s)
        return self.service == other.service and gap_s < RELEASE_S


def draw(seed, percent=PERCENT):
    """The peaks in order. Together they come within 2 points of this share of the pool, and never exceed it."""
    chance = Random(seed)
    while True:
        peaks = []
        while len(peaks) < PEAKS:
            mib, rate = chance.randint(72, 192), chance.choice((100, 200, 400, 800))
            lasts_s = (mib - STEADY_MIB) / rate + chance.uniform(0.5, 3)
            begins_s = chance.uniform(0, SECONDS - lasts_s)
            new = Peak(round(begins_s, 3), round(begins_s + lasts_s, 3), chance.choice(SERVICES), mib, rate)
            if not any(map(new.collides_with, peaks)) and _highest_percent([*peaks, new], RELEASE_S) <= percent:
                peaks.append(new)
        if _highest_percent(peaks, 0) >= percent - 2:
            return sorted(peaks)


def _highest_percent(peaks, release_s):
    """The usage decreases only when a peak ends, so it is highest at such a moment."""
    sums = (sum(one.above_created_mib(last.ends_s + release_s, release_s) for one in peaks) for last in peaks)
    return 100 * max(sums) / POOL_MIB


def script(service, *, writers):
    """What the shell of a service runs."""
    writing = [f"record {WRITE_MIB_PER_S}"] if writers and service in WRITERS else []
    return restarting(f"grow inf {STEADY_MIB}", *writing)


class Played(NamedTuple):
    kills: int
    too_slow: int
    """The peaks that ended before they had reached their height, or never ended."""
    events: list[tuple[float, str]]


def play(peaks, services):
    """Order the peaks from the `Pipes` of the services, which are given by name."""
    began, codes, events = time.monotonic(), [], []

    def listen(until_s):
        while select.select(services.values(), [], [], max(0, began + until_s - time.monotonic()))[0]:
            for name, service in services.items():
                for code in service.codes():
                    codes.append(code)
                    ending = {0: "ends its peak", KILLED_CODE: "was KILLED"}.get(code, "did not reach its height")
                    events.append((time.monotonic() - began, f"{name} {ending}"))

    for peak in peaks:
        listen(peak.begins_s)
        services[peak.service].begin("peak", peak.mib_per_s, peak.mib, round(began + peak.ends_s, 3))
        events.append((time.monotonic() - began, f"{peak.service} grows to {peak.mib} at {peak.mib_per_s} MiB/s"))
    listen(SECONDS + 1)
    kills = codes.count(KILLED_CODE)
    return Played(kills, max(0, len(peaks) - codes.count(0) - kills), events)


def updates_in(log):
    """The number of updates in the request log of Podman's service."""
    return len(re.findall(r'"POST \S+/containers/\S+/update', log))
