"""Our import names are common words. Files of those names must not lead to a traceback."""

import os
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from tests.fixtures.broker import has_mosquitto
from tests.requirements import require

ROOT = Path(__file__).parents[2]
PACKAGES = ("components", "schemas", "broker")


def console_script(*words, path=(), **how):
    """Run what pip makes of pyproject.toml's script."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    module, function = project["project"]["scripts"]["piriscale"].split(":")
    installed = project["tool"]["hatch"]["build"]["targets"]["wheel"]["force-include"]
    (source,) = (ROOT / source for source, target in installed.items() if target == f"{module}.py")
    program = f"import runpy; runpy.run_path({str(source)!r})[{function!r}]()"
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(map(str, (*path, ROOT)))}
    command = [sys.executable, "-P", "-c", program, *words]
    return subprocess.run(command, env=environment, capture_output=True, text=True, check=False, **how)


@pytest.mark.parametrize("name", PACKAGES)
@pytest.mark.parametrize("file", ["{}.py", "{}/__init__.py"])
def test_a_foreign_package_is_named_in_one_line_and_not_run(tmp_path, name, file):
    foreign = tmp_path / file.format(name)
    foreign.parent.mkdir(exist_ok=True)
    foreign.write_text("raise SystemExit('the foreign one ran')")
    done = console_script("status", path=[tmp_path])
    (line,) = done.stderr.splitlines()
    assert done.returncode == 1
    assert line.startswith(f"piriscale: {foreign} hides")
    assert "pipx" in line


def test_no_child_of_the_demo_imports_from_the_current_folder(tmp_path, real_processes):
    require(has_mosquitto(), "mosquitto (apt-get install mosquitto)")
    for name in PACKAGES:
        (tmp_path / f"{name}.py").write_text("raise SystemExit('the foreign one ran')")
    done = console_script("demo", "--simulated", cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
