"""The brake on the emulated board. The tests assert states, and `-s` shows the times and costs."""

import pytest

from tests.requirements import require
from tests.vm.board import booted
from tests.vm.columns import CHECKOUT
from tests.vm.fleet import can_build
from tests.vm.goals import judge
from tests.vm.reader import do

pytestmark = [pytest.mark.slow, pytest.mark.timeout(2400)]

WAYS = ("crun", "runc", "quadlet", "rootless")
PROGRAMS = ("default-jre-headless", "nodejs", "python3-numpy", "postgresql", "nginx", "caddy", "cyclonedds-tools")
KINDS = ("huge 1", "huge 2", "huge 4", "small 1", "small 4", "populate 1", "perl", "numpy", "java")
LOADS = ("reread", "write", "tmpfs", "heap", "zram")
LEAVING = {
    "restore": "restore",
    "remove": "dpkg --remove piriscale",
}


@pytest.fixture(scope="module", autouse=True)
def _can_build():
    require(can_build() is None, can_build() or "")


class TestEachWay:
    @pytest.fixture(scope="class")
    @staticmethod
    def board(tmp_path_factory):
        with booted(tmp_path_factory.mktemp("board"), PROGRAMS) as running:
            yield running

    @pytest.fixture(scope="class", params=WAYS)
    @staticmethod
    def way(board, request):
        if request.param == "rootless":
            board.play("deployments.hand_over_to_user")
        board.play("box.switch", way=request.param, brake=True)
        return request.param

    @pytest.mark.parametrize("kind", ["huge 8", "populate 2"])
    def test_most_peaks_survive_even_if_they_can_jump_the_band(self, board, way, kind):
        found = board.play("sudden.peaks", way=way, kinds=[kind], times=5)
        judge("the number of kills", found["killed"][kind], goal=0, bound=2, evidence=found["log"])

    def test_sudden_peaks_survive(self, board, way):
        found = board.play("sudden.peaks", way=way, kinds=KINDS, times=3)
        assert not any(found["killed"].values()), found["log"]

    @pytest.mark.parametrize("why", ["stopped", "real-time"])
    def test_a_peak_waits_for_a_late_watcher(self, board, way, why):
        found = board.play("sudden.late_watcher", way=way, why=why, times=2)
        assert not found["killed"] and found["held_s"] != 0, found["log"]

    @pytest.mark.parametrize("callee", ["podman", "systemd"])
    def test_a_peak_survives_a_slow_call(self, board, way, callee):
        found = board.play(f"sudden.during_{callee}", way=way, call_s=5)
        assert not found["killed"], found["log"]

    def test_a_peak_survives_a_slow_call_although_page_cache_fills_the_limit(self, board, way):
        found = board.play("sudden.during_podman", way=way, call_s=5, kind="small 1", full_of_cache=True)
        assert not found["killed"], found["log"]

    def test_files_are_neither_evicted_nor_a_reason_for_a_raise(self, board, way):
        found = board.play("harmless.ordinary", way=way, loads=LOADS)
        assert not any(found[load]["scaled"]["killed"] for load in LOADS), found["log"]
        assert found["reread"]["scaled"]["reread_mib"] <= 8, found["log"]
        assert found["reread"]["scaled"]["limit"] == found["write"]["scaled"]["limit"] == 64, found["log"]

    @pytest.mark.parametrize("bound", ["maximum", "node"])
    def test_without_a_raise_the_whole_limit_is_usable_and_ends_in_a_kill(self, board, way, bound):
        found = board.play("harmless.no_raise", way=way, bound=bound)
        scaled = found["scaled"]
        assert (scaled["limit"], scaled["fits"][0], scaled["exceeds"][0]) == (64, False, True), found["log"]

    def test_no_brake_outlives_its_watcher_unnoticed(self, board, way):
        hows = ("watcher", "mid-thaw", "agent", "both", "stop")
        found = board.play("harmless.endings", way=way, hows=hows)
        for how in hows:
            after = found[how]
            assert not after["frozen"] and not after["killed"], found["log"]
            if after["left"]:  # the user's piriscale has no service of ours around it
                assert way == "rootless" and after["doctor_finds_it"] and not after["left_after_remedy"]

    def test_the_owners_commands_keep_their_effect(self, board, way):
        found = board.play("harmless.owner", way=way)
        assert found["stays_paused"] and not found["killed"], found["log"]
        assert (found["reload"], found["update"]) == ([64, 56], [96, 84]), found["log"]
        assert found["MemoryHigh"] == [96, 48 if way == "runc" else None], found["log"]

    def test_a_thaw_fails_no_request(self, board, way):
        found = board.play("thawed.play", way=way)
        log = found.pop("log")
        assert all(one["thaws"] > 10 and not one["failed"] for one in found.values()), log

    def test_node_sizes_its_heap_by_the_limit_when_its_container_starts(self, board, way):
        found = board.play("harmless.node_heap", way=way, mib=768)
        assert found["at_the_start"] >= 768 // 2


class TestWholeNode:
    """Each test starts piriscale without state. Root comes first, because the hand-over to the user is final."""

    @pytest.fixture(scope="class")
    @staticmethod
    def board(tmp_path_factory):
        with booted(tmp_path_factory.mktemp("board")) as running:
            yield running

    @pytest.fixture(scope="class", params=[WAYS[:-1], WAYS[-1:]], ids=["root", "user"])
    @staticmethod
    def ways(board, request):
        if "rootless" in request.param:
            board.play("deployments.hand_over_to_user")
        return request.param

    @pytest.mark.parametrize("brake", [True, False], ids=["with", "without"])
    def test_huge_pages_are_safe_with_the_brake(self, board, ways, brake):
        """Without it they are a race, which some peaks must win. Small pages show what a raise costs a peak."""
        board.play("box.afresh", way=ways[0], brake=brake)
        found = board.play("sudden.peaks", way=ways[0], kinds=["small 1", "huge 1", "huge 4"], times=3)
        assert sum(found["killed"].values()) <= (0 if brake else 5), found["log"]

    @pytest.mark.parametrize("brake", [True, False], ids=["with", "without"])
    def test_idle_services_cost_little_memory_and_busy_ones_fit_a_nearly_full_node(self, board, ways, brake):
        for way in ways:
            board.play("box.afresh", way=way, brake=brake)
            assert sum(board.play("node.idle", way=way)["anonymous_mib"].values()) <= 160
            found = board.play("peaks.overlap", way=way, seed=1 + WAYS.index(way), writers=False, percent=95)
            assert found["highest_sum_mib"] <= max(found["room_mib"]), found["log"]

    @pytest.mark.parametrize("how", LEAVING)
    def test_the_brake_leaves_with_piriscale(self, board, ways, how):
        board.play("box.afresh", way=ways[0], brake=True)
        try:
            found = board.play("harmless.leaving", ways=ways, command=LEAVING[how])
        finally:
            if how != "restore":
                do(board, f"dpkg -i --force-confold {CHECKOUT}/piriscale_*.deb")
        assert (set(found["before"]), set(found["after"]), found["frozen"]) == ({56}, {None}, False), found["log"]


def test_a_peak_on_a_processor_without_ticks_survives(tmp_path):
    with booted(tmp_path, cpus=2, kernel_arguments="nohz_full=1") as board:
        for way in WAYS:
            if way == "rootless":
                board.play("deployments.hand_over_to_user")
            if way in ("crun", "rootless"):
                board.play("box.switch", way=way, brake=True)
            found = board.play("sudden.late_watcher", way=way, why="nohz_full", times=3)
            assert not found["killed"], found["log"]
