"""The bytes that recommendations write to the disk in a day: `python -m tests.sizing.written [WORKLOADS]`.

Every workload runs all day, in three modes, and its use is spread over two orders of magnitude.
"""

import random
import sys
import tempfile
from pathlib import Path

from components.policy_manager.sizing import Sizing
from schemas.limits import Amount
from schemas.metrics import ContainerMetrics, ContainerUse
from tests.fixtures.driver import Clock

EVERY_S = 30


def written():
    """The bytes that this process has given to the kernel so far."""
    return int(dict(line.split(": ") for line in Path("/proc/self/io").read_text().splitlines())["wchar"])


def main(workloads="20"):
    clock, chance = Clock(), random.Random(0)
    with tempfile.TemporaryDirectory() as folder:
        before, sizing = written(), Sizing(Path(folder) / "sizing.sqlite3")
        for number in range(86_400 // EVERY_S):
            clock.sleep(EVERY_S)
            uses = [
                ContainerUse(
                    workload_id=f"app-{one}", usage=Amount(cpu=round(10 ** chance.uniform(1, 3)), memory=99)
                )
                for one in range(int(workloads))
            ]
            sizing.sample(
                ContainerMetrics(node="hpc-1", containers=uses), f"mode-{number // 100 % 3}", clock.now()
            )
            sizing.tick(clock.now())
        sizing.close()
        size = (Path(folder) / "sizing.sqlite3").stat().st_size
        print(
            f"{workloads} workloads: {(written() - before) / 1e6:.1f} MB a day, in a file of {size / 1e3:.0f} kB"
        )


if __name__ == "__main__":
    main(*sys.argv[1:])
