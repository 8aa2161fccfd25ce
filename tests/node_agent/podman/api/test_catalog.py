"""The cached list of containers counts as complete only while Podman's events confirm it."""

from typing import Any, cast

import pytest

from components.node_agent.errors import RuntimeUnavailableError
from components.node_agent.observing.observe import Observer
from components.node_agent.podman.adapter import PodmanRuntime
from components.node_agent.podman.api.catalog import Catalog
from components.node_agent.runtime import Enforced
from schemas.limits import Limits


class Service:
    """Stands for Podman's API. It has two running containers, until it goes down."""

    down = False
    calls = 0
    numbers = (4, 3, 1)

    def containers(self, _patience):
        self.calls += 1
        if self.down:
            raise RuntimeUnavailableError("Podman is down")
        return [{"Names": [name], "Id": name, "State": "running"} for name in ("cam", "nav")]

    def inspect(self, name):
        return {"Name": name, "Id": name, "State": {"Status": "running"}}


def test_a_cached_list_is_not_reported_as_complete_while_podman_is_down(monkeypatch: pytest.MonkeyPatch) -> None:
    """An event removes its container from the cache. Others would conclude that the container is gone."""
    runtime, service = PodmanRuntime("unix:///nowhere", 1.0), Service()
    runtime._catalog._rest = cast("Any", service)
    monkeypatch.setattr(runtime._kernel, "read", lambda *_, **__: Enforced(Limits()))
    observer = Observer(runtime, lambda: 1, lambda: 0.0)
    assert observer.all(fresh=False).complete

    runtime._catalog.changed("nav")
    service.down, service.calls = True, 0
    for _ in range(2):
        seen = observer.all(fresh=False)
        assert ([one.name for one in seen.containers], seen.complete) == (["cam"], False)
        assert "Podman is down" in (seen.problem or "")
    assert service.calls == 1, "a Podman that hangs must not delay every sample"

    service.down = False
    assert observer.all(fresh=True).complete
    assert observer.all(fresh=False).complete


def test_a_slow_inspection_does_not_hide_the_run_that_began_meanwhile():
    catalog = Catalog(service := Service())
    catalog.watched(begins=True)

    def between_two_runs(name):
        del service.inspect
        catalog.changed(name)
        catalog.listed(fresh=True)
        return {"Name": name, "Id": name, "State": {"Status": "stopped"}}

    service.inspect = between_two_runs
    assert not catalog.inspect("nav").alive
    assert [one.alive for one in catalog.listed(fresh=False)] == [True, True]


def test_a_slow_list_does_not_erase_what_is_known_of_a_container_that_was_created_meanwhile():
    catalog, new = Catalog(service := Service()), []

    def before_the_creation(_patience):
        del service.containers
        new.append(catalog.inspect("new"))
        return []

    service.containers = before_the_creation
    catalog.listed(fresh=True)
    assert catalog.inspected(*new)
    catalog.listed(fresh=True)
    assert not catalog.inspected(*new), "a later list shows that it was removed"
