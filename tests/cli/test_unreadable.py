"""What this user may not look at is not reported as absent, whatever `Path.exists` makes of it."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.fixtures.broker import free_port
from tests.requirements import require

PIRISCALE = Path(sys.executable).with_name("piriscale")
WITHOUT_RIGHTS = ("setpriv", "--bounding-set=-all", "--inh-caps=-all")


@pytest.fixture
def locked(tmp_path):
    require(os.geteuid() == 0, "root, to give a folder to somebody else")
    folder = tmp_path / "locked"
    folder.mkdir(mode=0o700)
    os.chown(folder, 65534, 65534)
    return folder


def run(*arguments):
    return subprocess.run([*WITHOUT_RIGHTS, PIRISCALE, *arguments], capture_output=True, text=True, check=False)


def test_a_history_in_a_locked_folder_is_not_taken_for_an_empty_one(locked, tmp_path):
    config = tmp_path / "piriscale.toml"
    config.write_text(f'[broker]\nport = {free_port()}\n[history]\ndatabase = "{locked}/history.sqlite3"\n')
    told = run("--config", config, "history")
    assert told.returncode == 1
    assert "Permission denied" in told.stderr


def test_a_configuration_in_a_locked_folder_is_not_replaced_by_the_defaults(locked, tmp_path):
    told = run("--config", locked / "piriscale.toml", "broker-config", tmp_path / "certificates")
    assert told.returncode == 2
    assert "Permission denied" in told.stderr
