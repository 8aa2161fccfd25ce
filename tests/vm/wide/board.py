"""The emulated board with eight processors.

They all share the board's clock, which counts instructions. A thread that computes through `burn.c` executes
none: its processor halts, and the clock jumps to the next timer. So eight busy processors need only one of the
host's, and a slow host does not make a service late.
"""

import subprocess
from pathlib import Path

from tests.vm.board import SCENE_TIMEOUT_S, Board
from tests.vm.columns import CHECKOUT, DEBIAN_13
from tests.vm.guest.board.system import OURS
from tests.vm.machine import build_image
from tests.vm.wide.figures import Run
from tests.vm.wide.scenes import CPUS, Play

KERNEL_ARGUMENTS = "skew_tick=1 nowatchdog no_timer_check"
"""The processors take turns in one thread of the emulator. With skewed ticks, they do not all want it at once.

On some hosts, the kernel panics at boot if it checks its timer.
"""


def build_programs():
    """The module and the loads; takes some minutes the first time."""
    command = [Path(__file__).with_name("build.sh"), build_image(DEBIAN_13.suite)]
    built = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=1800)
    return list(Path(built.stdout.strip()).iterdir())


class WideBoard(Board):
    def __init__(self, scratch, boots_with="", *, psi=True, real_time=False, cgroupfs=False):
        """`real_time` boots Debian's kernel with PREEMPT_RT. `cgroupfs` is Podman's other cgroup manager."""
        arguments = f"{KERNEL_ARGUMENTS} psi={psi:d} {boots_with}".strip()
        files, self._cgroupfs = build_programs(), cgroupfs
        release = next(one.stem.removeprefix("burn-") for one in files if "-rt-" in one.name)
        kernel = [f"linux-image-{release}"] if real_time else []
        super().__init__(scratch, kernel, cpus=CPUS, kernel_arguments=arguments, files=files)

    def set_up(self):
        self.check("sh", "-c", f"insmod {CHECKOUT}/burn-$(uname -r).ko")
        if self._cgroupfs:
            self.check("tee", "/etc/containers/containers.conf", stdin='[engine]\ncgroup_manager = "cgroupfs"\n')
        super().set_up()
        self.check("systemctl", "start", *OURS, timeout_s=SCENE_TIMEOUT_S)  # the target does not wait for them

    def run_of(self, play: Play, why_at_s=None):
        """Play a scene. From the second `why_at_s` on, `piriscale why` runs beside it."""
        return Run(play, self.record("wide.play", **play.for_guest(), why_at_s=why_at_s))
