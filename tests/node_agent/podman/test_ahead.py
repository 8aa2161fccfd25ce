"""A higher CPU limit is in the kernel before Podman did anything; the end is the same, whatever Podman does."""

import itertools
import threading
from pathlib import Path

import pytest

from components.node_agent.cgroup.kernel import Kernel, put_back
from components.node_agent.cgroup.paths import Levels, Placement
from components.node_agent.podman import adapter
from components.node_agent.podman.adapter import PodmanRuntime
from components.node_agent.updating.update import Updated, UpdateOrder, UpdateProcedure
from schemas.enums import Reason
from schemas.limits import Limits
from tests.fixtures.podman import Box, FaultyPodman, MakeBox
from tests.fixtures.store import MemoryStore
from tests.node_agent.cgroup.test_cgroups import CONTAINER, ID
from tests.node_agent.newer import NewerPodman
from tests.node_agent.podman.test_newer_podman import Make, make
from tests.node_agent.updater import Updater, wait_for

__all__ = ["make"]

OLD = "50000 100000"


class Watched(NewerPodman):
    """Notes what the kernel shows as an update comes to Podman."""

    shown: str = ""

    def update(self, body: dict[str, object]) -> int:
        self.shown = quota(self)
        return super().update(body)


def quota(podman: NewerPodman) -> str:
    (file,) = podman.tree.root.rglob("libpod-*/cpu.max")
    return file.read_text().strip()


def run(runtime: PodmanRuntime, cpu: int, intents: MemoryStore | None = None) -> Updated:
    procedure = UpdateProcedure(
        runtime, intents or MemoryStore(), itertools.count(1).__next__, margin_mib=32, clock=lambda: 0.0
    )
    return procedure.run(UpdateOrder("app", Limits(cpu_limit=cpu), deadline=10.0))


