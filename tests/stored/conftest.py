"""Fixtures: a fresh copy of what a release has stored."""

import json
import tarfile
import time
from contextlib import ExitStack, closing
from functools import cache
from importlib import import_module
from pathlib import Path
from urllib.parse import unquote

import pytest
from typer.testing import CliRunner

from broker.frames import matches
from components.cli.main import app
from components.config.settings import load_settings
from schemas.codec import unpack
from tests.fixtures.driver import Clock, Driver
from tests.stored import story

ARCHIVES = {one.name.removesuffix(".tar.xz"): one for one in Path(__file__).with_name("releases").glob("*.tar.xz")}
AWAY_S = 5
"""The time between the end of a recording and the start of this code."""


def numbers(version):
    return [int(part) for part in version.split(".")]


def since(version):
    """Marks a test that needs what releases store from this version on."""
    wanted = sorted((name for name in ARCHIVES if numbers(name) >= numbers(version)), key=numbers)
    return pytest.mark.parametrize("stored", wanted, indirect=True)


@cache
def files_in(archive):
    with tarfile.open(archive) as packed:
        return {member.name: packed.extractfile(member).read() for member in packed}


class Stored:
    """The files of a release in `folder`. `answers` has what that release itself read from them."""

    def __init__(self, archive, folder, stack):
        self.folder, self._stack = folder, stack
        self.version = archive.name.removesuffix(".tar.xz")
        for name, content in files_in(archive).items():
            (folder / name).parent.mkdir(exist_ok=True)
            (folder / name).write_bytes(content)
        self.answers = json.loads((folder / "answers.json").read_bytes())
        self.retained = {unquote(one.name): one.read_bytes() for one in sorted((folder / "retained").iterdir())}
        self.file = story.write_configuration(folder / "piriscale.toml", story.sections(folder))

    def bodies(self, prefix):
        """The retained messages below a topic, by workload."""
        found = (unpack(payload)[0] for topic, payload in self.retained.items() if topic.startswith(prefix))
        return {one["workload_id"]: one for one in found}

    def start(self, package, hearing=()):
        """Start a component on these files. It gets the retained messages whose topics begin with `hearing`."""
        driver = self._stack.enter_context(closing(Driver(Clock(epoch_s=self.answers["ended_s"] + AWAY_S))))
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(time, "monotonic", driver.clock)
            patch.setattr(time, "time_ns", lambda: driver.clock.epoch_ms() * 1_000_000)
            driver.start(import_module(f"components.{package}").build(load_settings(self.file), print))
        filters = [one.filter for one in driver.component.subscriptions()]
        for topic, payload in self.retained.items():
            if topic.startswith(hearing) and any(matches(one, topic) for one in filters):
                driver.deliver_bytes(topic, payload, retained=True)
        return driver

    def migrate(self):
        """Let each component open its files, and close them again."""
        for package in ("resource_manager", "action_controller", "policy_manager", "history.recording.recorder"):
            self.start(package).close()

    def ask(self, *words):
        done = CliRunner().invoke(app, [*words, "--json", "-c", str(self.file), "--data", str(self.folder)])
        assert done.exit_code == 0, done.output
        return json.loads(done.stdout)


@pytest.fixture
def stored(request, tmp_path):
    with ExitStack() as stack:
        yield Stored(ARCHIVES[request.param], tmp_path, stack)
    assert list(tmp_path.glob("*set-aside*")) == []
