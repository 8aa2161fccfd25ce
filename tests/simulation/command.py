"""What the command does with seeds: replays some, or looks for trouble in many."""

import argparse
import gc
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ProcessPoolExecutor, as_completed
from dataclasses import replace
from typing import Final

from tests.simulation.history import line
from tests.simulation.simulation import Result, simulate

_CHUNK: Final = 10


def replay(options: argparse.Namespace) -> int:
    """Replay seeds, up to the first in which an invariant is violated; 1 then."""
    listener = (lambda note: print(line(note))) if options.verbose else None
    for result in run(options.seed):
        if listener is not None:
            simulate(result.seed, listener=listener)
        if result.violation is not None:
            _tell(result, 0 if options.verbose else options.lines)
            return 1
        print(f"seed {result.seed}: all invariants hold ({result.steps} steps, {result.actions} actions)")
    return 0


def _tell(result: Result, lines: int) -> None:
    for note in result.history[-lines:] if lines else ():
        print(line(note))
    print(f"seed {result.seed}: VIOLATED {result.violation}")
    print(f"replay: .venv/bin/python -m tests.simulation --seed {result.seed} -v")


def run(seeds: Iterable[int], play: Callable[[int], Result] = simulate) -> Iterator[Result]:
    """Simulate seeds one after the other."""
    gc.collect()
    gc.freeze()  # what is there by now will stay
    gc.disable()  # and a simulation is garbage as a whole, when it is over
    for seed in seeds:
        yield play(seed)
        gc.collect()


def _chunk(seeds: range) -> list[Result]:
    results = run(seeds, _simulate_or_blame)
    return [one if one.violation is not None else replace(one, history=()) for one in results]


def _simulate_or_blame(seed: int) -> Result:
    """An exception fails its own seed, so that it is named and the others still run. A replay raises it."""
    try:
        return simulate(seed)
    except Exception as error:  # noqa: BLE001 - it is reported
        return Result(seed, f"by an exception: {error!r}", (), 0, 0)


def many(options: argparse.Namespace) -> int:
    """Look for trouble; 1 when an invariant is violated."""
    began, steps, done = time.monotonic(), 0, 0
    failed = list[Result]()
    seeds = range(options.first, options.first + options.seeds)
    with ProcessPoolExecutor(options.jobs) as pool:
        parts = [pool.submit(_chunk, seeds[at : at + _CHUNK]) for at in range(0, len(seeds), _CHUNK)]
        for part in as_completed(parts):
            for result in part.result():
                done, steps = done + 1, steps + result.steps
                if result.violation is not None:
                    failed.append(result)
                    print(f"\nseed {result.seed}: VIOLATED {result.violation}")
            rate = done / (time.monotonic() - began)
            print(f"\r{done} of {len(seeds)} seeds, {rate:.1f}/s, {len(failed)} violated", end="", flush=True)
            if failed and not options.keep_going:
                pool.shutdown(cancel_futures=True)
                break
    print(f"\n{done} seeds, {steps} steps in {time.monotonic() - began:.0f} s")
    if failed:
        _tell(min(failed, key=lambda result: result.seed), options.lines)
        print("violated:", *sorted(result.seed for result in failed))
    return 1 if failed else 0