class TestRealPodman:
    """Here it can be made to hang."""

    def test_it_is_in_force_while_podman_hangs_and_taken_back_when_it_does_not_answer(
        self, own_podman: FaultyPodman
    ) -> None:
        box = Box(own_podman, "app", own_podman.run("app", cpus=0.5))
        assert box.quota_and_period == (50_000, 100_000)  # the first look is slow: it asks Podman for the cgroup
        update = Updater(own_podman.url, timeout_s=4.0)
        update.runtime._rest.info()  # as the agent does at its start
        update.runtime.resolve("app")
        own_podman.freeze()
        results: list[Updated] = []
        thread = threading.Thread(target=lambda: results.append(update(box, cpu_limit=1000)))
        thread.start()
        wait_for(lambda: box.quota_and_period == (100_000, 100_000), "it is in force", 4.0)
        thread.join()
        assert box.quota_and_period == (50_000, 100_000)
        assert results[0].reason is Reason.RUNTIME_TIMEOUT
        own_podman.thaw()
        wait_for(lambda: box.quota_and_period == (100_000, 100_000), "Podman carries it out late")

    def test_it_is_taken_back_when_podman_is_not_there(self, own_podman: FaultyPodman) -> None:
        box = Box(own_podman, "app", own_podman.run("app", cpus=0.5))
        update = Updater(own_podman.url)
        assert update(box, cpu_limit=600).success
        own_podman.stop_service()
        result = update(box, cpu_limit=1000)
        assert (result.reason, box.quota_and_period) == (Reason.RUNTIME_ERROR, (60_000, 100_000))

    def test_what_falls_waits_for_podman(self, own_podman: FaultyPodman) -> None:
        box = Box(own_podman, "app", own_podman.run("app", cpus=0.5))
        update = Updater(own_podman.url)
        update.runtime._rest.version()
        update.runtime.resolve("app")
        own_podman.freeze()
        thread = threading.Thread(target=update, args=("app",), kwargs={"cpu_limit": 200})
        thread.start()
        thread.join(0.5)
        assert box.quota_and_period == (50_000, 100_000)
        own_podman.thaw()
        thread.join()

    @pytest.mark.parametrize(("young_ms", "mib"), [(10**9, 128), (0, 64)])
    def test_more_memory_goes_ahead_only_at_a_start(self, own_podman, monkeypatch, young_ms, mib):
        box = Box(own_podman, "app", own_podman.run("app", memory_mib=64))
        update, seen = Updater(own_podman.url), []
        monkeypatch.setattr(adapter, "YOUNG_MS", young_ms)
        runtime, send = update.runtime, update.runtime._rest.update

        def asks_podman(*sent):
            seen.append((box.memory // 2**20, runtime.had_memory(runtime.resolve("app"), mib)))
            send(*sent)

        monkeypatch.setattr(runtime._rest, "update", asks_podman)
        assert update(box, memory_limit=128).success
        assert (seen, box.memory) == ([(mib, True)], 128 * 2**20)

    def test_an_unlimited_container_keeps_all_it_has_until_podman_limits_it(
        self, box: MakeBox, update: Updater
    ) -> None:
        container = box()
        assert Kernel().write_ahead(update.runtime.resolve(container.name), Limits(cpu_limit=700)) == {}
        assert container.quota_and_period[0] == -1

    def test_the_outermost_is_raised_first_and_what_the_kernel_refuses_is_left_to_podman(
        self, box: MakeBox, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        own = box(cpus=0.5).directory("cpu")
        if not (own / "cpu.cfs_quota_us").exists():
            pytest.skip("cgroup v2 takes any quota below any other")
        (kid := own / "kid").mkdir()
        files = [level / "cpu.cfs_quota_us" for level in (kid, own)]
        files[0].write_text("20000", encoding="ascii")
        kernel = Kernel()

        def raise_quotas(*levels: Path) -> dict[str, str]:
            placement = Placement(1, {"cpu": Levels(tuple(map(str, levels)), ())})
            monkeypatch.setattr(kernel.cgroups, "of", lambda _: placement)
            return kernel.write_ahead(CONTAINER, Limits(cpu_limit=800))

        assert raise_quotas(kid) == {}, "it may not have more than the one above it"
        assert [file.read_text() for file in files] == ["20000\n", "50000\n"]
        before = raise_quotas(kid, own)
        assert [file.read_text() for file in files] == ["80000\n", "80000\n"]
        put_back(before)
        assert [file.read_text() for file in files] == ["20000\n", "50000\n"]
        kid.rmdir()


def make_watched(tmp_path: Path) -> tuple[Watched, PodmanRuntime]:
    podman = Watched(tmp_path, "5.4.2")
    return podman, PodmanRuntime(f"unix://{podman.socket}", 5.0, root=tmp_path)


def test_podman_is_asked_after_the_kernel_has_it(tmp_path: Path) -> None:
    podman, runtime = make_watched(tmp_path)
    assert run(runtime, 2000).success
    assert podman.shown == "200000 100000"
    run(runtime, 1000)
    assert podman.shown == "200000 100000", "what falls waits for Podman"
    runtime.close()
    podman.close()


@pytest.mark.parametrize("refused", [1, 2])
def test_what_podman_refuses_is_taken_back_from_the_kernel(make: Make, refused: int) -> None:
    podman, runtime = make("5.4.2")
    podman.refuse_all = refused
    result = run(runtime, 2000)
    assert not result.success
    assert result.actual is not None
    assert result.actual.cpu_limit == 500
    assert quota(podman) == OLD


def test_memory_that_went_ahead_is_never_taken_back(make, monkeypatch):
    monkeypatch.setattr(adapter, "YOUNG_MS", 10**15)
    podman, runtime = make("4.3.1")
    podman.refuse_all = 1
    procedure = UpdateProcedure(runtime, MemoryStore(), itertools.count(1).__next__, margin_mib=32, clock=float)
    result = procedure.run(UpdateOrder("app", Limits(memory_limit=128), deadline=10.0))
    assert (result.success, result.actual.memory_limit) == (True, 128)
    assert "although: Podman refused" in result.message


def test_podman_is_told_though_an_agent_died_after_the_kernel_had_it(make: Make) -> None:
    podman, runtime = make("5.4.2")
    intents = MemoryStore()
    intents.begin(ID, "")  # of the agent before
    podman.force({"cpu": {"quota": 200_000, "period": 100_000}})
    procedure = UpdateProcedure(runtime, intents, itertools.count(1).__next__, margin_mib=32, clock=lambda: 0.0)
    order = UpdateOrder("app", Limits(cpu_limit=2000), deadline=10.0)
    assert procedure.run(order).wrote
    assert podman.bodies[0]["cpu"]["quota"] == 200_000
    assert not procedure.run(order).wrote, "once is enough"
    assert len(podman.bodies) == 1
