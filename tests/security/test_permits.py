"""Permits on a secured broker: each node has only its own, and the access rules of 0.5.0 do no harm."""

import json
import subprocess
import sys

import pytest

from broker.access import COMPONENTS
from components.tools.cli.connection import subscriptions_to
from components.tools.dashboard.dashboard import Dashboard
from components.tools.debug_tap.tap import DebugTap
from components.tools.episodes.recorder import in_memory
from components.tools.overview.overview import SUBSCRIBED
from tests.cli.system import NODE, configuration, get, status, until
from tests.releases.release import SIXTH, install
from tests.security.secured import OBSERVER, secured
from tests.security.test_denials import change_rules

KNOWN = [*map(str, COMPONENTS), f"node_agent/{NODE}", f"metrics_adapter/{NODE}", "cli/alice"]
WRITES_RULES = """
import sys
from broker.access import Principal, acl_text
print(acl_text(map(Principal.parse, sys.argv[1:])))
"""


def test_a_node_has_only_its_own_permit(real_processes):
    with (
        secured(["resource_manager", "node_agent/a", "node_agent/b"]) as broker,
        broker.client("resource_manager") as manager,
        broker.client("node_agent/a") as agent,
    ):
        agent.subscribe("node/+/permit")
        assert not manager.publish_all(["node/b/permit", "node/a/permit"], b"permit")
        until(lambda: bool(agent.heard), "the permit arrives")
        assert agent.topics(b"permit") == {"node/a/permit"}
        own = {"node/a/permit/status", "node/a/instant"}
        others = {"node/a/permit", "node/b/permit", "resources/permit/a", "node/b/permit/status", "node/b/instant"}
        assert agent.publish_all(own | others, b"x") == others


@pytest.mark.slow
def test_with_the_access_rules_of_0_5_0_everything_works_and_doctor_explains(tmp_path, monkeypatch):
    release = install(SIXTH, tmp_path / "release")
    command = [sys.executable, "-P", "-c", WRITES_RULES, *KNOWN]
    rules = subprocess.run(command, env=release.environment, capture_output=True, text=True, check=True).stdout
    assert "permit" not in rules
    monkeypatch.setenv("PIRISCALE_IDENTITY", "cli/alice")
    with secured(KNOWN) as broker:
        (broker.folder / "broker" / "acl").write_text(f"{rules}\nuser {OBSERVER}\ntopic readwrite #\n")
        change_rules(broker)
        files = (
            f'{kind}_file = "{broker.certificates}/{{identity}}/{kind}.pem"' for kind in ("ca", "cert", "key")
        )
        tls = f"tls = {{ {', '.join(files)} }}"
        settings = configuration(tmp_path, url=f"mqtts://localhost:{broker.port}", broker=tls)
        with settings.path.open("a") as file:
            file.write('[history]\nkeep = "1d"\n[[policy]]\nworkload = "sim-*"\nclass = "service"\n')
        with settings.child("up", "--log-level", "warning") as child:
            until(lambda: get(settings.metrics_port, "/healthz") == (200, "ok\n"), "healthy")
            until(lambda: len(status(settings)["workloads"]) == 3, "workloads are known")
            assert settings.cli("scale", "sim-1", "--cpu", "700m").exit_code == 0
            found = json.loads(settings.cli("doctor", "--json").stdout)
            paused = settings.cli("pause")
            assert (paused.exit_code, paused.stderr) == (0, "")
            assert get(settings.metrics_port, "/healthz") == (200, "ok\n")
            assert not [one for one in status(settings)["components"] if one.get("problem")]
            assert child.end() == 0, child.err
    assert not [one for one in found if one["area"] in ("rights", "system") and one["level"] == "wrong"]
    (explained,) = [one for one in found if "resources/permit/" in one["text"]]
    assert "the access rules do not know instant raises" in explained["text"]
    assert "piriscale broker-config" in explained["remedy"]


def test_the_tools_work_where_a_broker_refuses_the_subscriptions():
    recorder, tap = in_memory().subscriptions(), DebugTap.subscriptions(None)
    for subscriptions in (subscriptions_to(*SUBSCRIBED), recorder, Dashboard.subscriptions(None), tap):
        new = [one for one in subscriptions if "permit" in one.filter or "instant" in one.filter]
        assert new
        assert all(one.optional for one in new)
