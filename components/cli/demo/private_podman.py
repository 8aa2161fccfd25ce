"""A private Podman for the demo, with its own storage and socket. The machine's Podman is not touched.

It needs root. It also works on small and nested machines: without a registry, without CAP_SYS_RESOURCE, and on
hybrids of cgroup v1 and v2, where crun cannot create containers but runc can.
"""

import os
import shutil
import subprocess
import tarfile
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, Self

import psutil

from components.cli.bus.private_socket import Access, access_to
from components.cli.errors import CliError

IMAGE: Final = "localhost/piriscale-busybox:1"
COMMAND_TIMEOUT_S: Final = 60.0
REMOVE_RETRY_S: Final = 10.0
END_WITHIN_S: Final = 15.0
STRAGGLERS_TIMEOUT_S: Final = 10.0
_SBIN: Final = "/usr/local/sbin:/usr/sbin:/sbin"
_PROGRAMS: Final = ("podman", "conmon", "runc", "crun")

_CONFIGURATION: Final = """\
[containers]
default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]
[engine]
{runtime}cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
"""


class PrivatePodmanError(CliError):
    """Podman cannot be used here. The text says what to do."""


def missing() -> str | None:
    """Say what this machine lacks to run a private Podman, or return None if it lacks nothing."""
    if os.geteuid() != 0:
        return "root, since a private Podman creates containers with limits"
    if _which("podman") is None:
        return "podman (apt-get install podman runc)"
    if _which("runc") is None and _which("crun") is None:
        return "an OCI runtime (apt-get install runc)"
    if _static_busybox() is None:
        return "a static busybox (apt-get install busybox-static)"
    return None


