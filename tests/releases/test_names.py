"""A program that imports a release's names, or calls its commands, still runs."""

import pytest

from tests.releases.release import (
    EIGHTH,
    ELEVENTH,
    FIFTH,
    FIRST,
    FOURTH,
    NINTH,
    OURS,
    SECOND,
    SEVENTH,
    SIXTH,
    TENTH,
    THIRD,
)

pytestmark = pytest.mark.slow

COMPONENTS = ("monitoring_server", "policy_manager", "action_controller", "resource_manager", "node_agent")
PACKAGES = (*COMPONENTS, "tools.dashboard", "tools.debug_tap")
INSIDE_THE_CLIENT = ("packets", "connection", "window", "thinning", "takeover")
MODULES = [
    *("schemas.*", "components.common.*", "broker.*"),
    *(f"!broker.{module}" for module in INSIDE_THE_CLIENT),
    *(f"components.{name}" for name in PACKAGES),
]
OF_THE_AGENT = [f"components.node_agent:{name}" for name in ("build", "NodeAgent", "ContainerRuntime")]
"""Its package loads what it exports on first use, so its source does not show these names."""
PROMISED = {
    FIRST: (
        [
            "schemas.asyncapi",
            "schemas.examples",
            "broker.memory_broker",
            "components.settings",
            "components.component",
        ],
        ["schemas.units:format_cpu", "schemas.units:format_memory", "components.cli.main:main"],
    ),
    SECOND: (MODULES, ["components.tools.cli.main:main"]),
    **dict.fromkeys(
        (THIRD, FOURTH, FIFTH, SIXTH, SEVENTH, EIGHTH, NINTH, TENTH, ELEVENTH),
        ([*MODULES, "components.metrics_adapter"], ["components.tools.cli.main:main", *OF_THE_AGENT]),
    ),
}
"""Of each release: whole modules, and single names."""
KNOWN_FAULTS = {
    SECOND: {
        *(f"components.policy_manager:Journal.{one} is gone" for one in ("histories", "loans")),
        *(f"components.policy_manager:Journal.write_{one} is gone" for one in ("mode", "pauses")),
        "components.node_agent:ContainerRuntime.oom_deaths is gone",
    },
    TENTH: {
        f"components.resource_manager:Ledger.{one}: argument 4 is no longer rank_of" for one in ("shares", "taken")
    },
}
"""0.2.0 removed the first five with the data that they served, as the upgrade page says. The argument of the other
two has two released names, and `tests/resource_manager/test_ledger_calls.py` calls it in every way."""
POSITIONAL = ("POSITIONAL_ONLY", "POSITIONAL_OR_KEYWORD")


def broken_calls(before, now):
    """How calls that fitted the parameters `before` fail with those of `now`."""
    if before is None or now is None:
        return
    places = [name for name, kind, _ in now if kind in POSITIONAL]
    kinds = {name: kind for name, kind, _ in now}
    for place, (name, kind, _) in enumerate(before):
        if kind.startswith("VAR_"):
            continue
        if kind in POSITIONAL and places[place : place + 1] != [name] and "VAR_POSITIONAL" not in kinds.values():
            yield f"argument {place + 1} is no longer {name}"
        elif name not in kinds and "VAR_KEYWORD" not in kinds.values():
            yield f"no argument {name}"
    given = {name for name, _, required in before if required}
    yield from (
        f"needs {name}" for name, kind, required in now if required and name not in given and "VAR_" not in kind
    )


@pytest.mark.parametrize(
    ("now", "broken"),
    [
        ([("a", "POSITIONAL_OR_KEYWORD", True), ("b", "KEYWORD_ONLY", False), ("c", "KEYWORD_ONLY", False)], []),
        ([("a", "KEYWORD_ONLY", True), ("b", "KEYWORD_ONLY", False)], ["argument 1 is no longer a"]),
        ([("a", "POSITIONAL_OR_KEYWORD", True), ("c", "KEYWORD_ONLY", True)], ["no argument b", "needs c"]),
    ],
)
def test_a_broken_call_is_noticed(now, broken):
    assert list(broken_calls([("a", "POSITIONAL_OR_KEYWORD", True), ("b", "KEYWORD_ONLY", False)], now)) == broken


def test_its_python_names_exist_and_take_its_arguments(release):
    modules, single = PROMISED[release.name]
    names = release.probe("defined", modules) + single
    before, now = release.probe("described", names), OURS.probe("described", names)
    assert before.keys() >= set(names)
    faults = [f"{name} is gone" for name in before if name not in now]
    faults += [f"{name}: {how}" for name in before if name in now for how in broken_calls(before[name], now[name])]
    assert set(faults) == KNOWN_FAULTS.get(release.name, set()), "\n".join(faults)


def test_its_commands_exist_and_take_its_flags(release):
    before, now = release.probe("commands"), OURS.probe("commands")
    assert "--dry-run" in before["scale"]["flags"]
    faults = [f"{name} is gone" for name in before if name not in now]
    for name in before.keys() & now.keys():
        faults += [f"{name} has no {flag}" for flag in before[name]["flags"] if flag not in now[name]["flags"]]
        faults += [f"{name} needs {one}" for one in now[name]["required"] if one not in before[name]["required"]]
        if now[name]["arguments"] < before[name]["arguments"]:
            faults.append(f"{name} takes fewer arguments")
    assert not faults, "\n".join(faults)
