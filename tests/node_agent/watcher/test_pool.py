"""Instant and ordinary raises share one pool, and neither undoes the other."""

from contextlib import suppress

import pytest

from components.node_agent.errors import RuntimeRefusedError
from components.node_agent.permit.claims import OVERTAKES_S
from components.node_agent.scheduler.plan import CPU, MEMORY
from tests.node_agent.watcher.node import Node, running


def test_a_raise_takes_what_is_left_and_no_more():
    node = Node(memory=300)
    node.add("app")
    node.add("other", memory=100, permitted=False)
    assert not node.grow("app", 250, 100)
    assert node.limits(MEMORY) == {"app": 200, "other": 100}


def test_a_container_between_two_runs_keeps_its_capacity():
    node = Node(memory=300)
    node.add("app")
    node.add("restarts", memory=100).gone = True
    node.grow("app", 250, 100)
    assert node.limits(MEMORY)["app"] == 200


def test_borrowed_cpu_takes_no_capacity():
    node = Node(cpu=1800)
    node.add("job", cpu=1700, permitted=False, counts_up_to={CPU: 100})
    node.add("web").load = 900
    node.run(1)
    assert node.limits(CPU)["web"] == 1000


def test_the_members_of_a_pod_stay_within_its_limit_together():
    node = Node()
    for name in ("app", "sidecar"):
        node.add(name, parents={"pod": {MEMORY: 200}})
    node.grow("app", 250, 100)
    assert node.limits(MEMORY) == {"app": 136, "sidecar": 64}


def test_a_pod_takes_no_more_than_its_own_limit():
    node = Node(memory=300)
    node.add("app")
    for name in ("one", "two"):
        node.add(name, memory=100, permitted=False, parents={"pod": {MEMORY: 100}})
    node.grow("app", 250, 100)
    assert node.limits(MEMORY)["app"] == 200


def test_an_update_under_way_keeps_its_capacity():
    node = Node(memory=300)
    node.add("app")
    node.add("other", permitted=False)
    assert not node.claim("other", memory_limit=200).refusal
    node.grow("app", 99, 100)
    assert node.limits(MEMORY)["app"] == 100
    node.release("other")
    assert node.grow("app", 110, 5)


def test_an_ordinary_raise_that_was_overtaken_is_refused():
    node = Node(memory=300)
    node.add("app")
    node.add("other", permitted=False)
    node.grow("app", 100, 100)
    assert "needs 28Mi" in node.claim("other", memory_limit=200).refusal.message
    assert not node.claim("other", memory_limit=172).refusal
    node.steps += round(OVERTAKES_S * 200) + 1
    assert not node.claim("other", memory_limit=200).refusal, "ResourceManager's grant knows of an old change"


@pytest.mark.parametrize(
    ("target", "kept"), [({CPU: 400}, 128), ({MEMORY: 64}, 128), ({MEMORY: 128}, None), ({MEMORY: 200}, None)]
)
def test_an_update_never_undoes_an_unrecorded_raise(target, kept):
    node = Node()
    node.add("app")
    node.grow("app", 100, 100)
    claimed = node.claim("app", **target)
    assert (claimed.target.memory_limit, claimed.unrecorded) == (kept or target[MEMORY], {MEMORY})
    node.cgroups["app"].limits |= claimed.target.numbers
    node.release("app", **claimed.recorded.numbers)
    assert node.unrecorded("app") == ({MEMORY: 128} if kept else {})


def test_a_raise_that_podman_overwrote_is_written_again():
    node = Node()
    app = node.add("app")
    node.claim("app", memory_limit=64, cpu_limit=400)
    node.grow("app", 60, 100)
    app.limits[MEMORY] = 64
    node.release("app", **{MEMORY: 64, CPU: 400})
    assert (app.limits[MEMORY], node.unrecorded("app")) == (128, {MEMORY: 128})


def test_a_raise_stays_unrecorded_if_podman_only_claims_to_have_replaced_it():
    node = Node()
    node.add("app")
    node.grow("app", 100, 100)
    node.claim("app", memory_limit=200)
    node.release("app", **{MEMORY: 200})
    assert node.unrecorded("app") == {MEMORY: 128}


