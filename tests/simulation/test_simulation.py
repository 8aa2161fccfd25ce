"""The system keeps its invariants whatever fails; and a system that would not is found out.

Each run is a process of its own, as people start it, so that a seed means the same history everywhere.
"""

import argparse
import ast
import builtins
import re
import subprocess
import sys

import pytest

from tests.simulation.command import ALL_DECIDE_IN, Decided, judge
from tests.simulation.rules import RULES
from tests.simulation.rules.rule import ROOT, RuleGoneError, path_of, rule, watched, without


def simulation(*arguments: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "tests.simulation", *arguments]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("first", range(1, 51, 10))
def test_fifty_histories_keep_every_invariant(first: int) -> None:
    done = simulation("--first", str(first), "--seeds", "10", "--jobs", "1")

    assert done.returncode == 0, done.stdout + done.stderr
    assert "10 of 10 seeds" in done.stdout


@pytest.mark.slow
@pytest.mark.timeout(7200)
def test_many_histories_keep_every_invariant_and_need_every_rule() -> None:
    done = simulation("--mutations", *RULES, "--seeds", str(ALL_DECIDE_IN), "--jobs", "2")

    assert done.returncode == 0, done.stdout[-20_000:] + done.stderr
    assert f"{len(RULES)} rules, {len(RULES)} noticed" in done.stdout


def test_a_seed_is_one_history() -> None:
    first, again = simulation("--seed", "11", "-v"), simulation("--seed", "11", "-v")

    assert first.stdout.count("\n") > 100, first.stderr
    assert first.stdout == again.stdout


def test_the_absence_of_a_rule_is_noticed_and_its_history_told() -> None:
    done = simulation("--without", "kept-before-said", "--seeds", "20", "--jobs", "1")

    assert done.returncode == 1, done.stdout + done.stderr
    assert "VIOLATED invariant" in done.stdout
    assert "--without kept-before-said -v" in done.stdout, "it says how to see it again"
    assert "resource_manager says " in done.stdout, "and what led to it"


def test_a_rule_that_never_decides_fails_a_long_run(capsys: pytest.CaptureFixture[str]) -> None:
    options = argparse.Namespace(seeds=ALL_DECIDE_IN, unwatched=False)
    decided = Decided(list, {name: [1] for name in RULES})
    assert judge(options, decided, []) == 0

    del decided["busy-waits"]

    assert judge(options, decided, []) == 1
    assert "rule busy-waits never decided" in capsys.readouterr().out


@pytest.mark.parametrize("name", RULES)
def test_every_rule_is_where_the_list_says(name: str) -> None:
    for module in sorted({edit.module for edit in RULES[name].edits}):
        source = path_of(module).read_text(encoding="utf-8")
        for tree in (
            watched(ast.parse(source), [RULES[name]], module),
            without(ast.parse(source), RULES[name], module),
        ):
            compile(tree, module, "exec")


def test_the_code_without_a_rule_uses_only_names_that_exist() -> None:
    """After a rename it would raise an error. The run would fail, and the rule would falsely count as noticed."""
    product = "".join(
        file.read_text() for part in ("components", "schemas") for file in (ROOT / part).rglob("*.py")
    )
    attributes, unknown = set(re.findall(r"\w+", product)), []
    for which, edit in ((one.name, edit) for one in RULES.values() for edit in one.edits):
        nodes = [node for code in (edit.new, edit.decides) for node in ast.walk(ast.parse(code))]
        used: list[tuple[str, ast.Name | ast.Attribute]] = [
            (node.id, node) for node in nodes if isinstance(node, ast.Name)
        ]
        used += [(node.attr, node) for node in nodes if isinstance(node, ast.Attribute)]
        own = {name for name, node in used if isinstance(node.ctx, ast.Store)}
        names = {*re.findall(r"\w+", path_of(edit.module).read_text()), *dir(builtins)}
        known = {ast.Name: names | own, ast.Attribute: attributes | own}
        unknown += [(which, name) for name, node in used if name not in known[type(node)]]
    assert unknown == []


def test_a_rule_whose_code_is_gone_says_what_to_do() -> None:
    gone = rule(
        "gone", "nothing", "tests.simulation.world:World.chance", "self.rng.random() > probability", "True"
    )

    with pytest.raises(RuleGoneError, match="is 0 times in tests"):
        without(
            ast.parse(path_of("tests.simulation.world").read_text(encoding="utf-8")),
            gone,
            "tests.simulation.world",
        )
