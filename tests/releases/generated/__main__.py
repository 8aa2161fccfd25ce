"""Prints the setup of one seed, and what each of the last two releases and this code make of it."""

import json
import sys
import tempfile
from pathlib import Path

from tests.releases.generated.setups import draw, played
from tests.releases.release import OURS, VERSIONS, install

setup = draw(int(sys.argv[1]))
print(json.dumps(setup, indent=1))
with tempfile.TemporaryDirectory() as folder:
    for release in (*(install(commit, Path(folder, commit)) for commit in list(VERSIONS)[-2:]), OURS):
        for number, phase in enumerate(played(release, [setup], whole=True).get(setup["seed"], ())):
            for name, seen in phase.items():
                print(VERSIONS.get(release.name, "ours"), f"phase {number}", name or "the node", seen)
