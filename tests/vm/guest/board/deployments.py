"""The table of ways to deploy a service, as root with the package's units, or as an ordinary user."""

from pathlib import Path

from tests.fixtures.deployments import Site, play
from tests.vm.guest.board.stage import IMAGE
from tests.vm.guest.board.system import run, until

USER, UID = "driver", 1000
HOME = Path("/home") / USER
AS_USER = ("runuser", "-u", USER, "--", "env", f"--chdir={HOME}", f"XDG_RUNTIME_DIR=/run/user/{UID}")


def deploy(stage, way, rootless):
    prefix = AS_USER if rootless else ()
    configuration = () if rootless else ("--config", "/etc/piriscale/piriscale.toml")
    site = Site(
        podman=(*prefix, "podman"),
        image=IMAGE,
        folder=stage.folder,
        piriscale=lambda *words: run(*prefix, "piriscale", *configuration, *words, check=False),
        last=lambda topic: stage.last(topic.format("piriscale")),
        systemctl=(*prefix, "systemctl", "--user") if rootless else ("systemctl",),
        etc=HOME / ".config" if rootless else Path("/etc"),
    )
    return {"found": play(site, way)}


def hand_over_to_user(stage):
    """End the piriscale of root, and start that of the user on an empty broker."""
    run("systemctl", "stop", "piriscale-small.target", "piriscale-agent", "piriscale-control", "mosquitto")
    for stored in Path("/var/lib/mosquitto").glob("*.db"):
        stored.unlink()
    run("systemctl", "start", "mosquitto", f"user@{UID}")
    run("loginctl", "enable-linger", USER)
    run(*AS_USER, "sh", "-c", f"tar -C / -c ./bin/busybox | podman import - {IMAGE}")
    run(*AS_USER, "mkdir", "-p", ".config/containers/systemd")
    run(*AS_USER, "systemctl", "--user", "start", "podman.socket")
    run(*AS_USER, "systemd-run", "--user", "--unit=piriscale", "piriscale", "up")
    until(lambda: "all is well" in run(*AS_USER, "piriscale", "status", check=False), "piriscale runs", 120)
    stage.note("the user's piriscale runs")
    return {}
