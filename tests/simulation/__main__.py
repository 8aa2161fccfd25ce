"""Run seeds: `python -m tests.simulation --seed N -v` replays one, `--seeds 20000 --jobs 2` looks for trouble."""

import argparse
import os
import sys

from tests.simulation import command


def main() -> int:
    """Run, report, and return 1 when something is not as it must be."""
    options = _parse()
    return command.replay(options) if options.seed else command.many(options)


def _parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.simulation", description=__doc__)
    parser.add_argument("--seed", type=int, nargs="+", help="replay these seeds, up to one that fails")
    parser.add_argument("--seeds", type=int, default=2000, help="run so many seeds")
    parser.add_argument("--first", type=int, default=1, help="the first of them")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1)
    parser.add_argument("--keep-going", action="store_true", help="do not stop at the first violation")
    parser.add_argument("--lines", type=int, default=60, help="how much history to show of a failure")
    parser.add_argument("-v", "--verbose", action="store_true", help="show the whole history")
    return parser.parse_args()


if __name__ == "__main__":
    if os.environ.get("PYTHONHASHSEED") != "0":  # the order of sets is part of a history
        os.environ["PYTHONHASHSEED"] = "0"
        os.execv(sys.executable, [sys.executable, "-m", "tests.simulation", *sys.argv[1:]])  # noqa: S606 - ourselves
    sys.exit(main())
