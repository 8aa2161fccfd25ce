"""Prints the answers for one pair: `PAIR [SEED ...]`. With `--ours` at the end, the releases are left out."""

import sys
import tempfile
from pathlib import Path

from tests.releases.release import OURS, VERSIONS, install
from tests.releases.twins.table import PAIRS, answers

name, *words = sys.argv[1:]
commits = [] if "--ours" in words else list(VERSIONS)[-2:]
seeds = [int(word) for word in words if word != "--ours"] or [0]
with tempfile.TemporaryDirectory() as folder:
    for release in (*(install(commit, Path(folder, commit)) for commit in commits), OURS):
        found = answers(release, PAIRS[name].scenes, seeds)
        for scene in PAIRS[name].scenes:
            for seed, answer in zip(seeds, found[scene.name], strict=True):
                grade = "right" if answer == scene.answer else "WRONG"
                print(VERSIONS.get(release.name, "ours"), scene.name, f"seed {seed}", grade, answer)
