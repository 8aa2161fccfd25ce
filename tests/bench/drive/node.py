"""A node for one run: a private Podman, and the piriscale of a contender."""

import atexit
import functools
import shutil
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from components.tools.cli.demo.private_podman import PrivatePodman
from tests.bench.against_release import Up, up_on
from tests.bench.drive.contenders import Contender
from tests.fixtures.plain import PlainClient
from tests.releases.release import FIFTH, FOURTH, OURS, Release, install
from tests.system.foreign import read

RELEASES = {Contender.V030: FOURTH, Contender.V040: FIFTH}
PREALLOCATED_WITHIN_S = 180
UNCHANGED_S = 1.0
"""Preallocation counts as complete when no limit has changed for this long."""


@functools.cache
def _installed(commit: str) -> Release:
    """Each release is unpacked and compiled once for all runs of this process."""
    folder = tempfile.mkdtemp(prefix="ps-release-")
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    return install(commit, Path(folder))


@contextmanager
def new_podman() -> Iterator[PrivatePodman]:
    with (
        tempfile.TemporaryDirectory(prefix="ps-bench-", dir="/tmp") as folder,
        PrivatePodman(Path(folder) / "p") as podman,
    ):
        yield podman


@contextmanager
def up_under(contender: Contender, podman: PrivatePodman, **sections: Any) -> Iterator[Up | None]:
    """The contender's `piriscale up` for this Podman, or None if the contender does not run piriscale."""
    if not contender.runs_up:
        yield None
        return
    jobs = ("leak",) if contender.has_background else ("xz", "leak")
    sections = {
        "monitoring": {"thresholds": [{"workload": job} for job in jobs]},
        "resource_manager": {"overcommit": {"cpu": contender.overcommit}},
        "policy_manager": {"preallocate": True} if contender.preallocates else {},
        "dashboard": {"port": 0},
        **sections,
    }
    release = _installed(RELEASES[contender]) if contender in RELEASES else OURS
    with (
        tempfile.TemporaryDirectory(prefix="ps-bench-", dir="/tmp") as folder,
        up_on(podman, release, Path(folder), sections) as up,
    ):
        yield up


@contextmanager
def node_under(contender: Contender, **sections: Any) -> Iterator[tuple[PrivatePodman, Up | None]]:
    """A Podman without containers, with piriscale if the contender has it."""
    with new_podman() as podman, up_under(contender, podman, **sections) as up:
        yield podman, up


def await_preallocation(up: Up) -> None:
    """Wait until piriscale reports preallocated limits, and has stopped scaling."""
    preallocated, last_scaling = threading.Event(), time.monotonic()

    def hear(topic: str, payload: bytes, _retained: bool) -> None:
        nonlocal last_scaling
        if topic == "scaling/status":
            last_scaling = time.monotonic()
        elif any((read(payload).get("preallocated") or {}).values()):
            preallocated.set()

    give_up = time.monotonic() + PREALLOCATED_WITHIN_S
    with PlainClient("127.0.0.1", up.port, "preallocation", hear, ("scaling/status", "scaling/demand/#")):
        while not preallocated.is_set() or time.monotonic() < last_scaling + UNCHANGED_S:
            if time.monotonic() > give_up:
                what = "the scalings did not stop" if preallocated.is_set() else "nothing was preallocated"
                raise TimeoutError(f"{what} within {PREALLOCATED_WITHIN_S} s")
            time.sleep(0.05)
