"""A release from git's history, or this tree, as something that can be run."""

import io
import json
import os
import subprocess
import sys
import tarfile
from dataclasses import dataclass
from pathlib import Path

from tests.requirements import require

ROOT = Path(__file__).parents[2]
FIRST, SECOND, THIRD, FOURTH, FIFTH, SIXTH = "5c7cd41", "03a27da", "d1b184d", "52b0390d", "5bcce37d", "4d604b67"
SEVENTH, EIGHTH, NINTH, TENTH, ELEVENTH = "0a317d3b", "6a3f7b0a", "3ab79a8f", "e4f30557", "62fed83d"
VERSIONS = {
    FIRST: "0.1.0",
    SECOND: "0.1.0",
    THIRD: "0.2.0",
    FOURTH: "0.3.0",
    FIFTH: "0.4.0",
    SIXTH: "0.5.0",
    SEVENTH: "0.6.0",
    EIGHTH: "0.7.0",
    NINTH: "0.8.0",
    TENTH: "0.9.0",
    ELEVENTH: "0.10.0",
}
NAMES = ("first", "second", "third", "fourth", "fifth", "sixth", "seventh", "eighth", "ninth", "tenth", "eleventh")
"""The names of their fixtures."""
FIXTURES = ("tests/fixtures/instant.py", "tests/fixtures/simulated.py")
"""With these, a release's watcher runs on simulated containers."""


@dataclass
class Release:
    """Its packages in `folder` come before the installed ones. It shares only the libraries with this tree."""

    name: str
    folder: Path

    @property
    def entry(self):
        """The module of its command line."""
        return "components.cli.main" if self.name == FIRST else "components.tools.cli.main"

    @property
    def environment(self):
        return {**os.environ, "PYTHONPATH": str(self.folder), "NO_COLOR": "1", "PYTHONDONTWRITEBYTECODE": ""}

    def command(self, *words):
        return [sys.executable, "-P", "-c", f"from {self.entry} import main; main()", *map(str, words)]

    def run(self, *words):
        return subprocess.run(
            self.command(*words), env=self.environment, capture_output=True, text=True, timeout=300, check=False
        )

    def probe(self, question, argument=None, timeout_s=300):
        """Ask `probe.py`, which runs with this release's code."""
        command = [sys.executable, "-P", str(Path(__file__).with_name("probe.py")), question]
        given = json.dumps([str(self.folder), self.entry, argument])
        environment = self.environment | {"PYTHONHASHSEED": "0"}  # so that each run takes the same course
        done = subprocess.run(
            command, env=environment, input=given, capture_output=True, text=True, timeout=timeout_s, check=False
        )
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)


OURS = Release("ours", ROOT)


def has_watcher(name):
    return name not in (FIRST, SECOND, THIRD, FOURTH, FIFTH, SIXTH)


def install(commit, folder):
    """Unpack what the release's wheel holds, with the metadata by which it tells its version."""
    archive = ["git", "-C", str(ROOT), "archive", commit, "schemas", "broker", "components"]
    archive += FIXTURES if has_watcher(commit) else ()
    try:
        packed = subprocess.run(archive, capture_output=True, check=False).stdout
    except FileNotFoundError:
        packed = b""
    require(bool(packed), f"git, and a history that has the release {commit} (git fetch --unshallow)")
    with tarfile.open(fileobj=io.BytesIO(packed)) as files:
        for member in filter(tarfile.TarInfo.isfile, files):
            (folder / member.name).parent.mkdir(parents=True, exist_ok=True)
            (folder / member.name).write_bytes(files.extractfile(member).read())
    version = VERSIONS[commit]
    metadata = folder / f"piriscale-{version}.dist-info"
    metadata.mkdir()
    (metadata / "METADATA").write_text(f"Metadata-Version: 2.1\nName: piriscale\nVersion: {version}\n")
    return Release(commit, folder)
