"""The package on an emulated board. The tests assert states, and `-s` shows the times and costs."""

import pytest

from tests.bench.compare.overlap_load import NODE_MIB

pytestmark = [pytest.mark.slow, pytest.mark.timeout(2400)]

DEFAULT_WEIGHT = 100


def test_the_first_container_of_a_node_can_outgrow_its_limit_at_once(board):
    """It must stay the first test, because it needs a node that has never had a workload."""
    found = board.play("starts.very_first")
    assert found["earlier_containers"] == 0
    assert found["survived"], found["log"]


class TestIdle:
    @pytest.fixture(scope="class")
    @staticmethod
    def found(board):
        return board.play("node.idle")

    def test_all_of_piriscale_takes_at_most_160_mib(self, found):
        assert sum(found["anonymous_mib"].values()) <= 160

    def test_the_watcher_has_priority_and_is_protected_from_reclaim(self, found):
        assert found["niceness"] < 0
        assert found["weights"]["piriscale-agent.service"] > DEFAULT_WEIGHT
        assert found["protected_mib"] >= found["anonymous_mib"]["piriscale-agent"]


@pytest.mark.parametrize("seed", [1, 2, 3])
@pytest.mark.parametrize("variant", ["plain", "writers"])
def test_overlapping_peaks_survive_within_limits_that_fit(board, variant, seed):
    found = board.play("peaks.overlap", seed=seed, writers=variant == "writers")
    assert (found["kills"], found["too_slow"]) == (0, 0), found["log"]
    assert found["highest_sum_mib"] <= max(found["room_mib"]) <= NODE_MIB, found["log"]


@pytest.mark.parametrize("broker", ["present", "away"])
def test_a_reload_of_systemd_does_not_undo_a_raise(board, broker):
    found = board.play("peaks.reload", broker=broker == "present")
    assert found["survived"] == [True] * 3, found["log"]


@pytest.mark.parametrize(
    ("order", "line"), [("lock_file", "unevictable"), ("fill_pipes", "kernel"), ("reuse_freed", "inactive_file")]
)
def test_all_memory_that_cannot_be_reclaimed_counts_as_usage(board, order, line):
    found = board.play("peaks.hidden_usage", order=order, line=line)
    assert found["held_mib"] >= 19
    assert found["survived"], found["log"]


def test_only_a_raise_that_was_used_reaches_the_next_start(board):
    found = board.play("starts.restarts")
    assert max(found["heap"]["stored_mib"]) > 100, "the scene needs an unused raise that Podman knows"
    assert found["heap"]["seen_mib"] == [100] * 4, found["log"]
    assert found["model"]["seen_mib"] == [100, 200, 200, 200], found["log"]
    assert not found["kills"], found["log"]


def test_swapped_memory_is_not_given_to_a_neighbour(board):
    found = board.play("peaks.swap")
    assert found["swapped_mib"] >= 40
    assert found["holds_mib"] <= found["lowest_limit_mib"] < found["first_limit_mib"], found["log"]
    assert found["survived"], found["log"]


@pytest.mark.parametrize("host_mib", [0, 400])
def test_a_leak_is_killed_at_its_own_limit_and_nothing_else_is(board, host_mib):
    found = board.play("node.leak", host_mib=host_mib)
    assert found["others_survived"] and not found["kills_by_the_node"], found["log"]
    assert not found["leak_survived"]


def test_kills_while_the_agent_was_stopped_are_reported_once(board):
    """It comes after the scenes that fill the node, because memory is held for a killed container."""
    found = board.play("starts.unwatched_kills")
    assert found["kills"] == 2
    assert found["reported"] == {"main": 1, "worker": 1}, found["log"]


def test_a_kill_is_reported_at_the_limit_that_the_kernel_names(board):
    found = board.play("starts.kill_after_raises")
    assert found["reported_mib"] == found["kernel_mib"] > 64, found["log"]


class TestRedisThatHasOutgrownItsLimit:
    @pytest.fixture(scope="class", autouse=True)
    @staticmethod
    def _filled(board):
        board.play("redis.define", mib=64, ordered=True)
        board.play("redis.fill")
        yield
        board.play("redis.remove")

    @pytest.mark.parametrize("ending", ["cut_power", "reboot"])
    def test_it_starts_after_the_agent_without_a_kill(self, board, ending):
        getattr(board, ending)()
        found = board.play("redis.after_boot")
        assert found["has_its_data"] and not found["kills"], found["log"]

    def test_it_needs_no_broker_for_that(self, board):
        board.check("systemctl", "mask", "--no-reload", "mosquitto", "piriscale-private-broker")
        try:
            board.reboot()
            found = board.play("redis.after_boot")
        finally:
            board.check("systemctl", "unmask", "mosquitto", "piriscale-private-broker")
        assert found["broker"] == "inactive"
        assert found["has_its_data"] and not found["kills"], found["log"]

    def test_it_comes_up_by_itself_if_it_does_not_wait_for_the_agent(self, board):
        board.play("redis.define", mib=64, ordered=False)
        board.reboot()
        found = board.play("redis.after_boot")
        assert found["has_its_data"], found["log"]

    def test_with_an_ample_limit_it_need_not_wait_for_the_agent(self, board):
        """Its time is the baseline for the other tests."""
        board.play("redis.define", mib=256, ordered=False)
        board.reboot()
        found = board.play("redis.after_boot")
        assert found["has_its_data"] and not found["kills"], found["log"]


def test_two_services_that_peak_together_share_the_processor_beside_a_job(board):
    found = board.play("duet.play")
    assert found["lowered_by_the_chain"] == 0, found["log"]
    for service in found["services"]:
        assert service["cpu_limit"] > service["needs"], found["log"]
    assert max(found["job_limits"]) < 300 and found["sum_after_reload"] <= 900, found["log"]
