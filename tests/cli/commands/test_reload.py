"""`reload` signals the processes that run with its configuration, and no other: a SIGHUP ends most programs."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.cli.system import Configuration


@pytest.mark.parametrize(
    ("command", "meant"),
    [
        ("{python} piriscale up -c own.toml", True),
        ("{python} -sP piriscale -c own.toml run node_agent", True),
        ("{python} piriscale up --config=own.toml", True),
        ("{python} piriscale up -cown.toml", True),
        ("{python} piriscale up -c other.toml", False),
        ("{python} piriscale scale run -c own.toml", False),
        ("{python} piriscale up -c", False),
        ("sh piriscale up -c own.toml", False),
    ],
)
def test_who_is_told(tmp_path: Path, command: str, meant: bool) -> None:
    waits = "echo; read x" if command.startswith("sh") else "print(flush=True); input()"
    (tmp_path / "piriscale").write_text(waits, encoding="utf-8")
    (tmp_path / "own.toml").touch()
    words = command.format(python=sys.executable).split()
    with subprocess.Popen(words, cwd=tmp_path, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout is not None
            process.stdout.readline()
            result = Configuration(tmp_path / "own.toml", 1).cli("reload")
            if meant:
                assert result.exit_code == 0
                assert process.wait(30) != 0
            else:
                assert result.exit_code == 1
                assert "no component" in result.stderr
        finally:
            process.kill()
