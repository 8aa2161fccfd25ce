"""The Debian package: what it holds and asks for, what lintian says. In `tests/vm` it is installed and run."""

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.requirements import require

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]

ROOT = Path(__file__).parents[2]


@pytest.fixture(scope="module")
def package(tmp_path_factory: pytest.TempPathFactory) -> Path:
    require(shutil.which("dpkg-deb") is not None, "dpkg-deb, of a Debian")
    into = tmp_path_factory.mktemp("deb")
    made = subprocess.run([ROOT / "compose" / "deb", into], check=True, stdout=subprocess.PIPE, text=True)
    return Path(made.stdout.strip())


def test_it_holds_command_units_user_configuration_and_broker_files(package: Path) -> None:
    told = subprocess.run(["dpkg-deb", "--contents", package], check=True, stdout=subprocess.PIPE, text=True)
    paths = {line.split()[5].removeprefix(".") for line in told.stdout.splitlines()}
    wanted = {
        *(
            "/usr/bin/piriscale",
            "/usr/lib/piriscale/components/tools/cli/main.py",
            "/usr/share/piriscale/piriscale.toml",
        ),
        *(f"/usr/lib/systemd/system/piriscale{name}" for name in ("@.service", "-agent.service", ".target")),
        *("/usr/lib/sysusers.d/piriscale.conf", "/usr/share/piriscale/mosquitto/locked.conf"),
        "/usr/lib/systemd/system/piriscale@metrics-adapter.service.d/metrics.conf",
        "/usr/share/doc/piriscale/reference.md",
        "/usr/share/man/man1/piriscale.1.gz",
    }
    assert wanted <= paths
    assert "/etc/piriscale/piriscale.toml" not in paths, "a first installation writes it, and no upgrade may"
    assert not [path for path in paths if "__pycache__" in path or path.startswith("/usr/lib/python3")]


def test_lintian_finds_no_error(package: Path) -> None:
    require(shutil.which("lintian") is not None, "lintian (apt-get install lintian)")
    told = subprocess.run(["lintian", "--allow-root", package], stdout=subprocess.PIPE, text=True, check=False)
    assert [line for line in told.stdout.splitlines() if line.startswith("E:")] == [], told.stdout
