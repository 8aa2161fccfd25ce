"""`restore` on a running system with simulated containers."""

import json
from contextlib import contextmanager

import pytest

from tests.cli.system import NODE, configuration, status, until

POLICIES = """
[[policy]]
workload = "sim-1"
class = "background"

[[policy]]
workload = "sim-2"
startup = { cpu = "2", for_s = 3600 }
"""
LENDING = """
[[policy]]
workload = "sim-1"
lend = true

[[policy]]
workload = "sim-2"
startup = { cpu = "1", for_s = 3600 }
"""


def limits(settings):
    """CPU limit and weight of each container, as the agent has read them."""
    states = status(settings)["workloads"]
    return {one["workload_id"]: (one["actual"]["cpu_limit"], one["actual"]["cpu_shares"]) for one in states}


@contextmanager
def running(folder, policies, agent=""):
    settings = configuration(folder, containers=2)
    text = settings.path.read_text(encoding="utf-8").replace("[node_agent]\n", f"[node_agent]\n{agent}\n")
    settings.path.write_text(text + policies, encoding="utf-8")
    with settings.child("up", "--log-level", "warning") as child:
        until(lambda: '"actual"' in settings.cli("status", "--json").stdout, "the workloads are known")
        yield settings
        assert child.end() == 0


def test_restore_undoes_a_weight_and_a_raise_and_the_job_yields_again_after_resume(tmp_path, real_processes):
    with running(tmp_path, POLICIES) as system:
        until(lambda: limits(system)["sim-1"][1] == 2 and limits(system)["sim-2"][0] == 2000, "scaled")
        before = limits(system)

        foreseen = json.loads(system.cli("restore", "--all", "--dry-run", "--json").stdout)
        assert [(one["workload_id"], one["limit"], one["baseline"]) for one in foreseen["changes"]] == [
            ("sim-2", "cpu_limit", 500),
            ("sim-1", "cpu_shares", 1024),
        ]
        assert limits(system) == before
        assert "paused" not in system.cli("status").stdout

        one = system.cli("restore", "sim-2")
        assert one.exit_code == 0, one.output
        assert f"sim-2 on {NODE}: CPU 2 → 0.5" in one.stdout
        assert "run: piriscale resume sim-2\n" in one.stdout
        assert limits(system) == {"sim-1": before["sim-1"], "sim-2": (500, 1024)}

        everything = system.cli("restore", "--all", "--json")
        assert (everything.exit_code, json.loads(everything.stdout)["restored"]) == (0, True)
        assert limits(system) == {"sim-1": (500, 1024), "sim-2": (500, 1024)}
        assert "nothing to restore" in system.cli("restore", "--all").stdout

        assert system.cli("resume").exit_code == 0
        until(lambda: limits(system)["sim-1"][1] == 2, "the job yields again")


@pytest.mark.extended
@pytest.mark.timeout(200)
@pytest.mark.parametrize("selection", ["--all", "sim-1"])
def test_a_lender_gets_back_what_it_has_lent(tmp_path, selection):
    """A workload lends only after it has been watched for a minute."""
    with running(tmp_path, LENDING, agent='capacity = { cpu = "1120m" }') as system:
        until(lambda: limits(system)["sim-1"][0] < 500, "sim-1 lends", patience_s=120)

        result = system.cli("restore", selection)

        assert result.exit_code == 0, result.output
        assert limits(system)["sim-1"][0] == 500


@pytest.mark.parametrize(
    ("arguments", "code", "told"),
    [
        ((), 2, "name one workload"),
        (("sim-1", "--all"), 2, "name one workload"),
        (("sim-1", "--workload", "sim-2"), 2, "not both"),
        (("no/name",), 2, "is not a name"),
        (("sim-9",), 1, "sim-9 is neither a workload"),
        (("--all", "--node", "hpc-9"), 1, "the node hpc-9 is not known"),
    ],
)
def test_a_wrong_selection_pauses_nothing(system, arguments, code, told):
    result = system.cli("restore", *arguments)

    assert result.exit_code == code
    assert told in result.stderr
    assert code == 2 or "paused" not in system.cli("status").stdout


def test_without_a_known_node_nothing_is_called_restored(alone):
    result = alone.cli("restore", "--all")

    assert result.exit_code == 1
    assert "no node is known" in result.stderr
