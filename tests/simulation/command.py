"""What the command does with seeds: replays some, or looks for trouble in many, and notes which rules decided."""

import argparse
import gc
import time
from collections import defaultdict
from collections.abc import Iterable, Iterator
from concurrent.futures import ProcessPoolExecutor, as_completed
from dataclasses import replace
from typing import Final

from tests.simulation.history import line
from tests.simulation.rules import RULES
from tests.simulation.simulation import Result, simulate

_CHUNK: Final = 10
ALL_DECIDE_IN: Final = 2000
"""In so many seeds every rule has to decide something."""

Decided = defaultdict[str, list[int]]
"""By rule: the seeds in which it decided, in order."""


def replay(options: argparse.Namespace) -> int:
    """Replay seeds, up to the first in which an invariant is violated; 1 then."""
    listener = (lambda note: print(line(note))) if options.verbose else None
    for result in run(options.seed):
        if listener is not None:
            simulate(result.seed, listener=listener)
        if result.violation is not None:
            _tell(result, 0 if options.verbose else options.lines, options.without)
            return 1
        print(f"seed {result.seed}: all invariants hold ({result.steps} steps, {result.actions} actions)")
    return 0


def _tell(result: Result, lines: int, without: str | None) -> None:
    for note in result.history[-lines:] if lines else ():
        print(line(note))
    print(f"seed {result.seed}: VIOLATED {result.violation}")
    rule = f" --without {without}" if without else ""
    print(f"replay: .venv/bin/python -m tests.simulation --seed {result.seed}{rule} -v")


def run(seeds: Iterable[int]) -> Iterator[Result]:
    """Simulate seeds one after the other."""
    gc.collect()
    gc.freeze()  # what is there by now will stay
    gc.disable()  # and a simulation is garbage as a whole, when it is over
    for seed in seeds:
        yield simulate(seed)
        gc.collect()


def _chunk(seeds: range) -> list[Result]:
    return [one if one.violation is not None else replace(one, history=()) for one in run(seeds)]


def many(options: argparse.Namespace) -> int:
    """Look for trouble; 1 when an invariant is violated, or a rule never decided."""
    decided, failed = survey(options)
    if decided and not failed:
        rarest_first = sorted(RULES, key=lambda name: len(decided[name]))
        print("decided in so many seeds:", ", ".join(f"{name} {len(decided[name])}" for name in rarest_first))
    return judge(options, decided, failed)


def judge(options: argparse.Namespace, decided: Decided, failed: list[Result]) -> int:
    """Tell what a survey found wrong; 1 if there is any."""
    if failed:
        _tell(min(failed, key=lambda result: result.seed), options.lines, options.without)
        return 1
    idle = [one for one in RULES.values() if not decided[one.name]]
    if options.unwatched or options.seeds < ALL_DECIDE_IN or not idle:
        return 0
    for one in idle:
        print(f"rule {one.name} never decided: no history needs it, or one is missing. Without it {one.says}")
    return 1


def survey(options: argparse.Namespace) -> tuple[Decided, list[Result]]:
    """Run many seeds: where each rule decided, and what violated an invariant."""
    began, steps, done = time.monotonic(), 0, 0
    decided, failed = Decided(list), list[Result]()
    seeds = range(options.first, options.first + options.seeds)
    with ProcessPoolExecutor(options.jobs) as pool:
        parts = [pool.submit(_chunk, seeds[at : at + _CHUNK]) for at in range(0, len(seeds), _CHUNK)]
        for part in as_completed(parts):
            for result in part.result():
                done, steps = done + 1, steps + result.steps
                for name in result.decided if result.violation is None and not options.unwatched else ():
                    decided[name].append(result.seed)
                if result.violation is not None:
                    failed.append(result)
                    print(f"\nseed {result.seed}: VIOLATED {result.violation}")
            rate = done / (time.monotonic() - began)
            print(f"\r{done} of {len(seeds)} seeds, {rate:.1f}/s, {len(failed)} violated", end="", flush=True)
            if failed and not options.keep_going:
                pool.shutdown(cancel_futures=True)
                break
    print(f"\n{done} seeds, {steps} steps in {time.monotonic() - began:.0f} s")
    for among in decided.values():
        among.sort()
    return decided, failed
