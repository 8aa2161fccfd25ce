"""The pairs of all subjects."""

import pkgutil
from importlib import import_module

from tests.releases.twins import subjects

_MODULES = [import_module(f"{subjects.__name__}.{one.name}") for one in pkgutil.iter_modules(subjects.__path__)]
PAIRS = {pair.name: pair for module in _MODULES for pair in getattr(module, "PAIRS", ())}


def answers(release, scenes, seeds):
    """For the name of each of these scenes, what the release answers for each seed."""
    named = [f"{one.play.__module__}:{one.name}" for one in scenes]
    found = release.probe("twins", [named, list(seeds)], timeout_s=900)
    return {one.name: answer for one, answer in zip(scenes, found, strict=True)}
