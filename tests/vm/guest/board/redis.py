"""A Redis quadlet whose saved data is larger than the limit with which it is created."""

import re
import shutil
import socket
import time
from pathlib import Path

from tests.vm.guest.board import system
from tests.vm.guest.board.stage import IMAGE, SERVICE, SHARED
from tests.vm.guest.board.system import AGENT, property_of, run, until

DATA, QUADLET = Path("/var/lib/cache"), Path("/etc/containers/systemd/cache.container")
VALUES, VALUE_BYTES = 25_000, 4000
RUNS_ON_S = 20
TEXT = f"""
[Unit]
After={{after}}
[Container]
ContainerName=cache
Image={IMAGE}
Network=none
Label={SERVICE}
PodmanArgs=--memory={{mib}}m {" ".join(SHARED)} --volume={DATA}:/data
Exec=/usr/bin/redis-server /data/redis.conf
[Service]
Restart={{restart}}
[Install]
WantedBy=multi-user.target
"""
AWAKE = Path("/etc/systemd/system/awake.service")
AWAKE_TEXT = """
[Unit]
DefaultDependencies=no
[Service]
ExecStart=sha256sum /dev/zero
Slice=-.slice
CPUWeight=idle
[Install]
WantedBy=sysinit.target
"""
"""While the processor is idle, the board's clock jumps to the next timer. Each read from the disk would then take
a random time, and a boot would seem three times as long. This unit uses up the idle time until Redis answers."""


def define(_stage, mib, ordered):
    after, restart = (f"{AGENT}.service", "no") if ordered else ("", "on-failure")
    QUADLET.write_text(TEXT.format(mib=mib, after=after, restart=restart))
    run("sync", QUADLET, QUADLET.parent)
    return {}


def fill(stage):
    DATA.mkdir()
    (DATA / "redis.conf").write_text('port 0\nunixsocket /data/socket\ndir /data\nsave ""\nrdbcompression no\n')
    AWAKE.write_text(AWAKE_TEXT)
    run("systemctl", "enable", AWAKE.name)  # this also reloads the quadlets
    run("sync")
    run("systemctl", "start", "cache")
    stage.await_watched("cache")
    until(lambda: _ask("PING") == "PONG", "Redis answers")
    request = b"*3\r\n$3\r\nSET\r\n$5\r\n%%05d\r\n$%d\r\n%s\r\n" % (VALUE_BYTES, b"x" * VALUE_BYTES)
    with socket.socket(socket.AF_UNIX) as client, client.makefile("rb") as reader:
        client.connect(str(DATA / "socket"))
        for first in range(0, VALUES, 100):
            client.sendall(b"".join(request % key for key in range(first, first + 100)))
            assert reader.read(500) == b"+OK\r\n" * 100, "Redis did not take its values"
    assert _ask("SAVE") == "OK"
    time.sleep(RUNS_ON_S)
    return {}


def after_boot(stage):
    """All times are seconds since systemd started its first units."""
    booted_s = _active_at_s(AWAKE.name)
    stage.began -= time.monotonic() - booted_s
    until(lambda: time.sleep(1) or _ask("DBSIZE").isdigit() or _has_failed(), "Redis answers or fails", 120)
    run("systemctl", "stop", AWAKE.name)
    log = run("journalctl", "-b", "-o", "short-monotonic", "-u", "cache")
    ready = re.findall(r"\[ *([\d.]+)\].*Ready to accept", log)
    time.sleep(RUNS_ON_S)  # the control plane starts meanwhile, and must not take the memory away
    return {
        "answers_at_s": round(float(ready[0]) - booted_s, 1) if ready else None,
        "agent_ready_at_s": round(_active_at_s(AGENT) - booted_s, 1),
        "kills": system.kills(),
        "has_its_data": _ask("DBSIZE") == str(VALUES),
        "broker": property_of("mosquitto", "ActiveState"),
    }


def remove(_stage):
    run("systemctl", "stop", "cache", check=False)
    QUADLET.unlink()
    shutil.rmtree(DATA)
    run("systemctl", "disable", AWAKE.name)
    return {}


def _active_at_s(unit):
    return int(property_of(unit, "ActiveEnterTimestampMonotonic")) / 1e6


def _has_failed():
    return property_of("cache", "ActiveState") == "failed"


def _ask(command):
    with socket.socket(socket.AF_UNIX) as client:
        client.settimeout(10)
        try:
            client.connect(str(DATA / "socket"))
            client.sendall(f"{command}\r\n".encode())
            return client.recv(200).decode()[1:].strip()
        except OSError:
            return ""
