"""Records a bundle of this release, in the middle of the story, and what the release reads from it."""

import json
import socket
import subprocess
import tempfile
import zipfile
from contextlib import ExitStack
from pathlib import Path

from components import __version__
from tests.fixtures.broker import running_broker
from tests.fixtures.podman import FaultyPodman
from tests.stored.record import Recording

BUNDLES = Path(__file__).with_name("bundles")
QUESTIONS = {
    "status": ("status",),
    "why": ("why", "late"),
    "history": ("history", "--limit", "1000"),
    "episodes": ("history", "--episodes"),
    "recommend": ("recommend",),
    "fleet": ("recommend", "--fleet"),
}


def play(recording, file):
    recording.create_containers()
    recording.start()
    recording.scale_by_hand()
    recording.miss_thresholds()
    recording.park()
    recording.run_out_of_memory()
    recording.await_advice()
    subprocess.run(recording.command("bundle", file, "--vehicle", "vehicle-7"), check=True)


def record(name):
    file = BUNDLES / f"{name}.zip"
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ps-record-", dir="/tmp")))
        podman = stack.enter_context(FaultyPodman(folder / "podman"))
        recording = Recording(folder, podman, stack.enter_context(running_broker()))
        stack.enter_context(recording.client)
        try:
            play(recording, file)
        finally:
            recording.stop()
        commands = {key: recording.command(*words, "--json", "--data", file) for key, words in QUESTIONS.items()}
        answers = {key: json.loads(subprocess.check_output(one)) for key, one in commands.items()}
    with zipfile.ZipFile(file) as packed:
        content = b"".join(map(packed.read, packed.namelist()))
    if found := [one for one in (socket.gethostname(), str(Path(__file__).parents[2])) if one.encode() in content]:
        file.unlink()
        raise ValueError(f"the bundle names this machine: {found}")
    file.with_suffix(".json").write_text(json.dumps(answers) + "\n")


if __name__ == "__main__":
    record(__version__)
