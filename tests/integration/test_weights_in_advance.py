"""Which idle services get the CPU weight of their priority, and which keep the one that they were created with."""

import pytest

from schemas.limits import Amount, Limits

PROTECTED = {"piriscale.enabled": "false"}


def serve(vehicle, name, priority, shares=1024, cpus=None, **fields):
    labels = {"piriscale.class": "service", "piriscale.priority": str(priority)}
    limits = {"cpu_limit": 400, "cpu_shares": shares, "cpuset_cpus": cpus}
    return vehicle.serve_as(name, limits, {"labels": labels}, **{"load": 0.01, "threshold_ms": None} | fields)


def protect(vehicle, shares=1024, cpus=None):
    limits = Limits(cpu_limit=100, memory_limit=64, cpu_shares=shares, cpuset_cpus=cpus)
    vehicle.runtime.add("guard", limits, Amount(), labels=PROTECTED)
    vehicle.changed()


def weights(vehicle, *names):
    return tuple(vehicle.runtime.limits_of(name).cpu_shares for name in names or ("music", "nav"))


@pytest.mark.parametrize(
    ("max_shares", "guard", "expected"),
    [
        pytest.param(None, None, (2702, 4096), id="a low created weight follows the priority too"),
        pytest.param(1024, None, (256, 4096), id="max_shares of 1024 keeps it"),
        pytest.param(None, {}, (256, 1024), id="no weight passes a protected container"),
        pytest.param(1024, {}, (256, 1024), id="both"),
        pytest.param(None, {"shares": 2048}, (1415, 1625), id="weights rise up to one that its owner has raised"),
        pytest.param(None, {"shares": 100}, (2702, 4096), id="its owner has made it the lightest"),
        pytest.param(None, {"cpus": "1"}, (2702, 4096), id="it has other processors"),
        pytest.param(8192, {}, (2702, 4096), id="a written max_shares passes it, and a higher priority follows"),
    ],
)
def test_the_weights_of_two_idle_services(queues, max_shares, guard, expected):
    vehicle = queues(policy=[{"workload": "music", "max_shares": max_shares}] if max_shares else [])
    if guard is not None:
        protect(vehicle, **guard)
    serve(vehicle, "music", 20, shares=256, cpus="0")
    serve(vehicle, "nav", 50, cpus="0")
    vehicle.wait(5)
    assert weights(vehicle) == expected


def test_the_weights_return_when_a_protected_container_starts_and_stay_while_it_restarts(queues):
    vehicle = queues()
    serve(vehicle, "music", 20, shares=256)
    serve(vehicle, "nav", 50)
    vehicle.wait(5)
    assert weights(vehicle) == (2702, 4096)

    protect(vehicle)
    vehicle.wait(3)
    assert weights(vehicle) == (256, 1024)

    vehicle.runtime.stop("guard")
    vehicle.changed()
    assert {weights(vehicle) for _ in vehicle.run(3)} == {(256, 1024)}


@pytest.mark.parametrize(
    ("policy", "expected"),
    [
        pytest.param({"max_shares": 1024}, (1024, 1024), id="max_shares of 1024"),
        pytest.param({}, (2702, 4096), id="a protected container"),
    ],
)
def test_a_service_that_waits_gets_its_weight_all_the_same_and_outweighs_no_higher_priority(
    queues, policy, expected
):
    vehicle = queues(policy=[{"workload": "music", **policy}])
    protect(vehicle)
    music = serve(vehicle, "music", 20, shares=256, threshold_ms=150)
    serve(vehicle, "nav", 50)
    vehicle.runtime.add("hog", Limits(cpu_shares=8000), Amount(cpu=4000))
    vehicle.changed()
    vehicle.wait(3)
    music.load = 0.2
    vehicle.until(lambda: weights(vehicle) == expected, 10)

    music.load = 0.01
    vehicle.runtime.stop("hog")
    vehicle.changed()
    assert {weights(vehicle) for _ in vehicle.run(10)} == {expected}
