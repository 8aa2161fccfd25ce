"""The access rules of release 0.2.0 do not let ResourceManager read `scaling/demand`. It works without."""

from pathlib import Path

import pytest

from components.common.settings import Settings
from schemas.topics import Role
from tests.fixtures import ejabberd
from tests.security.running import running, settings_for
from tests.security.secured import OBSERVER, secured, until
from tests.security.test_denials import change_rules


def test_resource_manager_works_where_mosquitto_withholds_the_demand(tmp_path: Path, real_processes: None) -> None:
    with secured(["resource_manager", "node_agent/a"]) as broker, broker.client(OBSERVER) as observer:
        change_rules(broker, "topic read scaling/demand/+/+")
        observer.subscribe("resources/capacity/a")
        settings = settings_for(broker, tmp_path)
        with running(Role.RESOURCE_MANAGER, settings) as manager, running(Role.NODE_AGENT, settings):
            until(lambda: bool(observer.heard), "the node's capacity is published")
            assert manager.problems() == []


@pytest.mark.slow
def test_resource_manager_works_where_ejabberd_refuses_the_subscription(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    rules = ejabberd.ejabberd_text
    monkeypatch.setattr(ejabberd, "ejabberd_text", lambda known: rules(known).replace("scaling/demand", "unused"))
    with ejabberd.locked_ejabberd(["resource_manager"]) as locked:
        sections = {
            "broker": {"url": locked.urls, **locked.login},
            "resource_manager": {"database": tmp_path / "db"},
        }
        with running(Role.RESOURCE_MANAGER, Settings.model_validate(sections)) as manager:
            (shell,) = manager.shells
            until(lambda: shell.up or bool(shell.fatal), "the broker has answered")
            assert manager.problems() == []
            assert list(shell.bus.counts.withheld) == ["scaling/demand/+/+"]
