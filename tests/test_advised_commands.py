"""A command that piriscale advises can be pasted into a shell, whatever the user's paths and labels contain."""

import os
import shlex

import pytest

from components.cli.advice.compose import override_files
from components.cli.doctor import storage
from components.history.explaining.deployed import give_variable
from components.node_agent.podman.api.rest import start_command
from schemas.messages.node import Deployment
from tests.cli.commands.test_recommend_formats import advice, nodes
from tests.cli.system import Configuration

pytestmark = pytest.mark.parametrize("text", ["my shop", "a;reboot", "$(reboot)", "it's", "a&b*", "plain"])


def words(line):
    """As a shell splits it: an operator that is not quoted is a word of its own."""
    lexer = shlex.shlex(line, posix=True, punctuation_chars=True)
    lexer.whitespace_split = True
    return list(lexer)


def test_recommend_names_a_compose_file(text):
    advised = [advice("web", tool="compose", file=f"/srv/{text}/compose.yaml")]

    heading = next(override_files(advised, nodes(advised), pytest.fail))

    command = heading.splitlines()[-1].removeprefix("#")
    assert words(command)[:4] == ["podman-compose", "-f", f"/srv/{text}/compose.yaml", "-f"]


def test_an_error_says_how_to_start_podman_on_a_socket(text):
    url = f"unix:///run/{text}/podman.sock"

    make_folder, serve = ["mkdir", "-p", f"/run/{text}"], ["podman", "system", "service", "--time", "0", url]
    assert words(start_command(url)) == [*make_folder, "&&", *serve, "&"]


def test_why_gives_an_environment_variable(text):
    remedy = give_variable(Deployment(tool="podman"), "create it with", f"OPTIONS={text}", 64)

    assert words(remedy.paste) == ["--memory=64m", "--env", f"OPTIONS={text}"]


def test_certs_says_what_to_run_next(text, tmp_path):
    (file := tmp_path / "piriscale.toml").touch()

    result = Configuration(file, 1).cli("certs", str(tmp_path / text))

    assert words(result.stdout.splitlines()[-1]) == ["piriscale", "broker-config", str(tmp_path / text)]


def test_doctor_says_how_to_make_a_folder(text, tmp_path, monkeypatch):
    monkeypatch.setattr(
        os, "access", lambda path, mode: mode == os.F_OK and path.exists()
    )  # root may write everywhere

    finding = storage._check(tmp_path / text, 1)

    assert words(finding.remedy.partition("or: ")[2])[4:] == [str(tmp_path / text)]