class PrivatePodman:
    """A Podman with a running service and an image. At its end, its containers and files are removed."""

    def __init__(self, directory: Path) -> None:
        """`directory` is created if needed, and removed at the end. Its path must be short: it holds a socket."""
        self.directory = directory
        self.socket = directory / "api.sock"
        self.url = f"unix://{self.socket}"
        self._service: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> Self:
        """Lay out storage, start the service, import the image. Raises PrivatePodmanError."""
        lack = missing()
        if lack is not None:
            raise PrivatePodmanError(f"needs {lack}")
        try:
            self._lay_out()
            self.start_service()
            self._import_image()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        """Remove everything."""
        self.close()

    def _lay_out(self) -> None:
        for name in ("root", "runroot", "tmp"):
            (self.directory / name).mkdir(parents=True, exist_ok=True)
        runtime = 'runtime = "runc"\n' if _which("runc") else ""
        (self.directory / "containers.conf").write_text(_CONFIGURATION.format(runtime=runtime), encoding="utf-8")

    def _environment(self) -> dict[str, str]:
        return {
            **os.environ,
            "PATH": f"{os.environ.get('PATH', '/usr/bin:/bin')}:{_SBIN}",
            "CONTAINERS_CONF": str(self.directory / "containers.conf"),
            "PODMAN_IGNORE_CGROUPSV1_WARNING": "1",
        }

    def _command(self, *arguments: str) -> list[str]:
        place = ["--root", str(self.directory / "root"), "--runroot", str(self.directory / "runroot")]
        return ["podman", *place, "--tmpdir", str(self.directory / "tmp"), "--storage-driver", "vfs", *arguments]

    def command(self, *arguments: str, timeout_s: float = COMMAND_TIMEOUT_S) -> str:
        """Run podman with these arguments and return its output. Raises PrivatePodmanError with its error text."""
        try:
            done = subprocess.run(
                self._command(*arguments),
                env=self._environment(),
                cwd=self.directory,  # conmon leaves a file there for each OOM kill
                stdin=subprocess.DEVNULL,
                capture_output=True,
                timeout=timeout_s,
                check=False,
            )
        except (OSError, subprocess.TimeoutExpired) as error:
            raise PrivatePodmanError(f"podman {' '.join(arguments)}: {error}") from error
        if done.returncode != 0:
            complaint = done.stderr.decode(errors="replace").strip()
            raise PrivatePodmanError(f"podman {' '.join(arguments)}: {complaint}")
        return done.stdout.decode().strip()

    def spawn(self, *arguments: str, stdout: int) -> subprocess.Popen[bytes]:
        """Start podman with these arguments. All its output goes to `stdout`. The caller ends it."""
        return subprocess.Popen(
            self._command(*arguments),
            env=self._environment(),
            cwd=self.directory,
            stdin=subprocess.DEVNULL,
            stdout=stdout,
            stderr=subprocess.STDOUT,
        )

    def start_service(self) -> None:
        """Start the REST service, and wait until it listens. Raises PrivatePodmanError."""
        self.socket.unlink(missing_ok=True)
        with (self.directory / "service.log").open("ab") as log:
            self._service = self.spawn("system", "service", "--time", "0", self.url, stdout=log.fileno())
        give_up = time.monotonic() + COMMAND_TIMEOUT_S
        while access_to(self.socket) is not Access.GRANTED:  # the socket exists before Podman listens on it
            if self._service.poll() is not None or time.monotonic() > give_up:
                raise PrivatePodmanError(f"podman system service did not start: {self.service_log()[-2000:]}")
            time.sleep(0.02)

    def service_log(self) -> str:
        """Return the error output of the service, and of the OCI runtimes that it ran."""
        return (self.directory / "service.log").read_text(encoding="utf-8", errors="replace")

    def stop_service(self) -> None:
        """End the REST service. The containers go on running."""
        service = self._service
        self._service = None
        if service is not None:
            end(service)

    def _import_image(self) -> None:
        busybox = _static_busybox()
        assert busybox is not None  # noqa: S101 - for the type checker: missing() has looked
        archive = self.directory / "image.tar"
        with tarfile.open(archive, "w") as tar:
            tar.add(busybox, "bin/busybox")
        self.command("import", "--quiet", str(archive), IMAGE)
        archive.unlink()

    def run(
        self,
        name: str,
        *command: str,
        cpus: float | None = None,
        memory_mib: int | None = None,
        options: Sequence[str] = (),
    ) -> str:
        """Start a container without network, and return its full id. busybox runs `command`, or sleeps."""
        arguments = ["run", "--detach", "--name", name, *options]
        if not any(option.startswith(("--network", "--pod")) for option in options):
            arguments += ["--network", "none"]
        if cpus is not None:
            arguments += ["--cpus", str(cpus)]
        if memory_mib is not None:
            arguments += ["--memory", f"{memory_mib}m"]
        return self.command(*arguments, IMAGE, "/bin/busybox", *(command or ("sleep", "1000000")))

    def close(self) -> None:
        """Remove containers, end the service, unmount and delete everything. May be called twice."""
        if not self.directory.exists():
            return
        try:
            if (self.directory / "containers.conf").exists():
                self.command("pod", "rm", "--all", "--force", "--time", "0")
                self.remove_containers()
        finally:
            self.stop_service()
            self._await_stragglers()
            mounts = (part.mountpoint for part in psutil.disk_partitions(all=True))
            for mounted in sorted(
                (path for path in mounts if path.startswith(f"{self.directory}/")), reverse=True
            ):
                subprocess.run(["umount", "--lazy", mounted], check=False, capture_output=True)
            shutil.rmtree(self.directory, ignore_errors=True)

    def remove_containers(self) -> None:
        """Remove all containers, with retries: Podman refuses one that is just ending or restarting."""
        give_up = time.monotonic() + REMOVE_RETRY_S
        while time.monotonic() < give_up:
            with suppress(PrivatePodmanError):
                self.command("rm", "--all", "--force", "--time", "0")
                return
            time.sleep(0.1)
        self.command("rm", "--all", "--force", "--time", "0")

    def _await_stragglers(self) -> None:
        """Wait for the background cleanup of ended containers: it would create the directory again."""
        give_up = time.monotonic() + STRAGGLERS_TIMEOUT_S
        while (left := processes_in(self.directory)) and time.monotonic() < give_up:
            time.sleep(0.05)
        for process in left:
            with suppress(psutil.NoSuchProcess):
                process.kill()


def end(process: subprocess.Popen[bytes]) -> None:
    """Ask a child process to end, and kill it if it does not."""
    process.terminate()
    try:
        process.wait(END_WITHIN_S)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait(END_WITHIN_S)


def _which(program: str) -> str | None:
    return shutil.which(program, path=f"{os.environ.get('PATH', '/usr/bin:/bin')}:{_SBIN}")


def _static_busybox() -> Path | None:
    for candidate in (_which("busybox"), "/bin/busybox", "/usr/bin/busybox"):
        if candidate is not None and Path(candidate).exists() and _is_static(Path(candidate)):
            return Path(candidate).resolve()
    return None


def _is_static(path: Path) -> bool:
    """Return whether an ELF file names no dynamic loader near its beginning, and so runs without one."""
    with path.open("rb") as file:
        head = file.read(4096)
    return head.startswith(b"\x7fELF") and b"/ld-" not in head


def processes_in(directory: Path) -> list[psutil.Process]:
    """Return Podman's own processes that work on a storage in this directory."""
    return [
        process
        for process in psutil.process_iter(["name", "cmdline"])
        if process.info["name"] in _PROGRAMS
        and any(argument.startswith(str(directory)) for argument in process.info["cmdline"] or ())
    ]
