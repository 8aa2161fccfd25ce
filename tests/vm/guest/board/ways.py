"""The four ways to run a container: crun, runc, quadlet and rootless."""

from pathlib import Path

from tests.vm.guest.board.system import AS_USER, run

IMAGE = "localhost/busybox"
QUADLET = "[Container]\nContainerName={}\nImage={}\nPodmanArgs={}\nExec={}\n[Service]\nOOMPolicy=continue\n"


def user(way):
    """The words in front of each command."""
    return AS_USER if way == "rootless" else ()


def start(stack, way, name, options, command):
    """Start a container that ends with the stack. Returns its process id. A quadlet's words have no spaces."""
    podman, options = (*user(way), "podman"), ("--stop-timeout=0", *options)
    if way == "quadlet":
        file = Path(f"/etc/containers/systemd/{name}.container")
        file.write_text(QUADLET.format(name, IMAGE, " ".join(options), " ".join(command)), "utf-8")
        stack.callback(file.unlink)
        stack.callback(run, "systemctl", "stop", name)
        run("systemctl", "daemon-reload")
        run("systemctl", "start", name)
    else:
        stack.callback(run, *podman, "rm", "--force", "--ignore", name)
        runtime = ["--runtime=runc"] if way == "runc" else []
        run(*podman, *runtime, "run", "-d", f"--name={name}", *options, IMAGE, *command)
    return int(run(*podman, "inspect", "-f", "{{.State.Pid}}", name))
