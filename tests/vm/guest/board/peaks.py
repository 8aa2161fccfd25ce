"""Memory peaks that must survive, because the node has room for them."""

import time

from tests.bench.compare import overlap_load as load
from tests.bench.compare.limit_sum import LimitSum
from tests.bench.compare.orders import restarting
from tests.vm.guest.board import system
from tests.vm.guest.board.system import field, run

IDLE_S = 5


def six_services(stage, way, *, writers=False):
    services = {
        name: stage.service(name, load.CREATED_MIB, load.script(name, writers=writers), way=way)
        for name in load.SERVICES
    }
    stage.await_watched(*(one.name for one in services.values()))
    return services


def overlap(stage, seed, writers, percent=load.PERCENT, way="crun"):
    peaks, kills = load.draw(seed, percent), system.kills()
    services = six_services(stage, way, writers=writers)
    ballast_mib = stage.leave_only(load.NODE_MIB, way)
    before = system.cpu_s()
    time.sleep(IDLE_S)
    idle_cpus = sum(system.cpu_s_since(before).values()) / IDLE_S
    ceiling_mib, written, before, began = stage.ceiling_mib(), system.written_mib(), system.cpu_s(), time.time()
    dirtied = system.dirtied_mib()
    with LimitSum(services.values()) as limits:
        played = load.play(peaks, services)
        time.sleep(load.AFTER_S)
    cpu_s, idle_s = system.cpu_s_since(before), idle_cpus * (time.time() - began)
    stage.note(f"highest sum: {limits.highest_limits}", time.time() - time.monotonic() + limits.highest_at)
    for at, text in played.events:
        stage.note(text, began + at)
    return {
        "kills": system.kills() - kills,
        "too_slow": played.too_slow,
        "highest_sum_mib": limits.highest_mib,
        "room_mib": [ceiling_mib - ballast_mib, stage.ceiling_mib() - ballast_mib],
        "written_mib_per_peak": round((system.written_mib() - written) / load.PEAKS, 3),
        "dirtied_mib": {unit: round(now - dirtied[unit], 2) for unit, now in system.dirtied_mib().items()},
        "podman_updates": load.updates_in(stage.journal("-u", "podman", since=began)),
        "cpu_s_per_peak": round(sum(cpu_s.values()) / load.PEAKS, 3),
        "of_which_idle": round(idle_s / load.PEAKS, 3),
        "cpu_s": {unit: round(value, 2) for unit, value in cpu_s.items()},
    }


def reload(stage, broker):
    """After a reload, systemd writes the limits of all scopes again when the next container starts."""
    services = [stage.service(f"grower{number}", 64) for number in range(3)]
    stage.await_watched(*(one.name for one in services))
    if not broker:
        run("systemctl", "stop", system.PRIVATE)
        stage.callback(run, "systemctl", "start", system.PRIVATE)
    survived = []
    for service, delay_s in zip(services, (1.2, 0.6, 2.2), strict=True):
        time.sleep(load.AFTER_S)  # an update of the last service would make systemd write too early
        run("systemctl", "daemon-reload")
        stage.note(f"{service.name} grows")
        service.begin("peak", 60, 220, time.monotonic() + 6)
        time.sleep(delay_s)
        stage.idle_container(f"after-{service.name}", 16)
        survived.append(service.survived())
    return {"survived": survived}


def hidden_usage(stage, order, line):
    """A service holds 20 MiB that the list of anonymous pages lacks, but this line of memory.stat has."""
    options = ["--cap-add=IPC_LOCK", "--cap-add=SYS_RESOURCE"]
    service = stage.service("holder", 64, restarting(f"{order} 20"), options=options)
    stage.await_watched(service.name)
    held_mib = field(service.cgroup / "memory.stat", line) >> 20
    return {"held_mib": held_mib, "survived": service.survives("grow", 100, 150)}


def swap(stage):
    """Part of a raised service is swapped out. A neighbour then wants more than the node has left."""
    file = stage.folder / "swap"
    run("mkswap", "--file", "--size=512M", file)
    run("swapon", file)
    stage.callback(run, "swapoff", file)
    stage.callback(stage.remove_containers)  # first, because swapoff would push the neighbour over its limit
    sleeper, neighbour = stage.service("sleeper", 64), stage.service("neighbour", 64)
    stage.await_watched(sleeper.name, neighbour.name)
    stage.leave_only(384)
    assert sleeper.survives("grow", 100, 180)
    (sleeper.cgroup / "memory.reclaim").write_text("50M")
    swapped_mib = int((sleeper.cgroup / "memory.swap.current").read_text()) >> 20
    time.sleep(2)
    neighbour.begin("grow", 100, 230)
    limits = []
    for _ in range(500):
        time.sleep(0.01)
        limits.append(sleeper.memory >> 20)
    return {
        "holds_mib": 180,
        "swapped_mib": swapped_mib,
        "first_limit_mib": limits[0],
        "lowest_limit_mib": min(limits),
        "survived": sleeper.survives("rest"),
    }