def test_the_owners_later_change_replaces_an_instant_one():
    node = Node()
    app = node.add("app")
    node.grow("app", 60, 100)
    app.limits[MEMORY] = 90
    assert node.claim("app", cpu_limit=400).target.numbers == {CPU: 400}


def tell_systemd(node):
    with node.agent.rewriting(running("app")):
        pass


def fail_to_tell_systemd(node):
    with suppress(RuntimeRefusedError), node.agent.rewriting(running("app")):
        raise RuntimeRefusedError("no answer")


def tell_podman(node):
    limit = node.limits(MEMORY)["app"]
    node.claim("app", memory_limit=limit)
    node.release("app", memory_limit=limit)


@pytest.mark.parametrize(
    ("after_first_raise", "after_second_raise", "is_watchers"),
    [
        (tell_systemd, None, True),
        (tell_systemd, fail_to_tell_systemd, True),
        (tell_systemd, tell_systemd, False),
        (tell_systemd, tell_podman, False),
        (None, None, False),
    ],
)
def test_an_earlier_raise_that_returns_is_the_watchers_only_while_systemd_has_it(
    after_first_raise, after_second_raise, is_watchers
):
    node = Node()
    app = node.add("app", most={MEMORY: 512})
    for used, tell in ((60, after_first_raise), (120, after_second_raise), (240, None)):
        assert node.grow("app", used, 100)
        if tell:
            tell(node)
    assert app.limits[MEMORY] == 512

    app.limits[MEMORY] = 128
    assert node.unrecorded("app") == ({MEMORY: 128} if is_watchers else {})


def test_a_raise_that_systemd_brings_back_after_a_decrease_is_no_baseline():
    node = Node(memory=300)
    app = node.add("app")
    node.add("other")
    assert node.grow("app", 60, 100)
    tell_systemd(node)
    app.used = 10
    assert node.grow("other", 190, 100)
    assert app.limits[MEMORY] < 128

    app.limits[MEMORY] = 128
    node.agent = node.new_agent(in_use=True)
    assert node.unrecorded("app") == {MEMORY: 128}
    assert node.agent.bases()["app"] == 64


def test_a_change_is_noted_before_it_is_written():
    node = Node()
    app = node.add("app")

    def write_and_die(name, value):
        app.limits[name] = value
        raise SystemExit

    app.set_limit = write_and_die
    with pytest.raises(SystemExit):
        node.grow("app", 60, 100)
    assert node.unrecorded("app") == {MEMORY: 128}


def test_a_withdrawn_permit_ends_before_the_watcher_is_told():
    node = Node()
    node.add("app")
    node.run(0.3)
    node.members["app"]["most"] = {}
    node.install(wake=False)
    assert not node.grow("app", 100, 100)


@pytest.mark.parametrize(("most", "limit"), [({MEMORY: 256}, 256), ({}, 64)])
def test_an_update_under_way_does_not_widen_the_permit(most, limit):
    node = Node()
    node.add("app")
    node.claim("app", memory_limit=500)
    node.run(0.3)
    node.members["app"]["most"] = most
    node.install(wake=False)
    node.cgroups["app"].used = 60
    node.run(0.1)
    assert node.limits(MEMORY) == {"app": limit}


def test_an_update_that_began_before_its_container_was_planned_keeps_its_capacity():
    node = Node(memory=300)
    node.add("app")
    node.claim("new", memory_limit=200)
    node.add("new", permitted=False)
    node.grow("app", 99, 100)
    assert node.limits(MEMORY)["app"] == 100


@pytest.mark.parametrize(("replaces", "written"), [(1000, 200), (500, 1000), (200, 1000)])
def test_only_a_new_decision_undoes_a_lowering(replaces, written):
    node = Node(cpu=1200)
    node.add("idle", cpu=1000, least={CPU: 200})
    node.add("web").load = 900
    node.run(1)
    assert node.limits(CPU) == {"idle": 200, "web": 1000}
    node.size = {**node.size, CPU: 2000}
    node.install()
    assert node.claim("idle", {CPU: replaces}, cpu_limit=1000).target.cpu_limit == written


