"""Each case is told from its twins."""

import pkgutil
from contextlib import ExitStack, closing
from importlib import import_module

import pytest

from tests.twins import subjects
from tests.twins.scene import Draw
from tests.twins.stage import Stage

pytestmark = pytest.mark.thorough

MODULES = [import_module(f"{subjects.__name__}.{one.name}") for one in pkgutil.iter_modules(subjects.__path__)]
SCENES = {f"{pair.name}-{one.name}": one for module in MODULES for pair in module.PAIRS for one in pair.scenes}
SEEDS = [0, 1, *(pytest.param(seed, marks=pytest.mark.extended) for seed in range(2, 12))]


@pytest.fixture
def start(tmp_path):
    with ExitStack() as stack:

        def started(*workloads, cpu=4000, kind=Stage):
            return stack.enter_context(closing(kind(workloads, cpu, tmp_path))).start()

        yield started


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("name", SCENES)
def test_a_scene_has_its_right_answer(start, name, seed):
    assert SCENES[name].play(start, Draw(seed)) == SCENES[name].answer
