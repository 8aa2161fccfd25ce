"""An emulated board with one processor and 2 GiB, on which the Debian package runs with its default settings.

The guest's clock counts one instruction as a nanosecond, whatever the speed of the host. So the default time-outs
hold, and programs grow at realistic rates. Only the waits for the disk are not to scale.
"""

import contextlib
import json
import os
import signal
import subprocess

from tests.vm import checkout
from tests.vm.columns import DEBIAN_13, PYTHON
from tests.vm.machine import BOOT_TIMEOUT_S, HERE, Machine, build_image
from tests.vm.reader import blocks, do

SCENE_TIMEOUT_S = 600


class CountingMachine(Machine):
    """Its clock counts instructions, so a slow host makes no time-out expire."""

    def _command_line(self):
        return [*super()._command_line(), "-icount", "shift=0,sleep=off", "-rtc", "clock=vm"]


class Board(CountingMachine):
    """It stands still between commands, because an idle guest would let hours pass on its clock."""

    slowness = 10

    def __init__(self, scratch, programs=(), *, cpus=1, kernel_arguments="", files=(), package=None):
        """`programs` are further Debian packages. The guest finds our package and `files` in its checkout.

        With a `package`, that is installed instead of the one of this checkout.
        """
        own_package = checkout.package(scratch)
        build = [HERE / "build_board.sh", build_image(DEBIAN_13.suite), package or own_package, scratch / "image"]
        environment = os.environ | {"PROGRAMS": " ".join(programs)}
        subprocess.run(build, check=True, stdout=subprocess.DEVNULL, timeout=1200, env=environment)
        disk = checkout.disk(scratch, [own_package, *files])
        arguments = f"{DEBIAN_13.kernel_arguments} {kernel_arguments}"
        super().__init__(scratch / "image", disk, scratch, arguments, reboots=True, cpus=cpus)

    def _receive(self, timeout_s):
        self._process.send_signal(signal.SIGCONT)
        try:
            return super()._receive(timeout_s)
        finally:
            self._process.send_signal(signal.SIGSTOP)

    def set_up(self):
        """Start piriscale with the commands of the manual."""
        _build, _install, *start = blocks("components/docs/deployment.md", "On Debian 12 or 13")[0].splitlines()
        self.import_image()
        do(self, "\n".join(start))

    def import_image(self):
        """Make the image `localhost/busybox`."""
        do(self, "tar -C / -c ./bin/busybox | podman import - localhost/busybox")

    def cut_power(self):
        """Reset the processor, so that whatever was not yet on the disk is lost."""
        self.check("sh", "-c", "(sleep 0.5; echo b >/proc/sysrq-trigger) >/dev/null 2>&1 &")
        self._receive(BOOT_TIMEOUT_S)  # its greeting

    def record(self, scene, **options):
        """Run a function of `tests.vm.guest.board`. Returns what it has found, with a `log`."""
        command = (*PYTHON, "-m", "tests.vm.guest.board", scene, json.dumps(options))
        return json.loads(self.check(*command, timeout_s=SCENE_TIMEOUT_S))

    def play(self, scene, **options):
        """The same, and print the figures."""
        found = self.record(scene, **options)
        print(f"\n{scene} {options}:", {key: value for key, value in found.items() if key != "log"})
        return found


@contextlib.contextmanager
def booted(scratch, programs=(), **how):
    with Board(scratch, programs, **how) as board:
        board.set_up()
        yield board