@pytest.mark.parametrize("automatic", [True, False])
def test_only_a_manual_action_takes_what_is_kept_for_the_host(automatic):
    node = Node(memory=400)
    node.terms["kept_for_host"] = 100
    node.add("app")
    node.add("other", permitted=False)
    node.grow("app", 100, 100)
    assert bool(node.claim("other", automatic=automatic, memory_limit=200).refusal) == automatic


def test_nobody_gets_the_cpu_that_another_workload_is_owed():
    node = Node(cpu=1000)
    node.add("lender", cpu=50, permitted=False, owed={CPU: 600})
    node.add("web").load = 900
    node.run(1)
    assert node.limits(CPU) == {"lender": 50, "web": 400}


@pytest.mark.parametrize(("owed", "limit"), [(700, 300), (50, 950)])
def test_what_an_update_takes_for_a_lender_is_not_raised_again_during_that_update(owed, limit):
    node = Node(cpu=1000)
    node.add("lender", cpu=50, permitted=False)
    web = node.add("web")
    web.load = 1000
    node.run(2)
    node.members["lender"]["owed"] = {CPU: owed}
    node.install()
    assert node.claim("web", {CPU: 950}, cpu_limit=300).target.cpu_limit == 300
    web.limits[CPU] = 300
    node.run(1)
    assert web.limits[CPU] == limit


def test_free_memory_is_given_before_a_neighbour_is_lowered_which_may_take_long():
    node = Node(memory=128 + 64 + 17)
    writer = node.add("writer")
    node.add("app")
    assert node.grow("writer", 60, 100)
    writer.used, node.reports = 10, []
    assert node.grow("app", 70, 800)
    first, second, *_ = node.reports
    assert (first["workload_id"], first["after"], second["workload_id"]) == ("app", {MEMORY: 81}, "writer")


@pytest.mark.parametrize("automatic", [True, False])
def test_before_the_next_permit_only_an_automatic_raise_yields_because_another_may_be_a_baseline(automatic):
    node = Node(memory=320)
    node.add("app")
    ready = node.add("ready")
    node.claim("ready", automatic=automatic, memory_limit=256)
    ready.limits[MEMORY] = 256
    node.release("ready", memory_limit=256)
    assert node.unrecorded("ready") == {}
    assert node.grow("app", 170, 100) == automatic


def test_an_automatic_raise_yields_down_to_an_owners_limit_that_the_permit_does_not_know():
    node = Node(memory=320)
    node.add("app")
    ready = node.add("ready")
    ready.limits[MEMORY] = 200
    node.claim("ready", automatic=True, memory_limit=256)
    ready.limits[MEMORY] = 256
    node.release("ready", memory_limit=256)
    node.grow("app", 170, 100)
    assert node.limits(MEMORY) == {"app": 120, "ready": 200}


def two_neighbours_with_raises():
    node = Node(memory=64 + 256 + 128)
    first, second = node.add("first"), node.add("second")
    assert node.grow("first", 130, 100)
    assert node.grow("second", 60, 100)
    first.used = second.used = 10
    node.add("app").used = 50
    node.run(1)
    node.reports.clear()
    return node, first


def test_a_neighbour_that_grows_after_the_decision_keeps_that_memory_and_the_next_one_gives():
    node, first = two_neighbours_with_raises()
    read = first.memory

    def read_and_grow():
        memory = read()
        first.used = 250
        return memory

    first.memory = read_and_grow
    node.cgroups["app"].used = 60
    node.run(0.01)
    assert first.limits[MEMORY] == 256
    assert node.limits(MEMORY)["app"] > 64
    assert sum(node.limits(MEMORY).values()) == node.size[MEMORY]


def test_a_raise_does_not_count_on_a_decrease_that_the_kernel_has_refused():
    def refuse(_name, _value):
        raise OSError

    node, first = two_neighbours_with_raises()
    first.set_limit = refuse
    node.cgroups["app"].used = 60
    node.run(0.01)
    assert [report["workload_id"] for report in node.reports] == ["second", "app"]
    assert sum(node.limits(MEMORY).values()) == node.size[MEMORY]
