"""The table of all rules: where each decides, and the first seed in which an invariant notices that it is gone.

Where a rule decided nothing, the history is the same without it. So all seeds are run with all rules first, and
each rule is looked for only where it decided.
"""

import argparse
import multiprocessing
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from tests.simulation.command import judge, run, survey
from tests.simulation.rules import RULES
from tests.simulation.rules.rule import Rule
from tests.simulation.rules.weave import leave_out

README: Final = Path(__file__).with_name("README.md")
HEAD: Final = "| without the rule | decides in seeds | noticed by seed | by |\n|---|---|---|---|\n"


@dataclass(frozen=True)
class Found:
    """What noticed the absence of a rule."""

    rule: Rule
    decided: int
    """So many seeds have another history without it."""
    looked: int
    """In so many of them it was looked for."""
    seed: int | None
    """The first that noticed; None: none did."""
    by: str

    def __str__(self) -> str:
        missed = f"nothing in {self.looked} of them" if self.looked else "it never decided"
        by = self.by or missed
        return f"| `{self.rule.name}`: {self.rule.says} | {self.decided} | {self.seed or '–'} | {by} |"


def table(options: argparse.Namespace) -> int:
    """Print the table, and keep it if it is of all rules; 1 when nothing noticed a rule."""
    decided, failed = survey(options)
    if judge(options, decided, failed) and not options.keep_going:
        return 1
    asked = [(name, decided[name]) for name in options.mutations or RULES]
    found = []
    with multiprocessing.get_context("fork").Pool(options.jobs, maxtasksperchild=1) as pool:
        for one in pool.imap_unordered(partial(_hunt, options.most), asked):
            found.append(one)
            print(one, flush=True)
    found.sort(key=lambda one: (one.seed is None, one.seed, one.rule.name))
    if not options.mutations:
        text = README.read_text(encoding="utf-8")
        rows = "".join(f"{one}\n" for one in found)
        README.write_text(text[: text.index(HEAD)] + HEAD + rows, encoding="utf-8")
    missed = [one.rule.name for one in found if one.seed is None]
    print(f"{len(found)} rules, {sum(one.seed is not None for one in found)} noticed; missed: {missed or 'none'}")
    return 1 if missed or failed else 0


def _hunt(most: int | None, asked: tuple[str, list[int]]) -> Found:
    """Look for the first seed that notices; in a process of its own, which then does without the rule."""
    name, seeds = asked
    leave_out(RULES[name])
    looked = len(seeds[:most])
    try:
        for result in run(seeds[:most]):
            if result.violation is not None:
                by = result.violation.removeprefix("invariant ").partition(":")[0]
                return Found(RULES[name], len(seeds), looked, result.seed, by)
    except BaseException as error:  # a pool waits for ever for who ends with another than an Exception
        raise RuntimeError(f"without {name}: {error!r}") from error
    return Found(RULES[name], len(seeds), looked, None, "")
