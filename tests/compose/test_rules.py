"""Alert rules: valid, tried by promtool both ways, and each with a runbook that exists."""

import re
import shutil
import subprocess
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.requirements import require

ROOT = Path(__file__).parents[2]
PROMETHEUS = ROOT / "compose" / "prometheus"
RULES = PROMETHEUS / "rules.yml"
RULE_TESTS = Path(__file__).parent / "prometheus" / "rules_test.yml"


@cache
def read(file: Path) -> dict[str, Any]:
    return yaml.safe_load(file.read_text(encoding="utf-8"))


def alerts() -> list[dict[str, Any]]:
    groups = read(RULES)["groups"]
    return [rule for group in groups for rule in group["rules"]]


NAMES = sorted({rule["alert"] for rule in alerts()})


def promtool(*arguments: str | Path) -> str:
    """What it said. Fails when it found anything wrong."""
    require(shutil.which("promtool") is not None, "promtool (apt-get install prometheus)")
    done = subprocess.run(["promtool", *arguments], capture_output=True, text=True, check=False, timeout=60)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


def tried(name: str) -> list[bool]:
    """Whether each trial of an alert expects it to fire."""
    tests = read(RULE_TESTS)["tests"]
    trials = [trial for test in tests for trial in test["alert_rule_test"] if trial["alertname"] == name]
    return [bool(trial.get("exp_alerts")) for trial in trials]


def test_the_rules_and_the_configuration_are_valid() -> None:
    promtool("check", "rules", "--lint=all", "--lint-fatal", RULES)
    promtool("check", "config", "--lint=all", "--lint-fatal", PROMETHEUS / "prometheus.yml")


@pytest.mark.thorough
def test_every_alert_fires_when_it_should_and_not_when_it_should_not() -> None:
    assert "SUCCESS" in promtool("test", "rules", RULE_TESTS)


@pytest.mark.parametrize("name", NAMES)
def test_an_alert_was_tried_both_ways(name: str) -> None:
    assert set(tried(name)) == {True, False}


@pytest.mark.parametrize(
    "rule", alerts(), ids=lambda rule: f"{rule['alert']}-{rule['labels'].get('resource', '')}"
)
def test_an_alert_says_what_is_wrong_in_numbers_and_what_to_do(rule: dict[str, Any]) -> None:
    notes = rule["annotations"]
    assert notes["summary"]
    assert "query" in notes["description"] or "$value" in notes["description"], "no numbers"
    assert rule["labels"]["severity"] in ("warning", "critical")
    document, _, heading = notes["runbook"].partition("#")
    section = (ROOT / document).read_text(encoding="utf-8").partition(f"# {heading.title()}\n")[2]
    assert f"`{rule['alert'].removeprefix('Piriscale')}`" in section


def test_the_text_of_an_alert_asks_only_about_its_own_vehicle() -> None:
    selectors = re.findall(r"\b(?:piriscale_\w+|up)\{(?!\{)[^}]*", str([one["annotations"] for one in alerts()]))
    assert len(selectors) > 20
    assert [one for one in selectors if "{vehicle=" not in one] == []


def test_every_service_of_the_configuration_is_scraped_once() -> None:
    configuration = yaml.safe_load((PROMETHEUS / "prometheus.yml").read_text(encoding="utf-8"))
    targets = [t for job in configuration["scrape_configs"] for c in job["static_configs"] for t in c["targets"]]
    assert len(targets) == len(set(targets))
    assert configuration["rule_files"] == [RULES.name]


def assert_firing(folder: Path, series: dict[str, str], *expected: str) -> None:
    """With a value a minute, exactly these alerts fire in minute 12, each once."""
    samples = [{"labels": f'{{alertname="Piriscale{name}"}}', "value": 1} for name in expected]
    firing = 'count by (alertname) (ALERTS{alertstate="firing"})'
    trial = {
        "interval": "1m",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [{"expr": firing, "eval_time": "12m", "exp_samples": samples}],
    }
    (file := folder / "trial.yml").write_text(yaml.safe_dump({"rule_files": [str(RULES)], "tests": [trial]}))
    assert "SUCCESS" in promtool("test", "rules", file)


@pytest.mark.parametrize(
    ("likely", "fires"),
    [("_x11 1x9", False), ("_x11 1 stale", False), ("_x11 0x9", True), ("1x10 0x10", True), ("_x20", True)],
    ids=["a guess", "an expired guess", "a proven kill", "a proven kill after a guess", "an older release"],
)
def test_a_kill_that_is_only_likely_raises_no_alert(tmp_path, likely, fires) -> None:
    series = {
        'piriscale_oom_kills_total{node="n",workload="nav"}': "0x10 1x10",
        'piriscale_oom_kills_likely{node="n",workload="nav"}': likely,
    }
    assert_firing(tmp_path, series, *["OomKills"] * fires)


@pytest.mark.parametrize("lost", ["n", "another"])
@pytest.mark.parametrize("alert", ["ProcessDown", "ComponentDown"])
@pytest.mark.parametrize(
    ("component", "gauge"), [("node_agent", "watcher_healthy"), ("metrics_adapter", "sources")]
)
def test_a_lost_node_has_one_alert_although_its_ports_are_scraped(tmp_path, component, gauge, alert, lost) -> None:
    target, answers = 'job="piriscale",instance="a"', alert == "ComponentDown"
    series = {
        f"up{{{target}}}": "1x20" if answers else "1 1 0x18",
        f'piriscale_{gauge}{{{target},node="n"}}': "1x20" if answers else "1 1 stale",
        f'piriscale_component_up{{{target},component="{component}"}}': "1 1 0x18" if answers else "1 1 stale",
        f'piriscale_node_up{{node="{lost}"}}': "1 1 0x18",
    }
    assert_firing(tmp_path, series, "NodeLost", *[alert] * (lost != "n"))
