"""The first release's modules give today's objects, so old and new code can be mixed."""

import importlib
import subprocess
import sys

import pytest

from components.common.component import Component
from components.common.settings import Settings
from schemas.codec import decode, encode
from schemas.moved import MOVED
from schemas.node import StatusReply, StatusRequest
from schemas.topics import TOPICS
from tests.releases.release import OURS


@pytest.mark.parametrize("old", MOVED)
def test_a_name_that_never_existed_is_an_ordinary_error(old):
    with pytest.raises(AttributeError, match=f"{old}.*nonsense"):
        _ = importlib.import_module(old).nonsense


def test_a_forwarded_name_is_the_same_object_also_with_a_star():
    names = {}
    exec("from components.settings import *; from components.component import *", names)  # noqa: S102
    assert (names["Settings"], names["Component"]) == (Settings, Component)
    assert isinstance(Component(), names["Observable"])


def test_every_message_has_an_example_that_can_be_sent():
    examples = importlib.import_module("schemas.examples").EXAMPLES
    assert set(examples) == {topic.message for topic in TOPICS}
    for kind, example in examples.items():
        frame = encode(example)
        assert isinstance(decode(frame.topic, frame.payload), kind)


def test_the_five_requests_have_their_replies():
    replies = importlib.import_module("schemas.asyncapi").REPLIES
    assert (len(replies), replies[StatusRequest]) == (5, StatusReply)


@pytest.mark.parametrize(
    "package",
    [f"components.{name}" for name in ("common", "policy_manager", "resource_manager", "node_agent", "tools.cli")],
)
def test_a_module_that_moved_into_a_subpackage_is_the_same_object_at_its_old_path(package):
    for old, new in importlib.import_module(f"{package}.moved").MOVED_MODULES.items():
        module = importlib.import_module(f"{package}.{old}")
        assert module is importlib.import_module(new)
        assert module.__spec__.name == new
    with pytest.raises(ModuleNotFoundError):
        importlib.import_module(f"{package}.nonsense")


@pytest.mark.parametrize(
    ("package", "names"),
    [
        ("cgroup", "enclosure formats kernel kinds paths pods reading sockets starts units watches weights"),
        ("oom", "causes kills"),
    ],
)
def test_a_package_that_moved_takes_its_modules_along(package, names):
    old, new = f"components.node_agent.podman.{package}", f"components.node_agent.{package}"
    for name in names.split():
        assert importlib.import_module(f"{old}.{name}") is importlib.import_module(f"{new}.{name}")
    with pytest.raises(ModuleNotFoundError):
        importlib.import_module(f"{old}.nonsense")


def test_a_module_that_was_split_still_has_all_its_classes():
    fleet = importlib.import_module("components.policy_manager.fleet")
    names = ["Node", "Workload", "Reported", "Foreign", "Refused"]
    assert [getattr(fleet, name).__name__ for name in names] == names


def test_an_old_path_works_as_the_first_import_of_a_program():
    program = (
        "from components.policy_manager.law import Phase; from components.node_agent.podman import rest; "
        "import components.tools.cli.why; print(Phase.READY, rest.__name__, components.tools.cli.why.why.__name__)"
    )
    printed = subprocess.check_output([sys.executable, "-c", program], env=OURS.environment, text=True)
    assert printed.split() == ["READY", "components.node_agent.podman.api.rest", "why"]
