"""What a subject needs to describe its pairs."""

import random
from collections.abc import Callable
from dataclasses import dataclass


class Draw:
    """The parameters of one seed. Seed 0 has the plainest ones, which each call names first."""

    def __init__(self, seed):
        self.seed, self.rng = seed, random.Random(seed)

    def choice(self, *values):
        return self.rng.choice(values) if self.seed else values[0]

    def uniform(self, plain, low, high):
        return self.rng.uniform(low, high) if self.seed else plain


@dataclass(frozen=True)
class Scene:
    """One side of a pair."""

    play: Callable
    """Takes `start` and a `Draw`, and returns what a user sees. `start(*workloads)` returns a running `Stage`."""
    answer: object
    """What it must return for every seed."""

    @property
    def name(self):
        return self.play.__name__


class Pair:
    """A case that piriscale recognises, and the twins that it must not take for that case."""

    def __init__(self, name, case, *twins):
        assert twins, f"{name} needs a twin"
        self.name, self.scenes = name, (case, *twins)
